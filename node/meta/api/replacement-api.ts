/**
 * The constants and schema for `failover.replaceAfterSeconds`,
 * which makes the manager replace a node that stays down (docs/decisions/0064-replacing-nodes.md).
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

/**
 * How long a node may be down before it is replaced: from 10 seconds to 30 days.
 * The minimum gives a healthy node enough time to find a newly elected manager.
 */
export const replaceAfterSecondsSchema = z.int().min(10).max(2_592_000);
