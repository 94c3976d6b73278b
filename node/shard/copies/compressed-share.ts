/** Estimates from a sample how much of its size a snapshot takes on disk. */

import { deflateRawSync } from "node:zlib";
import type { SnapshotEntry } from "../replica/replica-log.ts";

/** The size of the sample. Compressing it takes about a millisecond. */
const SAMPLE_BYTES = 64 * 1024;

/**
 * Returns the sample's compressed size as a share of its raw size, above 0 and at most 1.
 * Deflate compresses better than the engines do, so a snapshot needs at least this share on disk.
 */
export function estimateCompressedShare(entries: Iterable<SnapshotEntry>): number {
  const sample = Buffer.allocUnsafe(SAMPLE_BYTES);
  let length = 0;
  for (const { key, value } of entries) {
    length += key.copy(sample, length);
    length += value.copy(sample, length);
    if (length === SAMPLE_BYTES) break;
  }
  return Math.min(1, deflateRawSync(sample.subarray(0, length), { level: 1 }).length / length);
}
