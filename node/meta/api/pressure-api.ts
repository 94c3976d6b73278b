/** What the manager's status says about nodes under load: whose thread stays busy, and whom more nodes would not relieve. */

import { z } from "zod";
import { countSchema, nodeNameSchema, tableNameSchema } from "../schemas.ts";

/** A thread counts as busy once it has worked more than this share of every minute, for this long. */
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
  /** With `OneSlot`. */
  slot: countSchema.optional(),
});
export type ReliefBlocker = z.infer<typeof reliefBlockerSchema>;

export const nodePressureSchema = z.object({
  node: nodeNameSchema,
  /** Present if its thread counts as busy: the share of the last minute. */
  busyPercent: countSchema.optional(),
  /** Only with `busyPercent`. */
  threadBlocker: reliefBlockerSchema.optional(),
  /** However full its disk is. */
  diskBlocker: reliefBlockerSchema.optional(),
});
export type NodePressure = z.infer<typeof nodePressureSchema>;
