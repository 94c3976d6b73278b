/**
 * The rule of grants, which nodes and managers share (docs/decisions/0031-leases-and-failover.md). Pure.
 * A node serves its slots while the manager or enough other nodes grant it. It is replaced only when the manager and so many
 * nodes have promised to grant it nothing that the rest are too few.
 */

import type { NodeId } from "./ids.ts";

export const GRANT_MS = 600;
/** Grants are asked for so often that two requests in a row may be lost. */
export const RENEW_MS = 150;
/** A granter stays bound longer than its grant lasts, because two clocks may differ by 1 %. */
export const BOUND_MS = GRANT_MS * 1.01 + 1;
export const DEFAULT_DETECTION_MS = 2000;

/**
 * From `epoch` on the node gets no grant. Once the bar is lifted, the node gets grants again if it has carried out the
 * topology of `epoch`, which shows what it has lost.
 */
export interface Bar {
  readonly epoch: number;
  readonly isLifted: boolean;
}

export interface LeaseRules {
  /** The nodes whose grants count. */
  readonly granters: NodeId[];
  /** The first epoch that has these granters. */
  readonly sinceEpoch: number;
  /** The granters before that, while a leader may still go by them. Empty: before that no leader needed a grant. */
  readonly formerGranters?: NodeId[] | undefined;
  /** By node id. */
  readonly bars: Record<string, Bar>;
  /** A node that has not answered for so long is missed. */
  readonly detectionMs: number;
}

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
