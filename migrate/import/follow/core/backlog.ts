/**
 * The queue of changed keys that `pika import --follow` must copy again. It also tracks the copies in flight.
 *
 * Invariants:
 * 1. A key leaves the queue before its copy begins. So a change during the copy queues it again.
 * 2. At most one copy of a key is in flight, so an older value cannot overtake a newer one.
 * 3. The names of the queued keys take at most `maxBytes` of memory.
 */

import { assert } from "../../../../node/base/assert.ts";
import { type KeyName, memoryBytesOf } from "./key-name.ts";

export interface CopyCost {
  readonly sizeBytes: number;
  readonly durationMs: number;
  /** The remaining TTL of the key in the target, if it has one. */
  readonly lifeMs?: number | undefined;
}

export interface LargeKey extends CopyCost {
  readonly name: KeyName;
  /** The key is not copied again before this time, except during `finish`. */
  readonly dueMs: number;
}

export const LARGE_BYTES = 256 * 1024;
/** The bandwidth limit for repeated copies of one large key: 2 MiB a second. */
const LARGE_BYTES_PER_MS = (2 * 1024 * 1024) / 1000;
const MAX_LARGE_KEYS = 1000;

export class Backlog {
  readonly #maxBytes: number;
  /** The changed keys, in the order of their first change. */
  readonly #waiting = new Set<KeyName>();
  readonly #inFlight = new Set<KeyName>();
  readonly #large = new Map<KeyName, LargeKey>();
  #sizeBytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get waitingCount(): number {
    return this.#waiting.size;
  }

  get isIdle(): boolean {
    return this.#waiting.size + this.#inFlight.size === 0;
  }

  /** The large keys that have changed since their last copy began, the largest first. */
  get delayed(): readonly LargeKey[] {
    const changed = [...this.#large.values()].filter(({ name }) => this.#waiting.has(name));
    return changed.sort((one, other) => other.sizeBytes - one.sizeBytes);
  }

  isWaiting(name: KeyName): boolean {
    return this.#waiting.has(name);
  }

  /**
   * Queues a changed key. If that exceeds the memory limit, it clears the queue and returns false.
   * All keys must then be copied again.
   */
  add(name: KeyName): boolean {
    if (this.#waiting.has(name)) return true;
    this.#waiting.add(name);
    this.#sizeBytes += memoryBytesOf(name);
    if (this.#sizeBytes <= this.#maxBytes) return true;
    this.#waiting.clear();
    this.#sizeBytes = 0;
    return false;
  }

  /**
   * Takes up to `maxCount` keys from the queue, marks them as being copied, and returns them.
   * A large key is skipped until the delay after its previous copy has passed. Pass Infinity as `nowMs` to ignore those delays.
   */
  take(maxCount: number, nowMs: number): KeyName[] {
    const names: KeyName[] = [];
    for (const name of this.#waiting) {
      if (names.length >= maxCount) break;
      if (this.#inFlight.has(name) || (this.#large.get(name)?.dueMs ?? nowMs) > nowMs) continue;
      this.#forget(name);
      this.#inFlight.add(name);
      names.push(name);
    }
    return names;
  }

  /** Marks a key that a scan has listed as being copied. Returns false if the key is already queued or being copied. */
  acquire(name: KeyName): boolean {
    if (this.#inFlight.has(name) || this.#waiting.has(name)) return false;
    this.#inFlight.add(name);
    return true;
  }

  /** Marks a name as no longer in flight. */
  release(name: KeyName): void {
    assert(this.#inFlight.delete(name), "only a name in flight is released");
  }

  /**
   * Records the cost of a copy. For a large key, it delays the next copy in proportion to the key's size.
   * The delay stays under half of the key's TTL. Otherwise the key could expire in the target, although a client has extended its
   * TTL in the source.
   */
  noteCost(name: KeyName, cost: CopyCost, nowMs: number): void {
    if (this.#large.size > 0) this.#large.delete(name);
    if (cost.sizeBytes < LARGE_BYTES) return;
    const latestMs = (cost.lifeMs ?? Number.POSITIVE_INFINITY) / 2 - cost.durationMs;
    this.#large.set(name, { name, ...cost, dueMs: nowMs + Math.min(cost.sizeBytes / LARGE_BYTES_PER_MS, latestMs) });
    // Over the limit, forget the key that was copied longest ago. It is the least likely to change often.
    const [oldest] = this.#large.keys();
    if (oldest !== undefined && this.#large.size > MAX_LARGE_KEYS) this.#large.delete(oldest);
  }

  #forget(name: KeyName): void {
    if (this.#waiting.delete(name)) this.#sizeBytes -= memoryBytesOf(name);
  }
}
