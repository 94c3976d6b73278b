import type { DiskSample } from "../../../../node/storage/speed/load-window.ts";

export interface Reads {
  readonly iops: number;
  readonly latencyMs: number;
  readonly sizeBytes?: number;
  /** The fraction of the sampled time during which the reads run. Defaults to 1. */
  readonly share?: number;
}

/** Returns the disk counters for five seconds of evenly spaced reads. */
export function sampleOf({ iops, latencyMs, sizeBytes = 4096, share = 1 }: Reads): DiskSample {
  const readCount = 5 * iops * share;
  const readMs = readCount * latencyMs;
  const reads = { readCount, readMs, readBytes: readCount * sizeBytes };
  return { ...reads, writeCount: 0, writtenBytes: 0, writeMs: 0, busyMs: Math.min(5000 * share, readMs), spanMs: 5000 };
}
