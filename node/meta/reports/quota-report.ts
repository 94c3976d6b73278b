/** What nodes report about tables with a quota, and what the managers make of it (docs/formats/metadata.md, "Quotas"). */

import { z } from "zod";
import { countSchema, tableIdSchema } from "../schemas.ts";
import { EVICTION_POLICIES } from "../tables/table-quota.ts";

const quotaStateShape = {
  /** Writes that grow the table are refused with OOM. A table that can still evict keys does not count as full. */
  isFull: z.boolean(),
  /** Commands were delayed in the last few seconds. */
  isThrottled: z.boolean(),
  /** The commands that count against `maxOpsPerSecond`; 0 without that limit. */
  opsPerSecond: z.number().min(0),
};

/** One node's report on a table's quota. `evictedKeys` counts the keys that it has evicted as a leader since it started. */
export const quotaReportSchema = z.object({ table: tableIdSchema, ...quotaStateShape, evictedKeys: countSchema });
export type QuotaReport = z.infer<typeof quotaReportSchema>;

/** The quota's state on all live nodes. `evictedKeys` is their sum, so it falls when a node restarts. */
export const quotaStatusSchema = z.object({
  ...quotaStateShape,
  evictedKeys: countSchema,
  /** When this manager saw the current evictions start, ms since 1970. Absent after an hour without any, and before 0.4.0. */
  evictionStartMs: countSchema.optional(),
});
export type QuotaStatus = z.infer<typeof quotaStatusSchema>;

/** A limit and a policy that a table's owner withholds until a person confirms them. */
export const heldQuotaSchema = z.object({ maxBytes: z.int().min(1), evictionPolicy: z.enum(EVICTION_POLICIES) });
export type HeldQuota = z.infer<typeof heldQuotaSchema>;
