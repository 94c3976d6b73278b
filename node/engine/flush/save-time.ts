/**
 * Tracks the time up to which all writes are in the database, for LASTSAVE and for backups of the database's files.
 * Invariant: `lastMs` never decreases, and everything executed before it is durable in the database.
 * The exception is its initial value, which is the start time, as in Redis.
 */

import type { DirtyTracker } from "../cache/dirty-tracker.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";

export class SaveTime {
  /** All writes before this wall-clock time are in the database. It is in milliseconds since 1970. */
  lastMs: number;
  #seenFlushCount = 0;

  constructor(startMs: number) {
    this.lastMs = startMs;
  }

  /** Records that everything executed before `wallMs` is in the database. */
  note(wallMs: number): void {
    this.lastMs = Math.max(this.lastMs, wallMs);
  }

  /**
   * Advances `lastMs` to the time of the oldest unflushed change, or to `nowMs` if everything is flushed.
   * The flusher calls this at every tick, but `lastMs` advances only after a flush.
   * So on an idle node, LASTSAVE stays at the time of the last flush.
   */
  update(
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
