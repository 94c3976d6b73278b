/**
 * Finds slots whose data no member holds any more, and restarts them empty at a user's request. Pure.
 * The manager never does this automatically, because clients would mistake the missing keys for deleted keys.
 */

import { present } from "../../../../node/base/assert.ts";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { leapTerm, replaceMajorities } from "../../consensus/core/lost-majority.ts";
import { consensusOf, lacksMajority } from "../../consensus/core/majorities.ts";
import {
  type ClusterState,
  findTable,
  isRetired,
  type Observations,
  usableNodes,
  withEntry,
} from "../../core/cluster-state.ts";
import { locate } from "../../core/locations.ts";
import { type PlacementInput, placeTable, ReplicaIdSource } from "../../core/placement.ts";
import { chooseSuccessor, highestTerm, isKnownEmpty, loadsOf } from "../../core/plan.ts";
import { changeSlots, type PlacedSlot } from "../../core/slot-changes.ts";
import { wantsTogether } from "../../core/together.ts";
import { ledAfterLoss } from "../../in-sync/core/set-starts.ts";
import { epochFault, refuse, type StepResult } from "../../moves/core/node-steps.ts";

/**
 * Whether all of the slot's data is lost, because only retired nodes had it.
 * All replicas on other nodes must be known to be empty, and unable to lead.
 * So the result is false while one of those nodes is down, because its replica may have the data.
 */
export function isLost(state: ClusterState, slot: SlotAssignment, observed: Observations): boolean {
  const isMember = (node: NodeId) => !isRetired(state, node);
  if (slot.consensus !== undefined)
    return slot.replicas.every((one) => !isMember(one.node) || (one.isLearner && isKnownEmpty(one, observed)));
  const leader = slot.replicas[slot.leader];
  if (leader !== undefined && isMember(leader.node)) return false;
  const hasNoData = slot.replicas.every((replica) => !isMember(replica.node) || isKnownEmpty(replica, observed));
  return hasNoData && chooseSuccessor(slot, isMember, observed) < 0;
}

/**
 * Restarts a table's lost slots without their data, after a user has accepted the loss.
 * Each gets an empty leader in a new term. The next planning pass replaces its replicas on retired nodes.
 * In a consistent table, slots that have permanently lost their majority also get new voters.
 */
export function acceptLoss(
  state: ClusterState,
  name: string,
  { expectedEpoch, observed }: { readonly expectedEpoch: number; readonly observed: Observations },
): StepResult {
  const table = findTable(state, name)?.table;
  if (table === undefined) return refuse("NotFound", `there is no table ${name}`);
  const slots = state.assignments.get(table.id) ?? [];
  const isHopeless = (slot: SlotAssignment) => isLost(state, slot, observed) || isOutvoted(state, slot, observed);
  if (!slots.some(isHopeless)) return { ok: true, state };
  const moved = epochFault(state, expectedEpoch);
  if (moved) return moved;
  const nodes = usableNodes(state).filter(({ id }) => observed.isAlive(id));
  if (nodes.length === 0) return refuse("NotFound", "no node can take the slots: all are down or draining");
  const ids = new ReplicaIdSource(state.counters.nextReplicaId);
  const located = nodes.map((node) => locate(state, node));
  const placement = { nodes: located, replicas: table.replicas, loads: loadsOf(state), ids };
  if (consensusOf(state, table.id) !== undefined) {
    const restored = restoreVoters(state, table.id, { placement, observed });
    return { ok: true, state: { ...restored, counters: { ...state.counters, nextReplicaId: ids.next } } };
  }
  const restarted = slots.map((slot) => {
    if (!isLost(state, slot, observed)) return slot;
    const term = Math.max(slot.term, highestTerm(slot, observed)) + 1;
    const leader = slot.replicas.findIndex(({ node }) => !isRetired(state, node));
    return leader >= 0
      ? ledAfterLoss(slot, slot.replicas[leader]?.id, observed)
      : { ...present(placeTable(1, placement)[0], "a slot"), term };
  });
  const assignments = withEntry(state.assignments, table.id, restarted);
  return { ok: true, state: { ...state, assignments, counters: { ...state.counters, nextReplicaId: ids.next } } };
}

/** Whether the slot has lost its majority for good. No voter can come back, because each of its nodes is retired or already up. */
function isOutvoted(state: ClusterState, slot: SlotAssignment, observed: Observations): boolean {
  const isAccounted = ({ node }: Replica) => isRetired(state, node) || observed.isAlive(node);
  return lacksMajority(slot, observed) && slot.replicas.every(isAccounted);
}

/**
 * Gives the slots of a consistent table a majority again. A slot whose nodes are all retired is placed from scratch.
 * Other slots continue with their surviving replicas.
 */
function restoreVoters(
  state: ClusterState,
  table: TableId,
  { placement, observed }: { readonly placement: PlacementInput; readonly observed: Observations },
): ClusterState {
  const all = (state.assignments.get(table) ?? []).map((slot, index) => ({ table, index, slot }));
  const isGone = ({ slot }: PlacedSlot) => slot.replicas.every(({ node }) => isRetired(state, node));
  const gone = all.filter(isGone);
  const isTogether = wantsTogether(state, table);
  const fresh = gone.length === 0 ? [] : [...placeTable(gone.length, { ...placement, isTogether })];
  const term = leapTerm(gone, observed);
  const placed = changeSlots(state, gone, ({ slot: { consensus } }) => ({
    ...(consensus && { consensus }),
    ...present(fresh.pop(), "a slot"),
    term,
    acceptsLoss: true,
  }));
  const slots = all.filter((one) => !isGone(one) && isOutvoted(state, one.slot, observed));
  return replaceMajorities(placed, { slots }, observed);
}
