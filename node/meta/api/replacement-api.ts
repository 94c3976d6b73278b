/**
 * The constants and schema for `failover.replaceAfterSeconds`,
 * which makes the manager replace a node that stays down (docs/decisions/0063-capacity-and-replacement.md#replacing-nodes).
 */

import { z } from "zod";

export const REPLACEMENT_FIELD = "failover.replaceAfterSeconds";
/** The value of a node's `drainedBy` when the manager itself drains the node, because the node has been down for too long. */
export const REPLACEMENT_OWNER = REPLACEMENT_FIELD;
/**
 * `drainedBy` of a node that the operator drains to replace its volume.
 * It differs from the owner of a scale-in's drains, so that the planning of scale-ins does not cancel it.
 */
export const VOLUME_DRAIN_OWNER = "operator-volumes";

export const DEFAULT_REPLACE_AFTER_SECONDS = 1800;
/** The minimum gives a healthy node enough time to find a newly elected manager. */
export const MIN_REPLACE_AFTER_SECONDS = 10;
/** 30 days. */
export const MAX_REPLACE_AFTER_SECONDS = 2_592_000;

export const replacementSettingsSchema = z.object({
  /** How long a node may stay down before it is replaced. */
  replaceAfterSeconds: z.int().min(MIN_REPLACE_AFTER_SECONDS).max(MAX_REPLACE_AFTER_SECONDS).optional(),
  /** No node is replaced automatically. A manifest says this with `replaceAfterSeconds: 0`. */
  isReplacementOff: z.literal(true).optional(),
});
export type ReplacementSettings = z.infer<typeof replacementSettingsSchema>;

/** Returns how long a node of the cluster may be down before it is replaced. Undefined if automatic replacement is off. */
export function resolveReplaceAfterSeconds({
  replaceAfterSeconds,
  isReplacementOff,
}: ReplacementSettings): number | undefined {
  return isReplacementOff ? undefined : (replaceAfterSeconds ?? DEFAULT_REPLACE_AFTER_SECONDS);
}
