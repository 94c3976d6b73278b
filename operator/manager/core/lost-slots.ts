/**
 * Slots whose data no member has any more, and the step by which a person lets them start again empty. Pure.
 * The manager never takes that step by itself, because clients would take the missing keys for deleted ones.
 */

import { present } from "../../../node/base/assert.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology.ts";
import { type ClusterState, findTable, isRetired, type Observations, usableNodes, withEntry } from "./cluster-state.ts";
import { locate } from "./locations.ts";
import { epochFault, refuse, type StepResult } from "./node-steps.ts";
import { placeTable, ReplicaIdSource } from "./placement.ts";
import { chooseSuccessor, highestTerm, isKnownEmpty, loadsOf } from "./plan.ts";
import { ledBy } from "./slot-changes.ts";

/**
 * Whether the slot's data were on retired nodes alone: it has no other replica, or only empty ones that may not lead.
 * A slot is never lost while a member that holds a replica of it is away, since that replica may have the data.
 */
export function isLost(state: ClusterState, slot: SlotAssignment, observed: Observations): boolean {
  const isMember = (node: NodeId) => !isRetired(state, node);
  const leader = slot.replicas[slot.leader];
  if (leader !== undefined && isMember(leader.node)) return false;
  const hasNoData = slot.replicas.every((replica) => !isMember(replica.node) || isKnownEmpty(replica, observed));
  return hasNoData && chooseSuccessor(slot, isMember, observed) < 0;
}

/** Gives each lost slot of a table an empty leader in a new term. The next plan replaces its retired replicas. */
export function acceptLoss(
  state: ClusterState,
  name: string,
  { expectedEpoch, observed }: { readonly expectedEpoch: number; readonly observed: Observations },
): StepResult {
  const table = findTable(state, name)?.table;
  if (table === undefined) return refuse("NotFound", `there is no table ${name}`);
  const slots = state.assignments.get(table.id) ?? [];
  if (!slots.some((slot) => isLost(state, slot, observed))) return { ok: true, state };
  const moved = epochFault(state, expectedEpoch);
  if (moved) return moved;
  const nodes = usableNodes(state).filter(({ id }) => observed.isAlive(id));
  if (nodes.length === 0) return refuse("NotFound", "no node can take the slots: all are down or draining");
  const ids = new ReplicaIdSource(state.counters.nextReplicaId);
  const located = nodes.map((node) => locate(state, node));
  const placement = { nodes: located, replicas: table.replicas, loads: loadsOf(state), ids };
  const restarted = slots.map((slot) => {
    if (!isLost(state, slot, observed)) return slot;
    const term = Math.max(slot.term, highestTerm(slot, observed)) + 1;
    const leader = slot.replicas.findIndex(({ node }) => !isRetired(state, node));
    return leader >= 0
      ? ledBy(slot, slot.replicas[leader]?.id, observed)
      : { ...present(placeTable(1, placement)[0], "a slot"), term };
  });
  const assignments = withEntry(state.assignments, table.id, restarted);
  return { ok: true, state: { ...state, assignments, counters: { ...state.counters, nextReplicaId: ids.next } } };
}
