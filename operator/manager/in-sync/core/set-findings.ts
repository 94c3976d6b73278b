/**
 * Builds the findings for slots that wait because no set member with every acknowledged write is left. Pure.
 * That includes the slots of any table whose leader waits for other replicas after the restore of a volume.
 * A slot whose leader is merely down has the finding of its blocked failover instead (failover/core/failover.ts).
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { hasSetMembers } from "../../../../node/meta/topology/in-sync-set.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { makeFinding } from "../../../diagnosis/finding.ts";
import { joinNames } from "../../../diagnosis/wording.ts";
import { type ClusterState, isRetired } from "../../core/cluster-state.ts";
import { findSlots, leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { isLed } from "../../core/status.ts";
import { commonNodes, groupSlots } from "../../core/together.ts";
import { type CompletenessView, findCompleteInSet } from "../../failover/core/complete-followers.ts";
import { formerLeaderOf } from "../../failover/core/failover.ts";
import { isLost } from "../../failover/core/lost-slots.ts";
import { listRestoreWaits } from "./leader-waits.ts";
import { isCompleteMember } from "./promotion.ts";

export function explainWaitingSets(state: ClusterState, view: CompletenessView): Finding[] {
  const isAfterRestore = (slot: SlotAssignment) => listRestoreWaits(slot, view).length > 0;
  const unled = findSlots(
    state,
    (slot) => slot.consensus === undefined && (hasSetMembers(slot) || isAfterRestore(slot)) && !isLed(slot, view),
  );
  const suspect = unled.filter(({ slot }) => isAfterRestore(slot) || awaitsMember(state, slot, view));
  const leaderless = unled.filter(({ slot }) => slot.leader < 0 && !isLost(state, slot, view));
  const stuck = groupSlots(state, leaderless)
    .filter((group) => commonNodes(group, ({ slot }) => findCompleteInSet(state, slot, view)).length === 0)
    .flat();
  return [...Map.groupBy([...suspect, ...stuck], ({ slot }) => formerLeaderOf(state, slot))].flatMap(([node, slots]) =>
    node === undefined ? [] : explain(state, { node, slots }, view),
  );
}

/** Whether the slot's leader is running but suspect, and cannot hear enough members (node/replication/core/candidacy.ts). */
function awaitsMember(state: ClusterState, slot: SlotAssignment, view: CompletenessView): boolean {
  const leader = leaderNodeOf(slot);
  if (leader === undefined || isRetired(state, leader) || !view.isAlive(leader)) return false;
  const members = slot.replicas.filter(({ isSetMember }) => isSetMember);
  return !members.some((one) => isCompleteMember(one, view)) && members.some(({ node }) => !view.isAlive(node));
}

/** @param waiting.node the slots' leader, which is running or retired. */
function explain(
  state: ClusterState,
  { node, slots }: { readonly node: NodeId; readonly slots: readonly PlacedSlot[] },
  view: CompletenessView,
): Finding {
  const nameOf = (one: NodeId) => state.nodes.get(one)?.node.name ?? one;
  const members = slots.flatMap(({ slot }) => slot.replicas.filter(({ isSetMember }) => isSetMember));
  const unheard = slots.flatMap(({ slot }) => listRestoreWaits(slot, view));
  const gone = members.map((one) => one.node).filter((one) => isRetired(state, one) || !view.isAlive(one));
  const missing = [...new Set([...gone, ...unheard])];
  const down = missing.filter((one) => !isRetired(state, one)).map(nameOf);
  const holders = missing.map((one) => `${nameOf(one)}${isRetired(state, one) ? " (retired)" : ""}`);
  const name = nameOf(node);
  const force = `run \`pika failover ${isRetired(state, node) ? node : `${name} --to ${name}`} --accept-data-loss\``;
  const isRunning = missing.every((one) => isRetired(state, one) || view.isAlive(one));
  const first = isRunning
    ? `check the disk space and log of ${name}, which cannot fetch from ${joinNames(down)}`
    : `bring ${joinNames(down)} back`;
  return makeFinding("NoFailoverCandidate", {
    title: down.length > 0 ? `Slots of ${name} wait for ${joinNames(down)}` : `Slots of ${name} may have lost writes`,
    text: `${countOf(slots.length, "slot")} of ${name} cannot be served, because ${unheard.length > 0 ? "a volume was restored, and " : ""}the last writes may exist only on ${holders.join(", ")}`,
    remedy: down.length > 0 ? `${first}, or ${force}` : `to go on without those writes, ${force}`,
    nodes: [...new Set([name, ...down])],
    tables: [...new Set(slots.flatMap(({ table }) => state.tables.get(table)?.table.name ?? []))],
    slots: slots.length,
  });
}
