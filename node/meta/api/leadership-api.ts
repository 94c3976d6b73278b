/** The messages of the manager's HTTP API about who leads: grants, hand-overs, failover. They need feature level 2. */

import { z } from "zod";
import { runningCommandSchema } from "../reports/node-busy.ts";
import { clusterIdSchema, countSchema, nodeIdSchema, startIdSchema, tableIdSchema } from "../schemas.ts";

const callerSchema = { nodeId: nodeIdSchema, startId: startIdSchema };

/** `epoch`: that of the topology which the node has carried out. */
export const grantRequestSchema = z.object({ ...callerSchema, epoch: countSchema });
export type GrantRequest = z.infer<typeof grantRequestSchema>;

/** Counted from the sending of the request; 0: nothing is granted. */
export const grantReplySchema = z.object({ grantMs: countSchema });

/** Slots that are fenced at once, unless a table leads together. More would make their pause longer, fewer would need more epochs. */
export const MAX_HANDED_SLOTS = 1024;

/** `[table, slot, term]`. */
const handedSlotSchema = z.tuple([tableIdSchema, countSchema, countSchema]);
export type HandedSlot = z.infer<typeof handedSlotSchema>;

/** The node has stopped leading these slots in these terms, and their successors have every entry. */
export const steppedDownRequestSchema = z.object({
  ...callerSchema,
  slots: z.array(handedSlotSchema).max(MAX_HANDED_SLOTS + 16_384),
});
export type SteppedDownRequest = z.infer<typeof steppedDownRequestSchema>;

export const changedReplySchema = z.object({ clusterId: clusterIdSchema, epoch: countSchema });

export const handOverRequestSchema = z.object({
  /** false: the node leads its share again, as it does after its next start. */
  isRelieved: z.boolean().default(true),
  /** Given by a node that asks for itself, so that a late request does not relieve its next start. */
  startId: startIdSchema.optional(),
});
export type HandOverRequest = z.infer<typeof handOverRequestSchema>;

/** What the node still leads. The caller asks again until `pending` is 0. */
export const handOverReplySchema = z.object({
  ...changedReplySchema.shape,
  /** Slots that are being handed over, or whose follower is catching up. */
  pending: countSchema,
  /** Slots that no other node can take. */
  kept: countSchema,
});
export type HandOverReply = z.infer<typeof handOverReplySchema>;

export const failoverRequestSchema = z.object({
  expectedEpoch: countSchema,
  /** Absent: the follower that has most. */
  to: nodeIdSchema.optional(),
  /** A follower that may lack acknowledged writes may lead, and the caller vouches that silent nodes have ended. */
  acceptsDataLoss: z.boolean().default(false),
});
export type FailoverRequest = z.infer<typeof failoverRequestSchema>;

export const failoverReplySchema = z.object({
  ...changedReplySchema.shape,
  /** Slots that were given a new leadership, and slots that were not. */
  moved: countSchema,
  left: countSchema,
  /** Why some are left, and what to do. */
  reason: z.string().optional(),
  /**
   * Present if the caller accepts a loss and slots of consistent tables could not elect a leader.
   * `replaced` is a part of `moved`, and `left` is a part of the reply's `left`.
   */
  majorities: z.object({ replaced: countSchema, left: countSchema }).optional(),
});
export type FailoverReply = z.infer<typeof failoverReplySchema>;

/** What `GET /pulse` on a node's HTTP port answers, also in the middle of a long turn. */
export const pulseSchema = z.object({
  /** Its id while it answers its peers; null while it starts or stops. */
  node: nodeIdSchema.nullable(),
  /** How long the present turn has lasted, or a longer one that ended within the last second. */
  busyMs: countSchema,
  /** The command that a blocked thread is executing. Absent before 0.4.0. One that cannot be read must not cause a failover. */
  running: runningCommandSchema.optional().catch(undefined),
  /** Present while the thread is in a write or a sync of the binlog. */
  isWritingLog: z.boolean().optional(),
  /** Present while the database is converted to another engine. Since 0.6.0. */
  isConverting: z.boolean().optional(),
});
