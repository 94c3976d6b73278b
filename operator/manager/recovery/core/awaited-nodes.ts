/**
 * Decides which nodes a new manager must hear before it trusts its metadata, which may have been restored from a snapshot
 * (docs/decisions/0006-metadata.md#doubt-after-an-election). Pure.
 *
 * Rules
 * 1. A slot that has one replica, or whose replicas' nodes have all reported, cannot have changed unnoticed.
 * 2. Any other slot needs more than half of the lease voters. A failover needs promises from at least half of the voters,
 *    so one of those that promised has then reported its later topology. A voter on a restored volume does not count.
 * 3. A node that has a later topology is awaited until that is merged, however many others have reported.
 * 4. A merged topology can end in the middle of a failover or hand-over. The nodes that may have taken over are then awaited too.
 */

import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { makeFinding } from "../../../diagnosis/finding.ts";
import { joinNames } from "../../../diagnosis/wording.ts";
import { type ClusterState, isRetired, memberIds } from "../../core/cluster-state.ts";
import { findSlots, leaderNodeOf } from "../../core/slot-changes.ts";
import { needsLease } from "../../failover/core/leases.ts";
import { isUnknownEpoch } from "./adopt-topology.ts";

export interface Hearing {
  /** Returns the epoch of the node's topology, or undefined if the node has not reported to this manager. */
  readonly knownEpochOf: (node: NodeId) => number | undefined;
  /** Whether the node has started on a restored volume, and so may have forgotten a failover. */
  readonly wasRestored: (node: NodeId) => boolean;
}

/** Returns the members whose reports could show that the metadata name the wrong leaders. Empty if the metadata can be trusted. */
export function listAwaited(state: ClusterState, hearing: Hearing): NodeId[] {
  const isHeard = (node: NodeId) => {
    const epoch = hearing.knownEpochOf(node);
    return epoch !== undefined && !isUnknownEpoch(state, epoch);
  };
  const members = memberIds(state);
  const unheard = members.filter((node) => !isHeard(node));
  const mayHaveChanged = (slot: SlotAssignment) =>
    needsLease(slot) && slot.replicas.length > 1 && !slot.replicas.every(({ node }) => isHeard(node));
  if (unheard.length === 0 || !state.assignments.values().some((slots) => slots.some(mayHaveChanged))) return [];
  // The voters stay the same during the doubt, so a node that has replaced its disk does not count for its former self.
  const voters = state.settings.leases?.granters ?? members;
  const witnesses = voters.filter((node) => isHeard(node) && !hearing.wasRestored(node));
  if (2 * witnesses.length <= voters.length || hasNodeAhead(state, hearing)) return unheard;
  if (!state.settings.isMergeInDoubt) return [];
  const successors = new Set(findSlots(state, needsLease).flatMap(({ slot }) => listSuccessors(state, slot)));
  return unheard.filter((node) => successors.has(node));
}

/** Whether some member has reported a topology that the metadata lack. */
export function hasNodeAhead(state: ClusterState, { knownEpochOf }: Hearing): boolean {
  return memberIds(state).some((node) => isUnknownEpoch(state, knownEpochOf(node) ?? 0));
}

/** The nodes that a running failover or hand-over could make the slot's leader. */
function listSuccessors(state: ClusterState, slot: SlotAssignment): NodeId[] {
  const leader = leaderNodeOf(slot);
  const isReplaced = leader === undefined || isRetired(state, leader) || isBarred(state.settings.leases, leader);
  return slot.replicas.flatMap(({ id, node }) =>
    node !== leader && (isReplaced || id === slot.successor) ? node : [],
  );
}

/** Builds the finding about a manager that waits for `awaited`. It names a command if some node is `running`. */
export function explainAwaited(
  state: ClusterState,
  { awaited, running }: Record<"awaited" | "running", readonly NodeId[]>,
): Finding {
  const namesOf = (nodes: readonly NodeId[]) => nodes.map((id) => state.nodes.get(id)?.node.name ?? id).toSorted();
  const [missing, [name]] = [namesOf(awaited), namesOf(running)];
  const back = `bring ${joinNames(missing)} back`;
  const force = `\`pika failover ${name} --to ${name} --accept-data-loss\``;
  return makeFinding("NoFailoverCandidate", {
    title: `Slots wait for ${joinNames(missing)}`,
    text: `the manager gives no lease and changes no leader, because without ${joinNames(missing)} it cannot rule out that its metadata were restored from before a failover`,
    remedy: name === undefined ? back : `${back}, or, if the unreachable nodes have stopped, run ${force}`,
    nodes: missing,
    tables: [...state.assignments].flatMap(([id, slots]) =>
      slots.some(needsLease) ? (state.tables.get(id)?.table.name ?? []) : [],
    ),
  });
}
