/**
 * The nodes' reports on tables with a quota, and the status into
 * which the manager combines them (docs/formats/metadata.md, "Quotas").
 */

import { z } from "zod";
import { countSchema, tableIdSchema } from "../schemas.ts";
import { EVICTION_POLICIES } from "../tables/table-quota.ts";

const quotaStateShape = {
  /** Writes that grow the table are refused with OOM. A table that can still evict keys does not count as full. */
  isFull: z.boolean(),
  /** Commands were delayed in the last few seconds. */
  isThrottled: z.boolean(),
  /** The rate of the commands that count against `maxOpsPerSecond`. It is 0 if the table has no such limit. */
  opsPerSecond: z.number().min(0),
  /**
   * How much data the leaders must still read to verify the table's size. Eviction counts only slots with a verified size.
   * Absent if nothing is left to read.
   */
  unverifiedBytes: countSchema.optional(),
};

/** One node's report on a table's quota. `evictedKeys` counts the keys that it has evicted as a leader since it started. */
export const quotaReportSchema = z.object({ table: tableIdSchema, ...quotaStateShape, evictedKeys: countSchema });
export type QuotaReport = z.infer<typeof quotaReportSchema>;

/**
 * A table's quota status, combined from the reports of all live nodes.
 * `evictedKeys` is the sum of the nodes' counters, so it falls when a restart resets one of them.
 */
export const quotaStatusSchema = z.object({
  ...quotaStateShape,
  evictedKeys: countSchema,
  /**
   * When this manager saw the table begin to evict keys, in ms since 1970. It is cleared after an hour without evictions.
   */
  evictionStartMs: countSchema.optional(),
});
export type QuotaStatus = z.infer<typeof quotaStatusSchema>;

/** How far the verification of a table's size has come, from 0 to 99. Undefined if no verification is known to be pending. */
export function findVerifiedPercent(table: {
  readonly bytes: number;
  readonly quota?: QuotaStatus | undefined;
}): number | undefined {
  const leftBytes = table.quota?.unverifiedBytes;
  return leftBytes
    ? Math.min(99, Math.floor((100 * Math.max(0, table.bytes - leftBytes)) / (table.bytes || 1)))
    : undefined;
}

/**
 * A size limit and eviction policy that await a user's confirmation.
 * Until then, the table's owner (such as the operator) does not apply them.
 */
export const heldQuotaSchema = z.object({ maxBytes: z.int().min(1), evictionPolicy: z.enum(EVICTION_POLICIES) });
export type HeldQuota = z.infer<typeof heldQuotaSchema>;
