/** What a storage engine says about its compactions, and about the writes that had to wait for them. */

export interface StoreStatistics {
  /** Finished compactions. Flushes of memtables are not counted. */
  readonly compactionCount: number;
  readonly compactionMs: number;
  /** Times that the engine delayed or stopped writes until a flush or a compaction had caught up. */
  readonly stallCount: number;
  readonly stallMs: number;
  /** What compactions still have to rewrite, estimated. LevelDB does not say. */
  readonly pendingCompactionBytes: number;
}

export const NO_STATISTICS: StoreStatistics = {
  compactionCount: 0,
  compactionMs: 0,
  stallCount: 0,
  stallMs: 0,
  pendingCompactionBytes: 0,
};

/** An engine counts from 0 each time that its database is opened. This adds the openings up, so that no counter goes back. */
export class StatisticsSum {
  #earlier = NO_STATISTICS;
  #total = NO_STATISTICS;
  #opening: object | undefined;

  /** @param opening any object that stands for the opening. Readings of an opening come before those of the next. */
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
