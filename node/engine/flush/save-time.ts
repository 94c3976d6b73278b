/**
 * Up to when the database has everything, for LASTSAVE and those who back up the database's files.
 * Invariant: `lastMs` never goes back, and all that was executed before it is durable in the database; but for its first
 * value, which is the time of the start, as in Redis.
 */

import type { DirtyTracker } from "../cache/dirty-tracker.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";

export class SaveTime {
  /** Wall clock, milliseconds since 1970. */
  lastMs: number;
  #seenFlushCount = 0;

  constructor(startMs: number) {
    this.lastMs = startMs;
  }

  /** All that was executed before `wallMs` is in the database. */
  note(wallMs: number): void {
    this.lastMs = Math.max(this.lastMs, wallMs);
  }

  /**
   * Looks, once a round, what the flushes since the last look have reached: the oldest change that still waits for the
   * database, or now. Without a flush nothing moves: an idle node reports its last one.
   */
  look(
    nowMs: number,
    flushes: { readonly count: number; readonly dirty: DirtyTracker; readonly frozen: Iterable<FrozenSet | undefined> },
  ): void {
    if (flushes.count === this.#seenFlushCount) return;
    this.#seenFlushCount = flushes.count;
    let reachedMs = nowMs;
    for (const space of flushes.dirty.queue) reachedMs = Math.min(reachedMs, waitingSince(space));
    for (const frozen of flushes.frozen) if (frozen) reachedMs = Math.min(reachedMs, frozen.dirtySinceMs);
    this.note(reachedMs);
  }
}

function waitingSince(space: SlotSpace): number {
  return space.isDropped ? Number.POSITIVE_INFINITY : space.dirtySinceMs;
}
