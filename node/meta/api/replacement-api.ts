/** What the manager's HTTP API says about `failover.replaceAfterSeconds` (docs/decisions/0064-replacing-nodes.md). */

import { z } from "zod";

/** The feature level from which managers store `failover.replaceAfterSeconds`. */
export const REPLACEMENT_LEVEL = 4;
export const REPLACEMENT_FIELD = "failover.replaceAfterSeconds";
/** `drainedBy` of a node that the manager drains because it stays down. */
export const REPLACEMENT_OWNER = REPLACEMENT_FIELD;

/** The lower bound is above the time that a running node needs to find a newly elected manager. The upper one is 30 days. */
export const replaceAfterSecondsSchema = z.int().min(10).max(2_592_000);
