/** The messages of the manager's HTTP API about where replicas are and how they move. */

import { z } from "zod";
import {
  copyLimitsSchema,
  countSchema,
  nodeIdSchema,
  nodeNameSchema,
  replicaIdSchema,
  tableNameSchema,
  zoneSchema,
} from "../schemas.ts";
import { changedReplySchema } from "./leadership-api.ts";

/**
 * The cluster's settings for moving replicas. With `rebalance: Manual`, replicas are rebalanced only on request.
 * Even then, moves that the desired state requires happen automatically.
 */
export const clusterPlacementSchema = z.object({
  rebalance: z.enum(["Automatic", "Manual"]),
  ...copyLimitsSchema.shape,
});
export type ClusterPlacement = z.infer<typeof clusterPlacementSchema>;

export const DEFAULT_PLACEMENT: ClusterPlacement = {
  rebalance: "Automatic",
  maxConcurrentMoves: 2,
  bandwidthMiBps: 50,
};

/**
 * Restricts the nodes that may hold a table's replicas. A node must match both `zones` and `nodes`.
 * An absent or empty list matches every node.
 */
export const tablePlacementSchema = z.object({
  zones: z.array(zoneSchema).max(16).optional(),
  nodes: z.array(z.string().max(253)).max(256).optional(),
});

/** The load of a slot, as its leader reports it: `[replica id, size in bytes, commands per second since the last report]`. */
export const slotLoadSchema = z.tuple([replicaIdSchema, countSchema, countSchema]);

/** The progress of a replica that is receiving a copy of its slot. */
export const copyReportSchema = z.object({
  replica: replicaIdSchema,
  copiedBytes: countSchema,
  /** How many of the latest attempts failed for the same reason. A broken link does not count as a failure. */
  failure: z.object({ count: countSchema, reason: z.string().max(500) }).optional(),
});
export type CopyReport = z.infer<typeof copyReportSchema>;

/** A reason why the desired placement cannot be reached. `text` gives the figures and the remedy. */
const blockerSchema = z.object({
  /** `TooFewNodes`, `TooFewZones`, `NoRoom`, `NodeAway`, `ArchiveBehind`, `MoveFailed`, `Cancelled` or `Restored`. Later versions may add others. */
  reason: z.string(),
  text: z.string(),
  table: tableNameSchema.optional(),
  /** The nodes whose replicas cannot move because of this blocker. */
  nodes: z.array(nodeNameSchema),
});
export type Blocker = z.infer<typeof blockerSchema>;

export const moveSummarySchema = z.object({
  /** `running` counts replicas that are being moved or added. `pending` counts those that will move automatically later. */
  running: countSchema,
  pending: countSchema,
  /** The bytes that the running and pending moves still have to copy. */
  bytes: countSchema,
  /**
   * The combined progress of the current series of moves, in steps of 5 %.
   * A series ends when nothing moves, and the value is then 100.
   */
  percent: countSchema,
  /** When a copy last made progress, in ms since 1970. Absent if this manager has seen no progress. */
  progressedMs: countSchema.optional(),
  /** Nothing moves, and `pika rebalance` would move nothing. */
  isBalanced: z.boolean(),
  obstacles: z.array(blockerSchema),
});
export type MoveSummary = z.infer<typeof moveSummarySchema>;

const shownMoveSchema = z.object({
  table: tableNameSchema,
  slot: countSchema,
  from: nodeNameSchema,
  /** The node that gets the new replica, or null if the move only removes a replica. */
  to: nodeNameSchema.nullable(),
  bytes: countSchema,
  copiedBytes: countSchema,
  stage: z.enum(["planned", "copying", "handingOver", "removing"]),
});
export type ShownMove = z.infer<typeof shownMoveSchema>;

const holdingSchema = z.object({ replicas: countSchema, bytes: countSchema });

/** The reply to `GET /v1/moves`. It lists the running moves first, and then the moves that `pika rebalance` would start. */
export const movesReplySchema = z.object({
  ...changedReplySchema.shape,
  summary: moveSummarySchema,
  /** The number of all moves. `moves` has the first thousand. */
  count: countSchema,
  bytes: countSchema,
  moves: z.array(shownMoveSchema),
  nodes: z.array(z.object({ name: nodeNameSchema, before: holdingSchema, after: holdingSchema })),
});
export type MovesReply = z.infer<typeof movesReplySchema>;

/** `finishing` counts the moves that continue, because their hand-over had already happened. */
export const cancelReplySchema = z.object({
  ...changedReplySchema.shape,
  cancelled: countSchema,
  finishing: countSchema,
});
export type CancelReply = z.infer<typeof cancelReplySchema>;

export const moveSlotRequestSchema = z.object({ expectedEpoch: countSchema, from: nodeIdSchema, to: nodeIdSchema });
export type MoveSlotRequest = z.infer<typeof moveSlotRequestSchema>;
