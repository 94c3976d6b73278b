/**
 * A deduplicating queue of the keys to reconcile, ordered by waiting time and priority.
 * Invariants:
 * - A key is never handed to two workers at once. A key that is added while in progress is queued again afterwards.
 * - No key starves, because a higher priority only gives a fixed head start in time.
 * - Adding a key with a delay never postpones its existing entry.
 *
 * Pure: time and random numbers are arguments. The size is bounded by the number of existing keys.
 * `take` scans all waiting keys, which for thousands of keys still costs far less than one reconcile.
 */

import { assert } from "../../../node/base/assert.ts";
import { type BackoffOptions, backoffMs } from "../../../node/base/backoff.ts";

/** In descending priority: a user's edit, a change of a child object, and the periodic resync. */
export type Priority = "edit" | "change" | "resync";

/**
 * The penalty for each priority. Among the due keys, the one with the lowest due time plus penalty is taken first.
 * No key can starve: a `resync` key that has waited over 30 s goes before a new `edit`.
 */
const HANDICAP_MS: Readonly<Record<Priority, number>> = { edit: 0, change: 1_000, resync: 30_000 };

export interface TakenKey {
  readonly key: string;
  /** How long the key waited after it became due. */
  readonly waitedMs: number;
}

interface Waiting {
  /** The earliest time at which the key may be taken. */
  readonly dueMs: number;
  /** `dueMs` plus the `HANDICAP_MS` of the key's priority. Among the due keys, the one with the lowest value is taken first. */
  readonly rankMs: number;
  /** Whether the key was added at least once for a user's edit. */
  readonly isEdit: boolean;
}

export class WorkQueue {
  readonly #backoff: BackoffOptions;
  readonly #waiting = new Map<string, Waiting>();
  /**
   * The keys that are being reconciled. A key maps to undefined, unless it was added again during its reconcile.
   * It then maps to the entry that is enqueued when the reconcile ends.
   */
  readonly #taken = new Map<string, Waiting | undefined>();
  readonly #failures = new Map<string, number>();

  /** @param backoff the retry delays for a key whose reconcile fails. A success resets the key's backoff. */
  constructor(backoff: BackoffOptions) {
    this.#backoff = backoff;
  }

  /** The number of due or delayed keys, not counting keys in progress. */
  get count(): number {
    return this.#waiting.size;
  }

  get takenCount(): number {
    return this.#taken.size;
  }

  /** Adds a key. If it is already queued, it keeps the earlier due time and the higher priority. */
  add(key: string, options: { readonly priority: Priority; readonly delayMs?: number }, nowMs: number): void {
    const dueMs = nowMs + (options.delayMs ?? 0);
    const next = { dueMs, rankMs: dueMs + HANDICAP_MS[options.priority], isEdit: options.priority === "edit" };
    const isTaken = this.#taken.has(key);
    const before = isTaken ? this.#taken.get(key) : this.#waiting.get(key);
    const merged = before
      ? {
          dueMs: Math.min(before.dueMs, dueMs),
          rankMs: Math.min(before.rankMs, next.rankMs),
          isEdit: before.isEdit || next.isEdit,
        }
      : next;
    if (isTaken) this.#taken.set(key, merged);
    else this.#waiting.set(key, merged);
  }

  /** Takes the first due key. This also cancels any delayed requeue of the key, so the worker must request that again if needed. */
  take(nowMs: number): TakenKey | undefined {
    let first: string | undefined;
    let best: Waiting | undefined;
    for (const [key, waiting] of this.#waiting) {
      if (waiting.dueMs > nowMs || (best && waiting.rankMs >= best.rankMs)) continue;
      first = key;
      best = waiting;
    }
    if (first === undefined || !best) return undefined;
    this.#waiting.delete(first);
    this.#taken.set(first, undefined);
    return { key: first, waitedMs: nowMs - best.dueMs };
  }

  /** Marks a taken key as done, and resets its backoff. */
  succeed(key: string): void {
    this.#failures.delete(key);
    this.#giveBack(key);
  }

  /**
   * Marks a taken key as failed, and requeues it with backoff.
   * @param options.random in [0, 1).
   * @param options.atLeastMs the minimum delay, whatever the backoff.
   * @returns the delay in ms.
   */
  fail(key: string, nowMs: number, options: { readonly random: number; readonly atLeastMs?: number }): number {
    const failures = this.#failures.get(key) ?? 0;
    this.#failures.set(key, failures + 1);
    const delayMs = Math.max(backoffMs(this.#backoff, failures, options.random), options.atLeastMs ?? 0);
    this.#giveBack(key);
    const again = this.#waiting.get(key);
    // If the user edited the object meanwhile, retry at once, because the edit may fix the failure.
    // Other changes wait for the backoff.
    // Otherwise a reconcile that changes a child and then fails would retrigger itself in a tight loop.
    if (again?.isEdit) return 0;
    const dueMs = nowMs + delayMs;
    this.#waiting.set(key, { dueMs, rankMs: dueMs + HANDICAP_MS.change, isEdit: false });
    return delayMs;
  }

  /** Returns when the next key is due, or undefined if no key is waiting. */
  nextDueMs(): number | undefined {
    let next: number | undefined;
    for (const { dueMs } of this.#waiting.values()) if (next === undefined || dueMs < next) next = dueMs;
    return next;
  }

  /** Removes a waiting key from the queue. */
  drop(key: string): void {
    this.#waiting.delete(key);
  }

  /** Removes all waiting keys, and resets all backoffs. */
  clear(): void {
    this.#waiting.clear();
    this.#failures.clear();
  }

  #giveBack(key: string): void {
    assert(this.#taken.has(key), "a key is given back by whoever took it");
    const again = this.#taken.get(key);
    this.#taken.delete(key);
    if (again) this.#waiting.set(key, again);
  }
}
