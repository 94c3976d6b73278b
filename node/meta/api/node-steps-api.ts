/** The messages of the manager's HTTP API about draining and retiring a node, and about accepting the loss of its slots. */

import { z } from "zod";
import { clusterIdSchema, countSchema } from "../schemas.ts";
import { nodeReplySchema } from "./manager-api.ts";

/** An imperative step: done only while the cluster is at the epoch that the caller decided on. */
const stepSchema = { expectedEpoch: countSchema };

export const drainRequestSchema = z.object({
  ...stepSchema,
  /** false: the node takes replicas again. */
  isDraining: z.boolean().default(true),
  /** Kept with the node, so that whoever asked knows its own draining from others'. */
  owner: z.string().min(1).max(128),
});
export type DrainRequest = z.infer<typeof drainRequestSchema>;

export const retireRequestSchema = z.object({
  ...stepSchema,
  /** A node that is gone for good is not drained before; what it holds must be in sync elsewhere. */
  isForced: z.boolean().default(false),
  /** Why its data are of no use, where the node itself asks to be replaced: the status shows it for an hour. */
  damage: z.string().max(1000).optional(),
});
export type RetireRequest = z.infer<typeof retireRequestSchema>;

/** The node after the step, with its tables. */
export const nodeStepReplySchema = z.object({
  clusterId: clusterIdSchema,
  epoch: countSchema,
  node: nodeReplySchema,
});
export type NodeStepReply = z.infer<typeof nodeStepReplySchema>;

export const acceptLossRequestSchema = z.object(stepSchema);
export type AcceptLossRequest = z.infer<typeof acceptLossRequestSchema>;
