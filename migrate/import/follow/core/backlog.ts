/**
 * The keys that wait to be copied again, and those in flight.
 *
 * Invariants:
 * 1. A name leaves the waiting set before its copy begins, so a change during the copy makes it wait again.
 * 2. A name is never in flight twice, so an older value cannot overtake a newer one.
 * 3. The waiting names take at most `maxBytes`.
 */

import { assert } from "../../../../node/base/assert.ts";
import { type KeyName, memoryBytesOf } from "./key-name.ts";

export interface CopyCost {
  readonly sizeBytes: number;
  readonly durationMs: number;
  /** The time until the copy expires, if it does. */
  readonly lifeMs?: number | undefined;
}

export interface LargeKey extends CopyCost {
  readonly name: KeyName;
  /** It is not copied again before this time, except at `finish`. */
  readonly dueMs: number;
}

export const LARGE_BYTES = 256 * 1024;
/** What one large key that changes all the time may cost: 2 MiB a second. */
const LARGE_BYTES_PER_MS = (2 * 1024 * 1024) / 1000;
const MAX_LARGE_KEYS = 1000;

export class Backlog {
  readonly #maxBytes: number;
  /** In the order of their first change. */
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

  /** False if the set was full. It has then forgotten all waiting names, and only a full pass finds them again. */
  add(name: KeyName): boolean {
    if (this.#waiting.has(name)) return true;
    this.#waiting.add(name);
    this.#sizeBytes += memoryBytesOf(name);
    if (this.#sizeBytes <= this.#maxBytes) return true;
    this.#waiting.clear();
    this.#sizeBytes = 0;
    return false;
  }

  /** Puts up to `maxCount` waiting names in flight. With `nowMs` at infinity no key is delayed. */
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

  /** Puts a name from a scan in flight. False if it is in flight or waiting already. */
  acquire(name: KeyName): boolean {
    if (this.#inFlight.has(name) || this.#waiting.has(name)) return false;
    this.#inFlight.add(name);
    return true;
  }

  /** Ends the flight of a name. */
  release(name: KeyName): void {
    assert(this.#inFlight.delete(name), "only a name in flight is released");
  }

  /** Delays the next copy of a large key in proportion to its size. A renewed expiry must still arrive in time. */
  noteCost(name: KeyName, cost: CopyCost, nowMs: number): void {
    if (this.#large.size > 0) this.#large.delete(name);
    if (cost.sizeBytes < LARGE_BYTES) return;
    const latestMs = (cost.lifeMs ?? Number.POSITIVE_INFINITY) / 2 - cost.durationMs;
    this.#large.set(name, { name, ...cost, dueMs: nowMs + Math.min(cost.sizeBytes / LARGE_BYTES_PER_MS, latestMs) });
    // The key that was copied longest ago is the least likely to change all the time.
    const [oldest] = this.#large.keys();
    if (oldest !== undefined && this.#large.size > MAX_LARGE_KEYS) this.#large.delete(oldest);
  }

  #forget(name: KeyName): void {
    if (this.#waiting.delete(name)) this.#sizeBytes -= memoryBytesOf(name);
  }
}
