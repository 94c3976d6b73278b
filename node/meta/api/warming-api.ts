/**
 * The parts of the manager's HTTP API about warming: before a planned hand-over, the leader sends its cached records to the
 * replica that will take over (docs/decisions/0021-who-leads.md#warm-hand-overs). Orders travel in the replies to heartbeats, and their
 * progress in heartbeats. Nothing of it is stored.
 */

import { z } from "zod";
import { countSchema, nodeIdSchema, tableIdSchema } from "../schemas.ts";

/** The longest time for which warming delays a hand-over. */
export const WARMING_LIMIT_MS = 60_000;
/** The limit for a node that is stopping. */
export const STOP_WARMING_LIMIT_MS = 5000;
/** The limit for a hand-over request that names none. */
export const UNAWARE_WARMING_LIMIT_MS = 10_000;

/** Identifies an order, also among those of other managers. */
const warmingIdSchema = z.string().max(64);

/** The manager's order to warm the replicas of `slots` on the node `to`. A leader drops an order that a reply no longer lists. */
export const warmingOrderSchema = z.object({
  id: warmingIdSchema,
  to: nodeIdSchema,
  /** `[table id, slot numbers]` */
  slots: z.array(z.tuple([tableIdSchema, z.array(countSchema)])),
  /** The time until the manager names the successor anyway. */
  leftMs: countSchema.optional(),
});
export type WarmingOrder = z.infer<typeof warmingOrderSchema>;

export const warmingProgressSchema = z.object({
  /** How much of the leader's cache has been walked, from 0 to 100. */
  percent: countSchema.max(100),
  sentBytes: countSchema,
});
export type WarmingProgress = z.infer<typeof warmingProgressSchema>;

/** A leader's report on one order. `isDone` is also true if it has given up, so that the hand-over never waits for nothing. */
export const warmingReportSchema = warmingProgressSchema.extend({ id: warmingIdSchema, isDone: z.boolean() });
export type WarmingReport = z.infer<typeof warmingReportSchema>;
