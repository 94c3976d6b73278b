/**
 * Builds the overview of a table's slots for the API, with one array per attribute. Pure.
 * Its sources are the slot assignments and the statistics from the slots' leaders.
 */

import type { ShownReplica, SlotHolder, SlotsReply } from "../../../../node/meta/api/insight-api.ts";
import type { AnswerOf } from "../../../../node/meta/api/insight-relay.ts";
import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import type { Observations } from "../../core/cluster-state.ts";
import { isReplicaInSync } from "../../core/plan.ts";
import { isFullCopy } from "../../core/set-standing.ts";
import { isLed } from "../../core/status.ts";
import type { SlotLoads } from "../../moves/core/move-layout.ts";

export type SlotMap = Pick<
  SlotsReply,
  "nodes" | "layouts" | "layout" | "bytes" | "keys" | "opsPerSecond" | "lagEntries"
>;

export interface SlotMapView {
  readonly observed: Observations;
  /** The table's nodes, in the order in which they are shown. */
  readonly holders: readonly { readonly id: NodeId; readonly name: string; readonly isUp: boolean }[];
  readonly answers: ReadonlyMap<NodeId, AnswerOf<"slots">>;
  /** The slots' sizes and loads from heartbeats, used if a slot's leader has not answered. */
  readonly loads: SlotLoads | undefined;
}

const COUNTED_AS = { leader: "leads", follower: "follows", learner: "learns" } as const;

export function mapSlots(slots: readonly SlotAssignment[], view: SlotMapView): SlotMap {
  const map = measureSlots(slots, view);
  const places = new Map(view.holders.map(({ id }, index) => [id, index]));
  const nodes = view.holders.map(({ id, name, isUp }): SlotHolder => {
    const counts = { leads: 0, follows: 0, learns: 0, outOfSync: 0, bytes: 0, opsPerSecond: 0 };
    return { name, isUp, ...counts, keys: view.answers.has(id) ? 0 : null };
  });
  const layouts: ShownReplica[][] = [];
  const numbers = new Map<string, number>();
  const layout = slots.map((slot, index) => {
    const shown: ShownReplica[] = [];
    for (const [i, replica] of slot.replicas.entries()) {
      const node = places.get(replica.node) as number;
      const holder = nodes[node] as SlotHolder;
      const role = i === slot.leader ? "leader" : replica.isLearner ? "learner" : "follower";
      const state = holder.isUp ? stateOf(slot, replica, view.observed) : "down";
      holder[COUNTED_AS[role]]++;
      holder.bytes += map.bytes[index] as number;
      if (state !== "inSync") holder.outOfSync++;
      if (role === "leader") {
        holder.opsPerSecond += map.opsPerSecond[index] as number;
        if (holder.keys !== null) holder.keys += map.keys[index] ?? 0;
        shown.unshift({ node, role, state });
      } else shown.push({ node, role, state });
    }
    let name = "";
    for (const { node, role, state } of shown) name += `${node}${role}${state}`;
    if (!numbers.has(name)) numbers.set(name, layouts.push(shown) - 1);
    return numbers.get(name) as number;
  });
  return { ...map, nodes, layouts, layout };
}

/** Each slot's statistics, from its leader's answer, with the heartbeats as a fallback. */
export function measureSlots(
  slots: readonly SlotAssignment[],
  { answers, loads, observed }: Omit<SlotMapView, "holders">,
): Omit<SlotMap, "nodes" | "layouts" | "layout"> {
  const bytes = slots.map((_, index) => Math.round(loads?.bytes[index] ?? 0));
  const opsPerSecond = slots.map((_, index) => Math.round(loads?.opsPerSecond[index] ?? 0));
  const keys = slots.map((): number | null => null);
  const lagEntries = slots.map(() => 0);
  for (const [node, answer] of answers) {
    for (const [index, keyCount, sizeBytes, rate, lag] of answer.slots) {
      const slot = slots[index];
      if (slot?.replicas[slot.leader]?.node !== node) continue;
      keys[index] = keyCount;
      bytes[index] = sizeBytes;
      opsPerSecond[index] = rate;
      lagEntries[index] = lag;
    }
  }
  for (const [index, slot] of slots.entries())
    if (keys[index] === null) lagEntries[index] = estimateLag(slot, observed);
  return { bytes, keys, opsPerSecond, lagEntries };
}

/**
 * Estimates the slot's replication lag from heartbeats. In-sync followers are ignored: they only seem to lag, because heartbeats
 * are sent at different times.
 */
function estimateLag(slot: SlotAssignment, observed: Observations): number {
  const indexOf = (replica: Replica | undefined) => (replica && observed.positionOf(replica.id)?.index) ?? 0;
  const behind = slot.replicas.filter(
    (replica) => observed.positionOf(replica.id) && !isReplicaInSync(replica, observed),
  );
  return Math.max(0, ...behind.map((replica) => indexOf(slot.replicas[slot.leader]) - indexOf(replica)));
}

function stateOf(slot: SlotAssignment, replica: Replica, observed: Observations): ShownReplica["state"] {
  if (observed.positionOf(replica.id)?.state === REPLICA_COPYING) return "copying";
  const isInSync = replica === slot.replicas[slot.leader] ? isLed(slot, observed) : isFullCopy(slot, replica, observed);
  return isInSync ? "inSync" : "catchingUp";
}
