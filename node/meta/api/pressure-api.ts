/** The part of the manager's status about nodes under load: which nodes stay busy, and where adding nodes would not help. */

import { z } from "zod";
import { countSchema, nodeNameSchema, tableNameSchema } from "../schemas.ts";

/** A command thread counts as busy once its utilization has exceeded BUSY_PERCENT in each of the last BUSY_MINUTES minutes. */
export const BUSY_PERCENT = 70;
export const BUSY_MINUTES = 15;

/**
 * Why adding nodes would not reduce a node's load:
 * - `Together`: most of the load is from `Together` tables, each of which is led by a single node.
 * - `OneSlot`: most of the load is from a single slot.
 * - `Placement`: most of the load is from tables that `placement.nodes` pins to certain nodes.
 * - `Everywhere`: most of the load is from tables that want more replicas than they have nodes.
 *   A new node would only get another copy.
 * - `FewBusy`: the load is uneven. At least half of the nodes that lead slots of this node's main table are not busy.
 */
export type ReliefBlockerKind = "Together" | "OneSlot" | "Placement" | "Everywhere" | "FewBusy";

const reliefBlockerSchema = z.object({
  /** A ReliefBlockerKind. Later versions may add others. */
  kind: z.string().max(32),
  table: tableNameSchema,
  /** The slot that causes most of the load. Present if `kind` is `OneSlot`. */
  slot: countSchema.optional(),
});
export type ReliefBlocker = z.infer<typeof reliefBlockerSchema>;

export const nodePressureSchema = z.object({
  node: nodeNameSchema,
  /** The command thread's utilization in the last minute. Present only if the thread counts as busy. */
  busyPercent: countSchema.optional(),
  /** Why adding nodes would not reduce the thread's load. Present only with `busyPercent`. */
  threadBlocker: reliefBlockerSchema.optional(),
  /** Why adding nodes would not reduce the node's disk usage. It is reported regardless of how full the disk is. */
  diskBlocker: reliefBlockerSchema.optional(),
});
export type NodePressure = z.infer<typeof nodePressureSchema>;
