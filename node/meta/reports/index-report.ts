/** What a node reports about the memory of RocksDB's indexes and filters. Nodes before 0.6.0 do not, and managers before 0.6.0 drop it. */

import { z } from "zod";

/** From this share of the limit on, the node's log and a finding ask for more memory. The alert PikaIndexMemoryLow has the same share. */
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
