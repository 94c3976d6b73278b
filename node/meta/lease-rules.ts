/**
 * The lease rules that nodes and managers share (docs/decisions/0031-leases-and-failover.md). A grant is a lease vote. Pure.
 * A node serves its slots while it holds a grant from the manager, or grants from enough other nodes.
 * It is replaced only after the manager and enough nodes have promised to stop granting.
 * The remaining nodes must be too few to make a lease.
 */

import type { NodeId } from "./ids.ts";

export const GRANT_MS = 600;
/** The interval between requests for lease votes. A lease survives the loss of two consecutive requests. */
export const RENEW_MS = 150;
/** How long a lease voter honours its vote. This is longer than GRANT_MS, because two clocks may drift apart by 1 %. */
export const BOUND_MS = GRANT_MS * 1.01 + 1;
export const DEFAULT_DETECTION_MS = 2000;

/**
 * The revocation of a node's lease: from `epoch` on, the node gets no lease votes.
 * Once `isLifted` is set, it gets votes again, provided that it has applied the topology of `epoch`.
 * That topology shows the node which slots it has lost.
 */
export interface Bar {
  readonly epoch: number;
  readonly isLifted: boolean;
}

export interface LeaseRules {
  /** The nodes whose lease votes count. */
  readonly granters: NodeId[];
  /** The first epoch that has these granters. */
  readonly sinceEpoch: number;
  /**
   * The previous list of granters, kept while a leader may still use it.
   * An empty list means that leaders needed no lease votes before.
   */
  readonly formerGranters?: NodeId[] | undefined;
  /** The lease revocations, by node id. */
  readonly bars: Record<string, Bar>;
  /** The failure detection time: a node that is silent for this long is reported as `isMissed`. */
  readonly detectionMs: number;
}

/**
 * Returns how many lease votes from other nodes a leader needs if it lacks the manager's.
 * With N nodes in all, that is floor(N / 2).
 */
export function countNeededGrants(otherCount: number): number {
  return Math.ceil(otherCount / 2);
}

/**
 * Returns how many other lease voters must promise to withhold their votes before a leader can be replaced.
 * With no other voters it returns 1, which can never be reached.
 */
export function countNeededPromises(otherCount: number): number {
  return otherCount - countNeededGrants(otherCount) + 1;
}

export function isBarred(rules: LeaseRules | undefined, node: NodeId): boolean {
  return rules?.bars[node]?.isLifted === false;
}

/** Whether the rules allow a lease for a node that has applied the topology of `epoch`. */
export function mayHoldLease(rules: LeaseRules | undefined, node: NodeId, epoch: number): boolean {
  const bar = rules?.bars[node];
  return bar === undefined || (bar.isLifted && epoch >= bar.epoch);
}
