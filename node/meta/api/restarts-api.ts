/** The messages of the manager's HTTP API about restarting several nodes together. Managers before 0.4.0 answer 404. */

import { z } from "zod";
import { countSchema, MAX_NODES } from "../schemas.ts";
import { changedReplySchema } from "./leadership-api.ts";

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
