/** The storage engine's statistics on compactions and write stalls. */

export interface StoreStatistics {
  /** Finished compactions. Flushes of memtables are not counted. */
  readonly compactionCount: number;
  readonly compactionMs: number;
  /** The number of write stalls, in which the storage engine slowed or stopped writes to let a flush or compaction catch up. */
  readonly stallCount: number;
  readonly stallMs: number;
  /** The estimated bytes that compactions still have to rewrite. */
  readonly pendingCompactionBytes: number;
}

export const NO_STATISTICS: StoreStatistics = {
  compactionCount: 0,
  compactionMs: 0,
  stallCount: 0,
  stallMs: 0,
  pendingCompactionBytes: 0,
};

/**
 * Adds up statistics across reopenings of the database, so that no counter decreases.
 * The storage engine restarts its counters at each opening.
 */
export class StatisticsSum {
  #earlier = NO_STATISTICS;
  #total = NO_STATISTICS;
  #opening: object | undefined;

  /**
   * Takes the storage engine's current counters, and returns them plus the counters from all earlier openings of the database.
   * `opening` identifies the current opening, and must be a new object after each reopening.
   * An older object must not be passed again.
   */
  update(opening: object, reading: StoreStatistics): StoreStatistics {
    if (opening !== this.#opening) this.#earlier = this.#total;
    this.#opening = opening;
    const earlier = this.#earlier;
    this.#total = {
      compactionCount: earlier.compactionCount + reading.compactionCount,
      compactionMs: earlier.compactionMs + reading.compactionMs,
      stallCount: earlier.stallCount + reading.stallCount,
      stallMs: earlier.stallMs + reading.stallMs,
      pendingCompactionBytes: reading.pendingCompactionBytes,
    };
    return this.#total;
  }
}
