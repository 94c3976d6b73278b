/** The messages of the manager's HTTP API about planned restarts. */

import { z } from "zod";
import { countSchema, MAX_NODES } from "../schemas.ts";
import { changedReplySchema, handOverReplySchema } from "./leadership-api.ts";

export const restartBatchRequestSchema = z.object({
  /** Names or ids of the other nodes that need a restart, the preferred ones first. Unknown ones are ignored. */
  candidates: z.array(z.string().max(253)).max(MAX_NODES),
  /** The most nodes that may be down, including the named node and those that are down for other reasons. */
  maxUnavailable: z.int().min(1).max(MAX_NODES),
});
export type RestartBatchRequest = z.infer<typeof restartBatchRequestSchema>;

export const restartBatchReplySchema = z.object({
  ...changedReplySchema.shape,
  /** Names of the candidates that may restart together with the named node. */
  nodes: z.array(z.string()),
  /** `staying` counts the members that keep serving during the restart. `members` counts all members. */
  staying: countSchema,
  members: countSchema,
  /** A human-readable reason why the other candidates must wait. Absent if none has to. */
  limit: z.string().optional(),
});
export type RestartBatchReply = z.infer<typeof restartBatchReplySchema>;

/**
 * The state of the wait before a restart. The manager and the caller both keep it in memory and exchange it with every poll, so
 * it survives the restart of either.
 */
const restartWaitSchema = z.object({
  waitedMs: countSchema,
  /** Names of the nodes whose leaders are evicted only for this restart. Those leaders return if the restart does not happen. */
  evicted: z.array(z.string().max(253)).max(MAX_NODES),
});

export const prepareRestartRequestSchema = z.object({
  /** Present if other nodes may restart too. The manager chooses them at the first request, and keeps that choice. */
  batch: restartBatchRequestSchema.optional(),
  /** `wait` of the last reply, with the time since then added. */
  wait: restartWaitSchema.optional(),
});
export type PrepareRestartRequest = z.infer<typeof prepareRestartRequestSchema>;

/** `pending`, `kept` and `warming` cover the named node and the rest of its batch. */
export const prepareRestartReplySchema = z.object({
  ...handOverReplySchema.shape,
  ...restartBatchReplySchema.pick({ nodes: true, limit: true }).shape,
  /** True once no slot is pending, and the new leaders serve. */
  isPrepared: z.boolean(),
  wait: restartWaitSchema,
});
export type PrepareRestartReply = z.infer<typeof prepareRestartReplySchema>;
