/**
 * Decides whether a read of what is not cached stops this thread or goes to the thread pool, from how long such reads have taken.
 *
 *   from the page cache, about 10 µs    here, because a read on the pool costs this thread more than that
 *   from a local SSD, about 100 µs      on the pool if several are wanted at once, and otherwise here
 *   from a cloud disk, about 1 ms       on the pool, because reading here would cap the node at a thousand reads a second
 */

/** Mean latency above which all reads go to the pool, and below which they come back. Apart, so that it does not flap. */
const ASYNCHRONOUS_ABOVE_US = 200;
const SYNCHRONOUS_BELOW_US = 100;
/** A read that takes longer has probably waited for the disk. */
const DISK_READ_US = 50;
/** A value from a blob file counts as such a read sooner. Even from the page cache, it can cost this thread more than the pool does. */
const BLOB_READ = { fromBytes: 2048, slowUs: 20 };
/** From this share of such reads on, it pays to overlap them. Unlike the mean, a share hardly moves when the thread loses its core. */
const OVERLAP_FROM_SHARE = 1 / 3;
/** Weight of one sample: the mean of some 32 reads. */
const WEIGHT = 1 / 32;
/** No sample counts for more: a thread that lost its core for some milliseconds says nothing about the disk. */
const MAX_SAMPLE_US = 2000;
/**
 * A read beside those of the pool may queue behind them, on a disk that takes one at a time. Counted in full, it would keep
 * reads on the pool for good.
 */
const QUEUED_SHARE = 1 / 4;
const FAST_JOB_KEYS = 6;
/** Beyond so many keys, a job's share of this thread's time for each key hardly falls. */
export const BUSY_JOB_KEYS = 16;
/** A busy event-loop iteration takes about so many times as long as its commands took to ask for their reads. */
const TICK_PER_GATHERING = 3;

export interface ReadMode {
  readonly isAsynchronous: boolean;
  readonly averageUs: number;
  /** As `averageUs`, with the time that reads have queued behind those of the pool. */
  readonly fullAverageUs: number;
  /** The share of reads that have waited for the disk. */
  readonly diskShare: number;
}

export const FIRST_READ_MODE: ReadMode = { isAsynchronous: false, averageUs: 0, fullAverageUs: 0, diskShare: 0 };

/** The mode after a synchronous read that took `sampleUs`. */
export function nextReadMode(mode: ReadMode, sampleUs: number, { isPoolBusy = false, sizeBytes = 0 } = {}): ReadMode {
  const slowUs = sizeBytes >= BLOB_READ.fromBytes ? BLOB_READ.slowUs : DISK_READ_US;
  const countedUs = Math.min(isPoolBusy ? QUEUED_SHARE * sampleUs : sampleUs, MAX_SAMPLE_US);
  const averageUs = mode.averageUs + (countedUs - mode.averageUs) * WEIGHT;
  const fullAverageUs = mode.fullAverageUs + (Math.min(sampleUs, MAX_SAMPLE_US) - mode.fullAverageUs) * WEIGHT;
  const diskShare = mode.diskShare + (Number(sampleUs > slowUs) - mode.diskShare) * WEIGHT;
  const limitUs = mode.isAsynchronous ? SYNCHRONOUS_BELOW_US : ASYNCHRONOUS_ABOVE_US;
  return { isAsynchronous: averageUs > limitUs, averageUs, fullAverageUs, diskShare };
}

/** Whether reads that are wanted at the same time should go to the pool. */
export function shouldOverlap({ isAsynchronous, diskShare }: ReadMode): boolean {
  return isAsynchronous || diskShare > OVERLAP_FROM_SHARE;
}

/**
 * The least number of keys in a job of the thread pool. A job reads its keys one after the other, so a slow disk needs small jobs.
 * But each job costs this thread about as much as a command. A busy thread would take a result only after its iteration, so its
 * jobs may last that long.
 * @param gatheringUs how long this iteration has worked since its first read was asked for.
 */
export function keysPerPoolRead({ isAsynchronous, fullAverageUs }: ReadMode, gatheringUs: number): number {
  const fitting = Math.floor((TICK_PER_GATHERING * gatheringUs) / Math.max(DISK_READ_US, fullAverageUs));
  return Math.max(isAsynchronous ? 1 : FAST_JOB_KEYS, Math.min(BUSY_JOB_KEYS, fitting));
}
