/**
 * The lease rules that nodes and managers share (docs/decisions/0021-who-leads.md#leases-and-failover).
 * The code calls a lease vote a grant. Pure.
 * A node may serve its slots while it has a lease vote from the manager, or lease votes from enough other nodes.
 * Before a failover replaces the node, the manager and some nodes must promise to stop voting for it.
 * So many must promise that the remaining nodes are too few to give it a lease.
 */

import type { NodeId } from "./ids.ts";

export const GRANT_MS = 600;
/** The interval between requests for lease votes. A lease survives the loss of two consecutive requests. */
export const RENEW_MS = 150;
/** How long a lease vote binds the voter. The receiver relies on the vote for only GRANT_MS, which allows for 1 % of clock drift. */
export const BOUND_MS = GRANT_MS * 1.01 + 1;
export const DEFAULT_DETECTION_MS = 2000;
/** A follower may replace its leader only if it lagged by at most this time when the leader last answered a heartbeat. */
export const FOLLOWER_LAG_MS = 1500;
/** How long a call waits for a leader on a node without managers. This is long enough for the leader's process to restart. */
const RESTART_WAIT_MS = 5_000;
/**
 * The time allowed for a failover after the failure is detected.
 * It covers the case that the managers must first elect their own leader.
 */
const FAILOVER_WAIT_MS = 7_000;

/**
 * The revocation of a node's lease: from `epoch` on, the node gets no lease votes.
 * `isLifted` ends the revocation. Even then, the node gets votes only after it has applied the topology of `epoch`, from which it
 * learns which slots it has lost.
 */
export interface Bar {
  readonly epoch: number;
  readonly isLifted: boolean;
}

export interface LeaseRules {
  /** The nodes whose lease votes count. */
  readonly granters: NodeId[];
  /** The epoch in which `granters` last changed. */
  readonly sinceEpoch: number;
  /**
   * The previous value of `granters`. It is kept while a leader with an older topology may still count those nodes' lease votes.
   * An empty list means that leaders previously needed no lease votes.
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
 * Returns how many of the other nodes must promise to stop giving a leader lease votes,
 * before a failover may replace that leader.
 * If `otherCount` is 0, the result is 1, so the condition can never be met.
 */
export function countNeededPromises(otherCount: number): number {
  return otherCount - countNeededGrants(otherCount) + 1;
}

/** Returns how long a call waits for the managers to replace a failed leader, or to drop a failed follower. */
export function failoverWaitMsOf(rules: LeaseRules | undefined): number {
  return rules === undefined ? RESTART_WAIT_MS : rules.detectionMs + FAILOVER_WAIT_MS;
}

export function isBarred(rules: LeaseRules | undefined, node: NodeId): boolean {
  return rules?.bars[node]?.isLifted === false;
}

/** Whether the rules allow a lease for a node that has applied the topology of `epoch`. */
export function mayHoldLease(rules: LeaseRules | undefined, node: NodeId, epoch: number): boolean {
  const bar = rules?.bars[node];
  return bar === undefined || (bar.isLifted && epoch >= bar.epoch);
}
