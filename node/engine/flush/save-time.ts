/**
 * Tracks the time up to which all writes are in the database, for LASTSAVE and for backups of the database's files.
 * Invariant: `lastMs` never decreases, and everything executed before it is durable in the database.
 * The exception is its initial value, which is the start time, as in Redis.
 */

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
   * Advances `lastMs` to `findOldestMs()`: the time of the oldest unflushed change, or the present time if there is none.
   * The flusher calls this at every tick, but `lastMs` advances only after a flush.
   * So on an idle node, LASTSAVE stays at the time of the last flush.
   */
  update(flushCount: number, findOldestMs: () => number): void {
    if (flushCount === this.#seenFlushCount) return;
    this.#seenFlushCount = flushCount;
    this.note(findOldestMs());
  }
}
