/** Builds the SlotMap of a table, which the page's slot map draws. Pure. */

import type { ShownReplica, SlotsReply } from "../../../node/meta/api/insight-api.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import type { NodeView, SlotMap, SlotState } from "../../api/views.ts";
import { compareNames } from "./wording.ts";

/** Returns null until the table's slots are placed on nodes. */
export function mapSlots(reply: SlotsReply, table: TableReply): SlotMap | null {
  if (reply.layout.length === 0) return null;
  const layouts = reply.layouts.map((replicas) => readLayout(replicas, table));
  const slots = reply.layout.map((index) => layouts[index] ?? readLayout([], table));
  const moving = new Set(reply.moves.map(({ slot }) => slot));
  return {
    nodes: reply.nodes.map(({ name }) => name),
    leader: slots.map(({ leader }) => leader),
    followers: slots.map(({ followers }) => followers),
    state: slots.map(({ state }, slot) => (state === "ok" && moving.has(slot) ? "moving" : state)),
    bytes: reply.bytes,
    opsPerSecond: reply.opsPerSecond,
    lagEntries: reply.lagEntries,
  };
}

/**
 * Builds the map from the topology, for managers before 0.3.0. The topology has no replication state, so a replica counts as in
 * sync if its node is up.
 */
export function mapTopology(topology: Topology, table: TableReply, views: readonly NodeView[]): SlotMap | null {
  const assignments = topology.assignments.get(table.id);
  if (assignments === undefined) return null;
  const ids = new Set(assignments.flatMap(({ replicas }) => replicas.map(({ node }) => node)));
  const holders = [...ids].map((id) => ({ id, name: topology.nodes.get(id)?.name ?? id }));
  holders.sort((a, b) => compareNames(a.name, b.name));
  const indexes = new Map(holders.map(({ id }, index) => [id, index]));
  const up = new Set(views.filter(({ condition }) => condition !== "down").map(({ id }) => id));
  const slots = assignments.map(({ replicas, leader, move }) => {
    const shown = replicas.map(
      ({ node, isLearner }, index): ShownReplica => ({
        node: indexes.get(node) ?? 0,
        role: index === leader ? "leader" : isLearner ? "learner" : "follower",
        state: up.has(node) ? "inSync" : "down",
      }),
    );
    const layout = readLayout(shown, table);
    return layout.state === "ok" && move !== undefined ? { ...layout, state: "moving" as const } : layout;
  });
  return {
    nodes: holders.map(({ name }) => name),
    leader: slots.map(({ leader }) => leader),
    followers: slots.map(({ followers }) => followers),
    state: slots.map(({ state }) => state),
    bytes: null,
    opsPerSecond: null,
    lagEntries: null,
  };
}

function readLayout(
  replicas: readonly ShownReplica[],
  table: TableReply,
): { readonly leader: number; readonly followers: readonly number[]; readonly state: SlotState } {
  const leader = replicas.find(({ role }) => role === "leader");
  const followers = replicas.filter((replica) => replica !== leader).map(({ node }) => node);
  const inSync = replicas.filter(({ role, state }) => role !== "learner" && state === "inSync");
  const whole = replicas.some(({ role }) => role === "learner") ? "moving" : "ok";
  const served = inSync.length < table.replicas ? "degraded" : whole;
  return { leader: leader?.node ?? -1, followers, state: leader?.state === "inSync" ? served : "offline" };
}
