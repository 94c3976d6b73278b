/**
 * The messages of the manager's HTTP API about slot leadership: lease votes (grants), in-sync sets, hand-overs and failover.
 */

import { z } from "zod";
import { runningCommandSchema } from "../reports/node-busy.ts";
import {
  clusterIdSchema,
  countSchema,
  nodeIdSchema,
  replicaIdSchema,
  startIdSchema,
  tableIdSchema,
} from "../schemas.ts";
import { warmingProgressSchema } from "./warming-api.ts";

const callerSchema = { nodeId: nodeIdSchema, startId: startIdSchema };

/** A node's request for the manager's lease vote. `epoch` is that of the topology which the node has applied. */
export const grantRequestSchema = z.object({ ...callerSchema, epoch: countSchema });
export type GrantRequest = z.infer<typeof grantRequestSchema>;

/** `grantMs` is the duration of the lease vote, counted from when the request was sent. 0 means that it is refused. */
export const grantReplySchema = z.object({ grantMs: countSchema });

/**
 * The most slots that a hand-over fences at once, except in a `Together` table.
 * A larger batch would pause its slots for longer, and a smaller one would need more epochs.
 */
export const MAX_HANDED_SLOTS = 1024;

/**
 * How long a stopping node waits for its hand-overs. A pod is killed 60 s after it is asked to stop, and the rest of the shutdown
 * needs time too.
 */
export const RELIEF_LIMIT_MS = 15_000;

/** A slot that its leader has handed over, as `[table id, slot, the term in which it led]`. */
const handedSlotSchema = z.tuple([tableIdSchema, countSchema, countSchema]);
export type HandedSlot = z.infer<typeof handedSlotSchema>;

/** A node's report during a hand-over: it has stopped leading `slots`, and each slot's successor has every log entry. */
export const steppedDownRequestSchema = z.object({
  ...callerSchema,
  slots: z.array(handedSlotSchema).max(MAX_HANDED_SLOTS + 16_384),
});
export type SteppedDownRequest = z.infer<typeof steppedDownRequestSchema>;

/** The most drops, and the most joins, in one request. That is a follower of every slot of the largest table. */
export const MAX_SET_CHANGES = 16_384;

/**
 * Why a leader asks to stop waiting for a follower.
 * - `unlinked`: the follower's link has stayed closed.
 * - `stalled`: it owes an acknowledgement, and has made no progress for the detection time.
 * - `unwritable`: it keeps closing its stream without appending, as on a full disk.
 * - `copying`: it needs a snapshot.
 * - `fenced`: it is the leader that this one has replaced in a failover.
 * - `stopping`: it has announced its stop.
 * - `moved`: a move removes it.
 */
const dropReasonSchema = z.enum(["unlinked", "stalled", "unwritable", "copying", "fenced", "stopping", "moved"]);
export type DropReason = z.infer<typeof dropReasonSchema>;

/** `[table id, slot, the term in which the caller leads, the follower, why]` */
const setDropSchema = z.tuple([tableIdSchema, countSchema, countSchema, replicaIdSchema, dropReasonSchema]);
export type SetDrop = z.infer<typeof setDropSchema>;

/** `[table id, slot, the term in which the caller leads, the follower, its awaitedEpoch]` */
const setJoinSchema = z.tuple([tableIdSchema, countSchema, countSchema, replicaIdSchema, countSchema]);
export type SetJoin = z.infer<typeof setJoinSchema>;

/**
 * A leader's request to change the in-sync sets of its slots. The manager commits the changes that it can, and ignores the rest.
 * The leader repeats a change for as long as its reason holds and its topology lacks it.
 */
export const setChangesRequestSchema = z.object({
  ...callerSchema,
  /** Followers to drop from the set. The caller has synced the log that it inherited. */
  drops: z.array(setDropSchema).max(MAX_SET_CHANGES),
  /** Awaited followers that have every write that the caller has acknowledged. Their marks are on the caller's disk. */
  joins: z.array(setJoinSchema).max(MAX_SET_CHANGES),
});
export type SetChangesRequest = z.infer<typeof setChangesRequestSchema>;
export type SetChanges = Pick<SetChangesRequest, "drops" | "joins">;

export const changedReplySchema = z.object({ clusterId: clusterIdSchema, epoch: countSchema });

export const handOverRequestSchema = z.object({
  /** True evicts the node's leaders. False lets the node lead its share again, as a restart also does. */
  isRelieved: z.boolean().default(true),
  /** Set when a node requests its own hand-over, so that a delayed request does not affect the node after its restart. */
  startId: startIdSchema.optional(),
  /** For how much longer the node may warm its successors. The default is 10 s, and a later request can only shorten the time. */
  warmingMs: countSchema.optional(),
});
export type HandOverRequest = z.infer<typeof handOverRequestSchema>;

/** Counts the slots that the node still leads. The caller polls until `pending` is 0. */
export const handOverReplySchema = z.object({
  ...changedReplySchema.shape,
  /** Slots that are being handed over, or whose follower is catching up. */
  pending: countSchema,
  /** The number of slots that the node keeps leading, because no other node can take them over within RELIEF_LIMIT_MS. */
  kept: countSchema,
  /** Present while the node warms the successors of some `pending` slots. */
  warming: warmingProgressSchema.optional(),
});
export type HandOverReply = z.infer<typeof handOverReplySchema>;

export const failoverRequestSchema = z.object({
  expectedEpoch: countSchema,
  /** The node that is to take over. The default is the most up-to-date follower. */
  to: nodeIdSchema.optional(),
  /** Allows a new leader that may lack acknowledged writes. The caller also guarantees that the unreachable nodes have stopped. */
  acceptsDataLoss: z.boolean().default(false),
});
export type FailoverRequest = z.infer<typeof failoverRequestSchema>;

export const failoverReplySchema = z.object({
  ...changedReplySchema.shape,
  /** `moved` counts the slots that got a new leader, and `left` those that did not. */
  moved: countSchema,
  left: countSchema,
  /** Why some slots got no new leader, and what to do. */
  reason: z.string().optional(),
  /**
   * The outcome for slots of consistent tables that could not elect a leader.
   * Present only if there were such slots and the request had `acceptsDataLoss`.
   * `replaced` counts the slots whose lost majority was replaced, and `left` the others.
   * The reply's `moved` and `left` include these counts.
   */
  majorities: z.object({ replaced: countSchema, left: countSchema }).optional(),
  /** Set if the request has made a new manager trust its metadata without hearing enough nodes. */
  hasEndedDoubt: z.boolean().optional(),
});
export type FailoverReply = z.infer<typeof failoverReplySchema>;

/** The reply to `GET /pulse` on a node's HTTP port. The node answers even while its main thread is blocked. */
export const pulseSchema = z.object({
  /** The node's id while it serves its peers, or null while it starts or stops. */
  node: nodeIdSchema.nullable(),
  /** The duration of the current turn. If a longer turn ended within the last second, that duration is reported instead. */
  busyMs: countSchema,
  /**
   * The command that the blocked thread is executing.
   * An invalid value is dropped, because rejecting the whole reply could cause a failover.
   */
  running: runningCommandSchema.optional().catch(undefined),
  /** Present while the thread is in a write or a sync of the binlog. */
  isWritingLog: z.boolean().optional(),
  /** How long the thread has been in its current call to the disk. Absent outside such a call. */
  diskWaitMs: countSchema.optional(),
  /** Present if the device has worked quickly or at its cap during that call, which is therefore no stall. */
  isDiskBusy: z.boolean().optional(),
  /** Present while the database is converted from LevelDB. */
  isConverting: z.boolean().optional(),
});
