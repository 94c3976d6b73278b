/**
 * Chooses the nodes that may restart at the same time as a given first node (docs/decisions/0063-capacity-and-replacement.md#restart-batches). Pure.
 *
 * Invariants of a batch with more than one node
 * 1. No node in the batch shares a slot with another node in the batch, or with a node that is down.
 *    Every replica counts, including learners and the source and target of a move.
 * 2. No restart in the batch interrupts a slot.
 * 3. A majority of the members, and of the lease voters, stays up. If one more node fails, a failover is still possible.
 *
 * A node whose leaders are evicted counts as down, since it may stop at any moment.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import { countNeededPromises } from "../../../../node/meta/lease-rules.ts";
import { FIT } from "../../../../node/meta/reports/fitness.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { isIntact } from "../../consensus/core/majorities.ts";
import { type ClusterState, memberIds, type Observations, unfitnessOf } from "../../core/cluster-state.ts";
import { locate } from "../../core/locations.ts";
import { isFullCopy } from "../../core/set-standing.ts";
import { isLed, judgeRestart } from "../../core/status.ts";
import { wantsTogether } from "../../core/together.ts";
import { findSlowSuccessors } from "./slow-successors.ts";

export interface BatchRequest {
  readonly first: NodeId;
  /** The nodes that could join the batch, in order of preference. */
  readonly candidates: readonly NodeId[];
  readonly maxUnavailable: number;
}

export interface BatchView extends Observations {
  /** Whether the node is alive and ready, holds its lease, and is reached by its peers. */
  isServing(node: NodeId): boolean;
}

/** The reason why a node cannot join the current restart batch. */
export type BatchLimit =
  "FirstNode" | "NotInSync" | "Backlog" | "SharedSlot" | "MaxUnavailable" | "Majority" | "Interruption";

export interface RestartBatch {
  /** The nodes that may restart at the same time as `BatchRequest.first`, which is not listed itself. */
  readonly nodes: readonly NodeId[];
  /** The number of members that keep serving while the batch restarts. */
  readonly stayingCount: number;
  readonly waiting: ReadonlyMap<NodeId, BatchLimit>;
}

export function chooseBatch(state: ClusterState, request: BatchRequest, view: BatchView): RestartBatch {
  const { first, maxUnavailable } = request;
  const members = memberIds(state);
  const up = new Set(members.filter((id) => id !== first && view.isServing(id) && !state.nodes.get(id)?.isRelieved));
  const neighbours = findNeighbours(state);
  const weak = findWeakNodes(state, view);
  const { granters = members, formerGranters = [] } = state.settings.leases ?? {};
  const electorates = [members, granters, formerGranters].filter((voters) => voters.length > 0);
  const areNeighboursUp = (node: NodeId) => [...(neighbours.get(node) ?? [])].every((id) => id === node || up.has(id));
  const mayFirstGo = areNeighboursUp(first) && judgeRestart(state, first, view).isSafe;

  const findLimit = (node: NodeId): BatchLimit | undefined => {
    if (!mayFirstGo) return "FirstNode";
    if (!areNeighboursUp(node)) return "SharedSlot";
    if (!view.isServing(node) || weak.has(node)) return "NotInSync";
    if (findSlowSuccessors(state, node, view) !== undefined) return "Backlog";
    const stays = (id: NodeId) => id !== node && up.has(id);
    if (members.length - members.filter(stays).length > maxUnavailable) return "MaxUnavailable";
    if (electorates.some((voters) => voters.filter(stays).length < countNeededToStay(voters.length))) return "Majority";
    return judgeRestart(state, node, view).isSafe ? undefined : "Interruption";
  };

  const nodes: NodeId[] = [];
  const waiting = new Map<NodeId, BatchLimit>();
  for (const node of orderCandidates(state, request)) {
    const limit = findLimit(node);
    if (limit !== undefined) {
      waiting.set(node, limit);
      continue;
    }
    up.delete(node);
    nodes.push(node);
  }
  return { nodes, stayingCount: up.size, waiting };
}

/**
 * Returns how many lease voters must stay up while a batch of nodes restarts. The result is always a majority.
 * It allows for one of them to fail meanwhile: the rest are still enough to revoke that node's lease.
 */
function countNeededToStay(voterCount: number): number {
  return 1 + countNeededPromises(voterCount - 1);
}

/**
 * Sorts the nodes that could restart together with `first`, best candidate first:
 * 1. Nodes whose leaders are already evicted, so that a repeated request gets the same batch.
 * 2. Nodes on the machine or in the zone of `first`. They rarely share slots with each other, so many can restart together.
 * 3. All other nodes. They come last because each may share slots with all nodes of group 2, and would keep those out.
 */
function orderCandidates(state: ClusterState, { first, candidates }: BatchRequest): NodeId[] {
  const placeOf = (id: NodeId) => {
    const record = state.nodes.get(id);
    return record && { zone: locate(state, record.node).zone, machine: record.machine };
  };
  const home = placeOf(first);
  const rankOf = (id: NodeId): number => {
    if (state.nodes.get(id)?.isRelieved) return 0;
    const place = placeOf(id);
    if (place?.zone !== home?.zone) return 3;
    return place?.machine === home?.machine ? 1 : 2;
  };
  const members = new Set(memberIds(state));
  const known = [...new Set(candidates)].filter((id) => id !== first && members.has(id));
  return known.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/**
 * For each node, the nodes that it shares a slot with, including itself.
 * A `Together` table counts as one slot, because it changes leaders as a whole.
 */
function findNeighbours(state: ClusterState): ReadonlyMap<NodeId, ReadonlySet<NodeId>> {
  const neighbours = new Map<NodeId, Set<NodeId>>();
  for (const [table, slots] of state.assignments) {
    const holders = slots.map(({ replicas }) => replicas.map(({ node }) => node));
    for (const group of wantsTogether(state, table) ? [[...new Set(holders.flat())]] : holders) {
      for (const node of group) {
        const known = neighbours.get(node) ?? new Set();
        for (const other of group) known.add(other);
        neighbours.set(node, known);
      }
    }
  }
  return neighbours;
}

/**
 * Returns the nodes that hold a degraded slot.
 * A slot is degraded if it has no leader, or if one of its replicas could not take over.
 * Learners are ignored, because they may still be copying.
 */
function findWeakNodes(state: ClusterState, observed: Observations): ReadonlySet<NodeId> {
  const isSound = (slot: SlotAssignment, replica: Replica) =>
    replica.isLearner === true ||
    (isFullCopy(slot, replica, observed) && isIntact(replica, observed) && unfitnessOf(replica.node, observed) === FIT);
  const weak = new Set<NodeId>();
  for (const slots of state.assignments.values()) {
    for (const slot of slots) {
      if (!isLed(slot, observed) || !slot.replicas.every((replica) => isSound(slot, replica)))
        for (const { node } of slot.replicas) weak.add(node);
    }
  }
  return weak;
}
