/**
 * The messages of `pika verify` (docs/formats/metadata.md, "Verifying a slot"). The command sends steps to a replica's node
 * through the leading manager. Every step may be repeated, and is answered with the state of its job.
 */

import { z } from "zod";
import { countSchema, nodeIdSchema, replicaIdSchema, startIdSchema, tableIdSchema } from "../schemas.ts";

/** How long a manager holds a node's poll. */
export const VERIFY_POLL_MS = 10_000;
/** The most requests (steps) of `pika verify` that may be in flight to one node. */
export const MAX_VERIFY_STEPS = 16;

const positionSchema = z.object({ term: countSchema, index: countSchema, crc: z.int() });
export type VerifyPosition = z.infer<typeof positionSchema>;

export const verifyStepSchema = z.object({
  /** The id of the job that this step belongs to, chosen by the caller. A job computes one hash of one replica. */
  job: startIdSchema,
  table: tableIdSchema,
  slot: countSchema,
  replica: replicaIdSchema,
  action: z.enum(["open", "pause", "hash", "wait", "close"]),
  /** The log position at which a paused follower computes its hash. By default, the replica uses its current position. */
  at: positionSchema.optional(),
});
export type VerifyStep = z.infer<typeof verifyStepSchema>;

export const verifyStateSchema = z.discriminatedUnion("state", [
  z.object({ state: z.enum(["open", "paused", "seeking"]) }),
  z.object({ state: z.literal("hashing"), position: positionSchema }),
  z.object({ state: z.literal("done"), position: positionSchema, hash: z.string().max(64), keyCount: countSchema }),
  z.object({
    state: z.literal("failed"),
    /** Why the job failed. A retry is useful only after `interrupted`. */
    cause: z.enum(["interrupted", "lagging", "damaged", "error"]),
    reason: z.string(),
  }),
]);
export type VerifyState = z.infer<typeof verifyStateSchema>;

export const verifyPollRequestSchema = z.object({ nodeId: nodeIdSchema });

export const verifyPollReplySchema = z.object({
  steps: z.array(z.object({ id: startIdSchema, step: verifyStepSchema })).max(MAX_VERIFY_STEPS),
});
export type VerifyPollReply = z.infer<typeof verifyPollReplySchema>;

export const verifyResultRequestSchema = z.object({
  nodeId: nodeIdSchema,
  id: startIdSchema,
  result: verifyStateSchema,
});
export type VerifyResultRequest = z.infer<typeof verifyResultRequestSchema>;

export const verifyResultReplySchema = z.object({});
