/**
 * Measures how long a slot's oldest expired record has been waiting for its removal.
 * It uses the slot's own time and the monotonic clock, so a wrong wall clock on this node does not affect it.
 */

import type { Clock } from "../../base/clock.ts";
import type { SlotSpace } from "../slot-space.ts";

export class ExpiryLag {
  readonly #clock: Clock;
  readonly #dueMsOf: (space: SlotSpace) => number;
  /** For each slot with due records: its time, and when that time was first seen. The time of an idle slot stands still. */
  readonly #seen = new WeakMap<SlotSpace, { readonly slotMs: number; readonly monotonicMs: number }>();

  /** @param dueMsOf returns the earliest expiry among the records whose lag is measured, or 0 if that is unknown. */
  constructor(clock: Clock, dueMsOf: (space: SlotSpace) => number) {
    this.#dueMsOf = dueMsOf;
    this.#clock = clock;
  }

  /** Returns the slot's lag, or 0 if nothing is known to be due. Records that expired up to `afterMs` are ignored. */
  measureMs(space: SlotSpace, afterMs = 0): number {
    const dueMs = this.#dueMsOf(space);
    if (dueMs === 0 || dueMs > space.nowMs) {
      this.#seen.delete(space);
      return 0;
    }
    if (afterMs >= space.nowMs) return 0;
    const monotonicMs = this.#clock.monotonicMs();
    let seen = this.#seen.get(space);
    if (seen?.slotMs !== space.nowMs) {
      seen = { slotMs: space.nowMs, monotonicMs };
      this.#seen.set(space, seen);
    }
    return space.nowMs - Math.max(dueMs, afterMs) + monotonicMs - seen.monotonicMs;
  }
}
