/** The messages of the manager's HTTP API about draining and retiring a node, and about accepting the loss of its slots. */

import { z } from "zod";
import { clusterIdSchema, countSchema } from "../schemas.ts";
import { nodeReplySchema } from "./manager-api.ts";

/** The precondition of a one-off action: the manager performs it only if the cluster is still at `expectedEpoch`. */
const stepSchema = { expectedEpoch: countSchema };

export const drainRequestSchema = z.object({
  ...stepSchema,
  /** True starts the drain. False cancels it, so that the node can get replicas again. */
  isDraining: z.boolean().default(true),
  /** Who requests the drain. It is stored with the node, so that a caller can recognize its own drains. */
  owner: z.string().min(1).max(128),
});
export type DrainRequest = z.infer<typeof drainRequestSchema>;

export const retireRequestSchema = z.object({
  ...stepSchema,
  /** Retires a permanently lost node without draining it first. Its slots must be in sync on other nodes, unless it `isVolumeMissing`. */
  isForced: z.boolean().default(false),
  /** Set when a node asks to be retired because its own files are damaged. The status shows this description for an hour. */
  damage: z.string().max(1000).optional(),
});
export type RetireRequest = z.infer<typeof retireRequestSchema>;

/** The reply to an action on a node, such as a drain. `node` is the node's state afterwards, including its `tables`. */
export const nodeStepReplySchema = z.object({
  clusterId: clusterIdSchema,
  epoch: countSchema,
  node: nodeReplySchema,
});
export type NodeStepReply = z.infer<typeof nodeStepReplySchema>;

export const acceptLossRequestSchema = z.object(stepSchema);
export type AcceptLossRequest = z.infer<typeof acceptLossRequestSchema>;
