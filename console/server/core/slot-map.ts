/** Builds the SlotMap of a table, which the page's slot map draws. Pure. */

import type { ShownReplica, SlotsReply } from "../../../node/meta/api/insight-api.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import type { SlotMap, SlotState } from "../../api/views.ts";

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
