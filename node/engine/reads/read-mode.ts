/**
 * Decides whether a read of what is not cached stops this thread or goes to the thread pool, from how long such reads have taken.
 *
 *   from the page cache, about 10 µs    here, because the way over the pool costs this thread more than that
 *   from a local SSD, about 100 µs      on the pool if several are wanted at once, and otherwise here
 *   from a cloud disk, about 1 ms       on the pool, because reading here would cap the node at a thousand reads a second
 */

/** Mean latency above which all reads go to the pool, and below which they come back. Apart, so that it does not flap. */
const ASYNCHRONOUS_ABOVE_US = 200;
const SYNCHRONOUS_BELOW_US = 100;
/** A read that takes longer has probably waited for the disk. */
const DISK_READ_US = 50;
/** From this share of such reads on, it pays to overlap them. Unlike the mean, a share hardly moves when the thread loses its core. */
const OVERLAP_FROM_SHARE = 1 / 3;
/** Weight of one sample: the mean of some 32 reads. */
const WEIGHT = 1 / 32;
/** No sample counts for more: a thread that lost its core for some ms says nothing of the disk. */
const MAX_SAMPLE_US = 2000;
/**
 * A read beside those of the pool may queue behind them, on a disk that takes one at a time. Counted in full, it would keep
 * reads on the pool for good.
 */
const QUEUED_SHARE = 1 / 4;
const FAST_JOB_KEYS = 6;

export interface ReadMode {
  readonly isAsynchronous: boolean;
  readonly averageUs: number;
  /** The share of reads that have waited for the disk. */
  readonly diskShare: number;
}

export const FIRST_READ_MODE: ReadMode = { isAsynchronous: false, averageUs: 0, diskShare: 0 };

/** The mode after a synchronous read that took `sampleUs`. */
export function nextReadMode(mode: ReadMode, sampleUs: number, isPoolBusy = false): ReadMode {
  const countedUs = Math.min(isPoolBusy ? QUEUED_SHARE * sampleUs : sampleUs, MAX_SAMPLE_US);
  const averageUs = mode.averageUs + (countedUs - mode.averageUs) * WEIGHT;
  const diskShare = mode.diskShare + (Number(sampleUs > DISK_READ_US) - mode.diskShare) * WEIGHT;
  const limitUs = mode.isAsynchronous ? SYNCHRONOUS_BELOW_US : ASYNCHRONOUS_ABOVE_US;
  return { isAsynchronous: averageUs > limitUs, averageUs, diskShare };
}

/** Whether reads that are wanted at the same time should go to the pool. */
export function shouldOverlap({ isAsynchronous, diskShare }: ReadMode): boolean {
  return isAsynchronous || diskShare > OVERLAP_FROM_SHARE;
}

/** The least keys for a job of the thread pool, which reads them one after the other. A slow disk needs them side by side, and a fast one few wake-ups. */
export function keysPerPoolRead({ isAsynchronous }: ReadMode): number {
  return isAsynchronous ? 1 : FAST_JOB_KEYS;
}
