/**
 * Decides whether a read of what is not cached stops this thread or goes to the thread pool, from how long such reads have taken.
 *
 *   from the page cache, about 10 µs    here, because a read on the pool costs this thread more than that
 *   from a local SSD, about 100 µs      on the pool if several are wanted at once, and otherwise here
 *   from a cloud disk, about 1 ms       on the pool, because reading here would cap the node at a thousand reads a second
 */

/**
 * All reads move to the thread pool above the first mean latency, and return to this thread below the second.
 * The gap prevents flapping.
 */
const ASYNCHRONOUS_ABOVE_US = 200;
const SYNCHRONOUS_BELOW_US = 100;
/** A read that takes longer has probably waited for the disk. */
const DISK_READ_US = 50;
/**
 * A lower threshold than DISK_READ_US, for values in blob files. Even from the page cache, such a read can cost this thread more
 * than a pool job does.
 */
const BLOB_READ = { fromBytes: 2048, slowUs: 20 };
/**
 * Above this share of slow reads, it pays to run reads concurrently.
 * A share is used because, unlike a mean, it hardly moves when the thread is descheduled.
 */
const OVERLAP_FROM_SHARE = 1 / 3;
/** Weight of one sample: the mean of some 32 reads. */
const WEIGHT = 1 / 32;
/** Latency samples are capped at this value. A thread that was descheduled for some milliseconds says nothing about the disk. */
const MAX_SAMPLE_US = 2000;
/**
 * The share of a synchronous read's latency that counts while the pool is reading too. On a disk that serves one read at a time,
 * the read may have queued behind the pool's reads. Its full latency would keep reads on the pool forever.
 */
const QUEUED_SHARE = 1 / 4;
const FAST_JOB_KEYS = 6;
/** Pool jobs with more keys than this hardly reduce this thread's overhead per key. */
export const BUSY_JOB_KEYS = 16;
/** A busy event-loop iteration lasts about this many times as long as the part in which its commands request their reads. */
const TICK_PER_GATHERING = 3;

export interface ReadMode {
  readonly isAsynchronous: boolean;
  readonly averageUs: number;
  /** Like `averageUs`, but including the time that reads have queued behind the pool's reads. */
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
 * Returns the minimum number of keys for a thread-pool job. A job reads its keys sequentially, so a slow disk needs small jobs.
 * But each job costs this thread about as much as a command.
 * A busy thread handles results only after its event-loop iteration, so a job may last as long as that iteration.
 * `gatheringUs` is how long this iteration has worked since its first read was requested.
 */
export function keysPerPoolRead({ isAsynchronous, fullAverageUs }: ReadMode, gatheringUs: number): number {
  const fitting = Math.floor((TICK_PER_GATHERING * gatheringUs) / Math.max(DISK_READ_US, fullAverageUs));
  return Math.max(isAsynchronous ? 1 : FAST_JOB_KEYS, Math.min(BUSY_JOB_KEYS, fitting));
}
