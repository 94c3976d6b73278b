/**
 * The rule of grants, which nodes and managers share (docs/decisions/0031-leases-and-failover.md). Pure.
 * A node serves its slots while the manager or enough other nodes grant it. It is replaced only when the manager and so many
 * nodes have promised to grant it nothing that the rest are too few.
 */

import { z } from "zod";
import type { NodeId } from "./ids.ts";
import { countSchema, MAX_NODES, nodeIdSchema, startIdSchema } from "./schemas.ts";

export const GRANT_MS = 600;
/** Grants are asked for so often that two requests in a row may be lost. */
export const RENEW_MS = 150;
/** A granter stays bound longer than its grant lasts, because two clocks may differ by 1 %. */
export const BOUND_MS = GRANT_MS * 1.01 + 1;
export const DEFAULT_DETECTION_MS = 2000;

/**
 * From `epoch` on the node gets no grant. Once the bar is lifted, the node gets grants again if it has carried out the
 * topology of `epoch`, which tells it what it has lost.
 */
const barSchema = z.object({ epoch: countSchema, isLifted: z.boolean() });
export type Bar = z.infer<typeof barSchema>;

const grantersSchema = z.array(nodeIdSchema).max(MAX_NODES);

export const leaseRulesSchema = z.object({
  /** The nodes whose grants count. */
  granters: grantersSchema,
  /** The first epoch that has these granters. */
  sinceEpoch: countSchema,
  /** The granters before that, while a leader may still go by them. Empty: before that no leader needed a grant. */
  formerGranters: grantersSchema.optional(),
  /** By node id. */
  bars: z.record(startIdSchema, barSchema),
  /** A node that has not answered for so long is missed. */
  detectionMs: countSchema,
});
export type LeaseRules = z.infer<typeof leaseRulesSchema>;

/** How many of the other granters a leader needs without the manager: floor(N / 2) of N nodes. */
export function countNeededGrants(otherCount: number): number {
  return Math.ceil(otherCount / 2);
}

/** How many of the other granters must promise before a leader is replaced. With no others it is more than there are. */
export function countNeededPromises(otherCount: number): number {
  return otherCount - countNeededGrants(otherCount) + 1;
}

export function isBarred(rules: LeaseRules | undefined, node: NodeId): boolean {
  return rules?.bars[node]?.isLifted === false;
}

/** Whether the rules allow a lease for a node that has carried out the topology of `epoch`. */
export function mayHoldLease(rules: LeaseRules | undefined, node: NodeId, epoch: number): boolean {
  const bar = rules?.bars[node];
  return bar === undefined || (bar.isLifted && epoch >= bar.epoch);
}
