/** A node's report on the memory that RocksDB's indexes and filters need. */

import { z } from "zod";

/**
 * When indexes and filters need more than this share of their memory limit, the node logs a warning and a finding is raised.
 * The alert PikaIndexMemoryLow uses the same threshold.
 */
const INDEX_WARNING_SHARE = 0.7;
/** The warning ends below this share, so that compactions do not turn it on and off. */
const WARNING_END_SHARE = 0.6;

export const indexReportSchema = z.object({
  /** The memory that keeps all SST files open with full filters. */
  neededBytes: z.number().nonnegative(),
  /** The part of the node's memory that indexes and filters may take. */
  limitBytes: z.number().nonnegative(),
  /** A memory limit for the node that leaves room to grow. */
  recommendedBytes: z.number().nonnegative(),
});
export type IndexReport = z.infer<typeof indexReportSchema>;

export function isIndexMemoryLow({ neededBytes, limitBytes }: IndexReport, wasLow: boolean): boolean {
  return neededBytes > (wasLow ? WARNING_END_SHARE : INDEX_WARNING_SHARE) * limitBytes;
}
