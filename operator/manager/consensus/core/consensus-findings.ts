/**
 * Builds the findings for tables that are consistent or are changing their consistency mode.
 * Each says what the table waits for, and what the user can do. Pure.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import { type Explanation, makeFinding } from "../../../diagnosis/finding.ts";
import { type ClusterState, isRetired, type Observations, type TableRecord } from "../../core/cluster-state.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import { isLost } from "../../failover/core/lost-slots.ts";
import { listNames } from "../../moves/core/plan-moves.ts";
import { awaitsFormerLeader } from "./lost-majority.ts";
import { consensusOf, hasElectedLeader, isIntact, lacksMajority } from "./majorities.ts";
import { findModeBlocker, isChangingMode } from "./mode-change.ts";

type Slots = readonly SlotAssignment[];

interface Stuck extends Explanation {
  readonly reason: "MajorityLost" | "WaitingForFormerLeader";
  readonly slots: number;
  readonly nodes: string[];
}

export function findConsensusFaults(state: ClusterState, record: TableRecord, observed: Observations): Finding[] {
  const slots = consensusOf(state, record.table.id) === undefined ? [] : (state.assignments.get(record.table.id) ?? []);
  const electing = slots.filter(
    (slot) => slot.consensus === "on" && !hasElectedLeader(slot, observed) && !lacksMajority(slot, observed),
  );
  const { name, consistency } = record.table;
  const tables = [name];
  const findings: Finding[] = [];
  const stuck = explainStuck(state, slots, observed);
  if (stuck !== undefined) {
    const { reason, ...details } = stuck;
    const fault = reason === "MajorityLost" ? "no majority" : "no leader yet";
    const title = `${countOf(stuck.slots, "slot")} of table ${name} ${stuck.slots === 1 ? "has" : "have"} ${fault}`;
    findings.push(makeFinding(reason, { ...details, title, tables }));
  }
  if (electing.length > 0) {
    findings.push(
      makeFinding("ElectingLeader", {
        title: `Table ${name} is electing leaders`,
        text: `${countOf(electing.length, "slot is", "slots are")} electing a leader`,
        remedy: "if this lasts, check the links between their nodes",
        tables,
        slots: electing.length,
      }),
    );
  }
  if (isChangingMode(state, record)) {
    const title = `Table ${name} is changing to ${consistency}`;
    findings.push(makeFinding("ChangingConsistency", { title, text: explainMode(state, record, observed), tables }));
  }
  return findings;
}

/**
 * Returns the reason why some of the slots cannot elect a leader, or undefined if all can.
 * Slots that have lost all their data are reported by a separate finding.
 */
export function explainStuck(state: ClusterState, slots: Slots, observed: Observations): Stuck | undefined {
  const lacking = slots.filter((slot) => lacksMajority(slot, observed) && !isLost(state, slot, observed));
  if (lacking.length > 0) return explainLacking(state, lacking, observed);
  const waiting = slots.filter((slot) => awaitsFormerLeader(slot, observed));
  const leaders = namesOf(
    state,
    waiting.flatMap((slot) => leaderNodeOf(slot) ?? []).filter((node) => !isRetired(state, node)),
  );
  if (leaders.length === 0) return undefined;
  return {
    reason: "WaitingForFormerLeader",
    text: `the first election of ${countOf(waiting.length, "slot")} waits for the former leader (${listNames(leaders)}), which may have the last writes`,
    remedy: `if no failover replaces it, bring it back, or run ${remedy(leaders[0])}`,
    slots: waiting.length,
    nodes: leaders,
  };
}

function explainLacking(state: ClusterState, slots: Slots, observed: Observations): Stuck {
  const missing = slots.flatMap(votersOf).filter((voter) => !isIntact(voter, observed));
  const causeOf = (node: NodeId) => {
    if (isRetired(state, node)) return "retired";
    return observed.isAlive(node) ? "restored from an old volume" : "down";
  };
  const byCause = Map.groupBy(new Set(missing.map(({ node }) => node)), causeOf);
  const causes = [...byCause].map(([cause, nodes]) => `${cause}: ${listNames(namesOf(state, nodes))}`).sort();
  const [down] = namesOf(state, byCause.get("down") ?? []);
  const hasSurvivor = slots.some(({ replicas }) => replicas.some(({ node }) => observed.isAlive(node)));
  const nodes = namesOf(
    state,
    missing.map(({ node }) => node),
  );
  const text = `${countOf(slots.length, "slot has", "slots have")} no majority of voters (${causes.join("; ")})`;
  const what = { reason: "MajorityLost", text, slots: slots.length, nodes } as const;
  if (!hasSurvivor) return { ...what, remedy: "bring those nodes back" };
  const back = down === undefined ? "" : "bring the nodes that are down back, or, if they have stopped for good, ";
  const force = remedy(down ?? byCause.get("retired")?.[0] ?? nodes[0]);
  return { ...what, remedy: `${back}run ${force}, which may lose acknowledged writes` };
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
