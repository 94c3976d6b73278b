/** Summarizes a node's replicas by table, and finds the slots that depend on that node. Pure. */

import { REPLICA_COPYING, REPLICA_IN_SYNC, type TableHolding } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { canSpare } from "../../consensus/core/majorities.ts";
import { type ClusterState, isRetired, type Observations } from "../../core/cluster-state.ts";
import { chooseSuccessor, isAhead, type SuccessorView } from "../../core/plan.ts";
import { usesSet } from "../../core/set-standing.ts";
import { findSlots, type PlacedSlot, slotsLedBy } from "../../core/slot-changes.ts";
import { commonNodes, wantsTogether } from "../../core/together.ts";

/** The node's replica counts for each table that it holds, highest count first. */
export function holdingsOf(state: ClusterState, node: NodeId): TableHolding[] {
  const holdings: TableHolding[] = [];
  for (const [id, slots] of state.assignments) {
    const holding = { table: state.tables.get(id)?.table.name ?? String(id), leads: 0, replicas: 0, only: 0 };
    for (const slot of slots) {
      if (!holds(slot, node)) continue;
      holding.replicas++;
      if (slot.replicas[slot.leader]?.node === node) holding.leads++;
      if (slot.replicas.every((replica) => replica.node === node || isRetired(state, replica.node))) holding.only++;
    }
    if (holding.replicas > 0) holdings.push(holding);
  }
  return holdings.toSorted((a, b) => b.replicas - a.replicas || (a.table < b.table ? -1 : 1));
}

/**
 * Returns the slots that could lose writes if this node's data were discarded. Consistent tables are left out.
 * A slot is safe if another live node has a replica that is in sync, or that has reached this node's last reported log position.
 * The second test is needed because no follower is in sync while its leader is down.
 * If the slot has an in-sync set, that other replica must instead be a member that is not suspect.
 */
export function findUnsafeSlots(state: ClusterState, node: NodeId, observed: Observations): PlacedSlot[] {
  const isSafe = (slot: SlotAssignment) => {
    const own = slot.replicas.find((replica) => replica.node === node);
    const lost = own && observed.positionOf(own.id);
    return slot.replicas.some((replica) => {
      const position = observed.positionOf(replica.id);
      if (replica.node === node || position === undefined || !observed.isAlive(replica.node)) return false;
      if (usesSet(slot))
        return replica.isSetMember === true && position.state !== REPLICA_COPYING && !observed.isSuspect?.(replica);
      if (position.state === REPLICA_IN_SYNC) return true;
      return position.state !== REPLICA_COPYING && lost !== undefined && !isAhead(lost, position);
    });
  };
  return findSlots(state, (slot) => slot.consensus === undefined && holds(slot, node) && !isSafe(slot));
}

/** Counts, for each consistent table, the slots that would have no majority of in-sync voters without this node. */
export function slotsNeedingVote(state: ClusterState, node: NodeId, observed: Observations): SlotsOfTable[] {
  const needing = findSlots(state, (slot) => slot.consensus !== undefined && !canSpare(slot, node, observed));
  return countByTable(state, needing);
}

/**
 * Counts, by table, the slots that would be left without a leader if the node were retired.
 * The node leads these slots, and no successor can be chosen, for example because another replica's node is down.
 * In a `Together` table with in-sync sets, one node must be able to lead them all, as `onOneNode` in core/plan.ts demands.
 */
export function slotsWithoutSuccessor(state: ClusterState, node: NodeId, observed: SuccessorView): SlotsOfTable[] {
  const isMember = (other: NodeId) => other !== node && state.nodes.has(other) && !isRetired(state, other);
  const followersOf = ({ slot }: PlacedSlot) => slot.replicas.filter((one) => isMember(one.node) && !one.isLearner);
  const led = slotsLedBy(state, node).filter(({ slot }) => slot.consensus === undefined);
  const stuck = [...Map.groupBy(led, ({ table }) => table)].flatMap(([table, slots]) => {
    const isBound = wantsTogether(state, table) && slots.some(({ slot }) => usesSet(slot));
    const shared = isBound ? commonNodes(slots, followersOf) : [];
    const canLeadAll = (heir: NodeId) =>
      slots.every(({ slot }) => chooseSuccessor(slot, (one) => one === heir, observed) >= 0);
    if (shared.length > 0 && !shared.some(canLeadAll)) return slots;
    return slots.filter(({ slot }) => chooseSuccessor(slot, isMember, observed) < 0);
  });
  return countByTable(state, stuck);
}

interface SlotsOfTable {
  readonly table: string;
  readonly slots: number;
}

export function countByTable(state: ClusterState, slots: readonly PlacedSlot[]): SlotsOfTable[] {
  return [...Map.groupBy(slots, ({ table }) => table)].map(([id, { length }]) => ({
    table: state.tables.get(id)?.table.name ?? String(id),
    slots: length,
  }));
}

function holds(slot: SlotAssignment, node: NodeId): boolean {
  return slot.replicas.some((replica) => replica.node === node);
}
