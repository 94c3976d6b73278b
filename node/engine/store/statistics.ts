/** What a storage engine says about its compactions, and about the writes that had to wait for them. */

export interface StoreStatistics {
  /** Finished compactions. Flushes of memtables are not counted. */
  readonly compactionCount: number;
  readonly compactionMs: number;
  /** Times that the engine delayed or stopped writes until a flush or a compaction had caught up. */
  readonly stallCount: number;
  readonly stallMs: number;
  /** The estimated bytes that compactions still have to rewrite. LevelDB does not report this, so it is 0 there. */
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
   * Records a reading, and returns the totals. `opening` is any object that changes when the database is reopened.
   * Readings from before a reopening must not arrive after newer readings.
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
