/** The part of the manager's status about nodes under load: which nodes stay busy, and where adding nodes would not help. */

import { z } from "zod";
import { countSchema, nodeNameSchema, tableNameSchema } from "../schemas.ts";

/** A command thread counts as busy once its utilization has exceeded BUSY_PERCENT in each of the last BUSY_MINUTES minutes. */
export const BUSY_PERCENT = 70;
export const BUSY_MINUTES = 15;

/**
 * Why more nodes would not relieve a node:
 * - `Together`: most of its load is from tables whose slots lead together.
 * - `OneSlot`: most of it is from one slot.
 * - `Placement`: most of it is from tables that name their nodes.
 * - `Everywhere`: most of it is from tables of which one more node would hold every slot too.
 * - `FewBusy`: at least half of the leaders of its main table are not busy.
 */
export type ReliefBlockerKind = "Together" | "OneSlot" | "Placement" | "Everywhere" | "FewBusy";

const reliefBlockerSchema = z.object({
  /** A ReliefBlockerKind. Later versions may add others. */
  kind: z.string().max(32),
  table: tableNameSchema,
  /** Present if `kind` is `OneSlot`. */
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
