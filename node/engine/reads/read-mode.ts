/**
 * Decides whether a cache miss is read synchronously on the main thread, or on the thread pool.
 * The decision follows the latency of recent reads:
 *
 *   about 10 µs (page cache)   main thread, because handing a read to the pool costs more than the read itself
 *   about 100 µs (local SSD)   thread pool if several reads are pending at once, and otherwise main thread
 *   about 1 ms (cloud disk)    thread pool, because blocking reads would cap the node at a thousand reads a second
 *
 * A disk is *remote* while its reads take over 0.2 ms, so that all of them go to the thread pool (`isAsynchronous`).
 * It is also *congested* while the pool needs over 2 ms for each key. Each job then has one key, and no read blocks as a probe.
 */

/**
 * Reads move to the thread pool when their mean latency exceeds ASYNCHRONOUS_ABOVE_US.
 * They return to the main thread when it falls below SYNCHRONOUS_BELOW_US. The gap between the two prevents flapping.
 */
const ASYNCHRONOUS_ABOVE_US = 200;
const SYNCHRONOUS_BELOW_US = 100;
/** A read that takes longer than this counts as slow: it has probably waited for the disk. */
const DISK_READ_US = 50;
/**
 * A read of at least `fromBytes` counts as slow above `slowUs`, instead of above DISK_READ_US.
 * RocksDB keeps such values in blob files.
 * Even from the page cache, reading them can cost the main thread more than using the pool.
 */
const BLOB_READ = { fromBytes: 2048, slowUs: 20 };
/**
 * If more than this share of recent reads was slow, concurrent reads go to the thread pool.
 * The mean latency would be a worse signal, because it jumps whenever the OS deschedules the thread during a read.
 */
const OVERLAP_FROM_SHARE = 1 / 3;
/** The weight of each new sample in the moving averages of ReadMode. They therefore reflect about the last 32 reads. */
const WEIGHT = 1 / 32;
/** Latency samples are capped at this value. A thread that was descheduled for some milliseconds says nothing about the disk. */
const MAX_SAMPLE_US = 2000;
/** A read that takes `fromUs` counts as `countedUs` instead. Two such reads among a dozen move the reads to the thread pool. */
const STALLED_READ = { fromUs: 20_000, countedUs: 4000 };
/** The cap on samples of the thread pool's latency. */
const MAX_POOL_SAMPLE_US = 16_000;
/** How long a job should take at most on a remote disk. Its first key waits for its last, and no other read can overtake it. */
const JOB_US = 2000;
/** Jobs may take this long while each thread has that many reads waiting. Those reads wait anyway, and larger jobs save CPU. */
const BACKLOG_JOB_US = 10_000;
export const MAX_JOB_KEYS = 128;
/** The most keys in all jobs together. If a fast disk becomes congested, a new read waits for that many once. */
const MAX_POOL_KEYS = 448;
/** After a blocking read of at least `fromMs` on a remote disk, probes pause for `factor` times as long, up to `mostMs`. */
const PROBE_PAUSE = { fromMs: 0.5, factor: 500, mostMs: 2000 };
/**
 * While the thread pool is reading too, only this share of a synchronous read's latency counts towards the mean.
 * The read may have queued behind the pool's reads, on a disk that serves one read at a time.
 * Counting that wait would make the disk look remote, and keep reads on the pool forever.
 */
const QUEUED_SHARE = 1 / 4;
const FAST_JOB_KEYS = 6;
/** The number of keys per thread-pool job that a busy node aims for. Larger jobs would save the main thread little more time. */
export const BUSY_JOB_KEYS = 16;
/** Estimates how long a busy event-loop iteration lasts: this many times the time that its commands spend requesting reads. */
const TICK_PER_GATHERING = 3;

export interface ReadMode {
  readonly isAsynchronous: boolean;
  readonly averageUs: number;
  /** Like `averageUs`, but including the time that reads have queued behind the pool's reads. */
  readonly fullAverageUs: number;
  /** The share of recent synchronous reads that were slow (DISK_READ_US, BLOB_READ), as a moving average. */
  readonly diskShare: number;
  /** The time that recent jobs of the thread pool took for each key, as a moving average. */
  readonly poolUs: number;
}

export const FIRST_READ_MODE: ReadMode = {
  isAsynchronous: false,
  averageUs: 0,
  fullAverageUs: 0,
  diskShare: 0,
  poolUs: 0,
};

/** Returns the read mode, updated with the latency `sampleUs` of one synchronous read. */
export function nextReadMode(mode: ReadMode, sampleUs: number, { isPoolBusy = false, sizeBytes = 0 } = {}): ReadMode {
  const slowUs = sizeBytes >= BLOB_READ.fromBytes ? BLOB_READ.slowUs : DISK_READ_US;
  const countedUs =
    sampleUs >= STALLED_READ.fromUs
      ? STALLED_READ.countedUs
      : Math.min(isPoolBusy ? QUEUED_SHARE * sampleUs : sampleUs, MAX_SAMPLE_US);
  const averageUs = mode.averageUs + (countedUs - mode.averageUs) * WEIGHT;
  const fullAverageUs = mode.fullAverageUs + (Math.min(sampleUs, MAX_SAMPLE_US) - mode.fullAverageUs) * WEIGHT;
  const diskShare = mode.diskShare + (Number(sampleUs > slowUs) - mode.diskShare) * WEIGHT;
  const limitUs = mode.isAsynchronous ? SYNCHRONOUS_BELOW_US : ASYNCHRONOUS_ABOVE_US;
  const isRemote = averageUs > limitUs || isCongested(mode);
  const next = {
    isAsynchronous: isRemote && mode.isAsynchronous,
    averageUs,
    fullAverageUs,
    diskShare,
    poolUs: mode.poolUs,
  };
  return isRemote ? toAsynchronous(next, sampleUs) : next;
}

/** Returns the read mode, updated with the time `sampleUs` that a job of the thread pool took for each key. */
export function afterPoolRead(mode: ReadMode, sampleUs: number): ReadMode {
  const { isAsynchronous, averageUs, fullAverageUs, diskShare } = mode;
  const poolUs = mode.poolUs + (Math.min(sampleUs, MAX_POOL_SAMPLE_US) - mode.poolUs) * WEIGHT;
  return { isAsynchronous: isAsynchronous || poolUs > JOB_US, averageUs, fullAverageUs, diskShare, poolUs };
}

/** Returns the read mode with reads on the thread pool, until probes have shown that the disk is fast. */
export function toAsynchronous(mode: ReadMode, lastSampleUs: number): ReadMode {
  if (mode.isAsynchronous) return mode;
  const averageUs = Math.max(mode.averageUs, ASYNCHRONOUS_ABOVE_US);
  // The pool may have had no job since the disk became remote, so its first jobs are sized by the last blocking read.
  return { ...mode, isAsynchronous: true, averageUs, poolUs: Math.min(lastSampleUs, MAX_POOL_SAMPLE_US) };
}

/** Whether the thread pool's own reads take over JOB_US for each key. */
export function isCongested({ poolUs }: ReadMode): boolean {
  return poolUs > JOB_US;
}

/** Whether both the blocking reads and the pool's jobs have been slower than those of a local disk. */
export function isSurelyRemote({ isAsynchronous, poolUs }: ReadMode): boolean {
  return isAsynchronous && poolUs > ASYNCHRONOUS_ABOVE_US;
}

/** Returns for how long no probe may follow a blocking read that took `elapsedMs`. */
export function probePauseMs(mode: ReadMode, elapsedMs: number): number {
  const { fromMs, factor, mostMs } = PROBE_PAUSE;
  return isSurelyRemote(mode) && elapsedMs >= fromMs ? Math.min(mostMs, factor * elapsedMs) : 0;
}

/** Whether reads wait for the disk so often that simultaneous reads should run in parallel on the thread pool. */
export function shouldOverlap({ isAsynchronous, diskShare }: ReadMode): boolean {
  return isAsynchronous || diskShare > OVERLAP_FROM_SHARE;
}

/**
 * Returns the minimum number of keys to put into one thread-pool job.
 * Large jobs save CPU, because each job costs the main thread about as much as a command.
 * But they add latency, because a job reads its keys one by one.
 * A busy main thread handles results only after its event-loop iteration anyway, so a job gets the keys that it can read by then.
 * `gatheringUs` is the time that this iteration has spent since it requested its first read.
 */
export function keysPerPoolRead(mode: ReadMode, gatheringUs: number): number {
  const fitting = Math.floor((TICK_PER_GATHERING * gatheringUs) / Math.max(DISK_READ_US, mode.fullAverageUs));
  return Math.max(isSurelyRemote(mode) ? 1 : FAST_JOB_KEYS, Math.min(BUSY_JOB_KEYS, fitting));
}

/** Returns the most keys for each of `jobCount` concurrent jobs. This limit takes precedence over `keysPerPoolRead`. */
export function mostKeysPerPoolRead(mode: ReadMode, jobCount: number, waitingCount: number): number {
  if (isCongested(mode)) return 1;
  const backlogKeys = Math.min(waitingCount / jobCount, BACKLOG_JOB_US / mode.poolUs);
  const fitting = Math.min(MAX_JOB_KEYS, MAX_POOL_KEYS / jobCount, Math.max(JOB_US / mode.poolUs, backlogKeys));
  return Math.max(isSurelyRemote(mode) ? 1 : BUSY_JOB_KEYS, Math.floor(fitting));
}
