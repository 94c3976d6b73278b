/**
 * A FIFO queue with limits on its item count and its total weight (bytes). It refuses an item that does not fit, and the caller
 * handles that. Operations are amortised O(1). The queue keeps no reference to a removed item.
 */

import { assert } from "./assert.ts";

export interface QueueLimits {
  readonly maxCount: number;
  readonly maxWeight: number;
}

interface Weighted<T> {
  readonly item: T;
  readonly weight: number;
}

/** The array is compacted only after at least this many items have been removed from its front. */
const COMPACT_AT = 1024;

export class BoundedQueue<T> {
  readonly #limits: QueueLimits;
  #items: (Weighted<T> | undefined)[] = [];
  #head = 0;
  #weight = 0;

  constructor(limits: QueueLimits) {
    assert(limits.maxCount > 0 && limits.maxWeight > 0, "a queue's limits are above 0");
    this.#limits = limits;
  }

  get count(): number {
    return this.#items.length - this.#head;
  }

  get weight(): number {
    return this.#weight;
  }

  /** Adds an item. Returns false and changes nothing if that would exceed a limit. An empty queue accepts an item of any weight. */
  push(item: T, weight: number): boolean {
    if (this.count >= this.#limits.maxCount) return false;
    if (this.count > 0 && this.#weight + weight > this.#limits.maxWeight) return false;
    this.#items.push({ item, weight });
    this.#weight += weight;
    return true;
  }

  /** Takes the oldest item; undefined when empty. */
  shift(): T | undefined {
    const first = this.#items[this.#head];
    if (first === undefined) return undefined;
    this.#items[this.#head++] = undefined;
    this.#weight -= first.weight;
    if (this.#head >= COMPACT_AT && 2 * this.#head >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return first.item;
  }

  clear(): void {
    this.#items = [];
    this.#head = 0;
    this.#weight = 0;
  }
}
