/** Tells people what a consistent table, or one that changes its mode, waits for, and what they can do. Pure. */

import type { NodeId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology.ts";
import { votersOf } from "../../../node/meta/voters.ts";
import { type ClusterState, isRetired, type Observations, type TableRecord } from "./cluster-state.ts";
import { awaitsFormerLeader } from "./lost-majority.ts";
import { isLost } from "./lost-slots.ts";
import { consensusOf, hasElectedLeader, isIntact, lacksMajority } from "./majorities.ts";
import { findModeBlocker, isChangingMode } from "./mode-change.ts";
import { listNames } from "./plan-moves.ts";
import { leaderNodeOf } from "./slot-changes.ts";

type Slots = readonly SlotAssignment[];

export function listConsensusNotes(state: ClusterState, record: TableRecord, observed: Observations): string[] {
  const slots = consensusOf(state, record.table.id) === undefined ? [] : (state.assignments.get(record.table.id) ?? []);
  const electing = slots.filter(
    (slot) => slot.consensus === "on" && !hasElectedLeader(slot, observed) && !lacksMajority(slot, observed),
  );
  return [
    explainStuck(state, slots, observed),
    electing.length === 0
      ? undefined
      : `${electing.length} slots are electing a leader; if this lasts, check the links between their nodes`,
    isChangingMode(state, record) ? explainMode(state, record, observed) : undefined,
  ].filter((note) => note !== undefined);
}

/** Why some of the slots cannot elect a leader; undefined if all can. Slots without any data left have a note of their own. */
export function explainStuck(state: ClusterState, slots: Slots, observed: Observations): string | undefined {
  const lacking = slots.filter((slot) => lacksMajority(slot, observed) && !isLost(state, slot, observed));
  if (lacking.length > 0) return explainLacking(state, lacking, observed);
  const waiting = slots.filter((slot) => awaitsFormerLeader(slot, observed));
  const leaders = namesOf(
    state,
    waiting.flatMap((slot) => leaderNodeOf(slot) ?? []).filter((node) => !isRetired(state, node)),
  );
  if (leaders.length === 0) return undefined;
  return (
    `the first election of ${waiting.length} slots waits for their former leader (${listNames(leaders)}), ` +
    `which may have the last writes: if no failover replaces it, bring it back, or run ${remedy(leaders[0])}`
  );
}

function explainLacking(state: ClusterState, slots: Slots, observed: Observations): string {
  const missing = slots.flatMap(votersOf).filter((voter) => !isIntact(voter, observed));
  const causeOf = (node: NodeId) => {
    if (isRetired(state, node)) return "retired";
    return observed.isAlive(node) ? "restored from an old volume" : "down";
  };
  const byCause = Map.groupBy(new Set(missing.map(({ node }) => node)), causeOf);
  const causes = [...byCause].map(([cause, nodes]) => `${cause}: ${listNames(namesOf(state, nodes))}`).sort();
  const [down] = namesOf(state, byCause.get("down") ?? []);
  const hasSurvivor = slots.some(({ replicas }) => replicas.some(({ node }) => observed.isAlive(node)));
  const what = `${slots.length} slots have no majority of voters (${causes.join("; ")})`;
  if (!hasSurvivor) return `${what}: bring those nodes back`;
  const back = down === undefined ? "" : "bring the nodes that are down back, or, if they have stopped for good, ";
  return `${what}: ${back}run ${remedy(
    down ??
      byCause.get("retired")?.[0] ??
      namesOf(
        state,
        missing.map(({ node }) => node),
      )[0],
  )}, which may lose acknowledged writes`;
}

function explainMode(state: ClusterState, record: TableRecord, observed: Observations): string {
  const consensus = consensusOf(state, record.table.id);
  const changing = `is changing to ${record.table.consistency}`;
  if (consensus === "joining") return `${changing}: waits until each slot has elected a leader`;
  const blocker = consensus === "leaving" ? undefined : findModeBlocker(state, record, observed);
  return `${changing}: waits until ${blocker ?? "its nodes have written the topology; if this lasts, check their disks"}`;
}

function remedy(name: string | undefined): string {
  return `\`pika failover ${name} --accept-data-loss\``;
}

function namesOf(state: ClusterState, nodes: readonly NodeId[]): string[] {
  return [...new Set(nodes)].flatMap((node) => state.nodes.get(node)?.node.name ?? []).sort();
}
