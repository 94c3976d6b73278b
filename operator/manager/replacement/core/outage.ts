/** Finds the members that are not serving, and whether the outage is limited to one node or one machine. Pure. */

import type { NodeId } from "../../../../node/meta/ids.ts";
import type { ClusterState, NodeRecord } from "../../core/cluster-state.ts";
import type { FailoverView } from "../../failover/core/failover.ts";
import { isUnresponsive } from "../../failover/core/witnesses.ts";

export interface Outage {
  /** The members that are not serving. They need not be down: some may be starting, or be cut off from the manager only. */
  readonly missing: readonly NodeRecord[];
  /** The nodes in `missing` that are really down, rather than starting or cut off from the manager only. */
  readonly down: ReadonlySet<NodeId>;
  /**
   * The members in `missing` that the cluster still relies on. A fully drained node is left out, because its absence would
   * otherwise block all later replacements.
   */
  readonly needed: readonly NodeRecord[];
  /**
   * Whether the outage affects more than one machine, counting only the nodes in `needed`.
   * That suggests a zone outage, a network outage, or that the whole cluster is starting.
   */
  readonly isWide: boolean;
}

export function findOutage(state: ClusterState, view: FailoverView): Outage {
  const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired");
  const missing = members.filter(({ node }) => !isServing(node.id, view));
  const holders = missing.some(({ node }) => node.state === "draining") ? listHolders(state) : undefined;
  const needed = missing.filter(({ node }) => node.state === "active" || holders?.has(node.id));
  const reached = missing.length === 0 ? undefined : listReached(members, view);
  const isDown = (node: NodeId) => (view.isAlive(node) ? isReady(node, view) : !reached?.has(node));
  return {
    missing,
    down: new Set(missing.map(({ node }) => node.id).filter(isDown)),
    needed,
    isWide: new Set(needed.map(({ node, machine }) => machine ?? node.id)).size > 1,
  };
}

export function isServing(node: NodeId, view: FailoverView): boolean {
  return view.isAlive(node) && !view.isAbsent(node) && isReady(node, view);
}

function isReady(node: NodeId, view: FailoverView): boolean {
  return Number.isFinite(view.reportOf(node)?.readySinceMs);
}

/** Returns the nodes that at least one live peer gets answers from, except those that most peers report as unreachable. */
function listReached(members: readonly NodeRecord[], view: FailoverView): Set<NodeId> {
  const reports = members.flatMap(({ node }) => (view.isAlive(node.id) && view.reportOf(node.id)?.peers) || []);
  return new Set(reports.filter((peer) => !isUnresponsive(peer) && !view.isAbsent(peer.node)).map(({ node }) => node));
}

function listHolders({ assignments }: ClusterState): Set<NodeId> {
  const holders = new Set<NodeId>();
  for (const slots of assignments.values())
    for (const { replicas } of slots) for (const { node } of replicas) holders.add(node);
  return holders;
}
