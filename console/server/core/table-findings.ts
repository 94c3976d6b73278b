/** The problems of tables. Tables with the same problem and remedy share a finding, so 1,000 tables make a short list. Pure. */

import type { TableReply } from "../../../node/meta/manager-api.ts";
import { describeLostMajority } from "../../../operator/api/v1alpha1/consistency.ts";
import { findCrowding } from "../../../operator/api/v1alpha1/crowding.ts";
import { findFragility } from "../../../operator/api/v1alpha1/failover.ts";
import { formatCount } from "../../../operator/cli/output.ts";
import type { Severity } from "../../api/views.ts";
import { type Finding, SEE_MANUAL } from "./finding.ts";
import { conditionOf, isDown } from "./node-views.ts";
import type { Snapshot } from "./snapshot.ts";
import { joinNames, toSentence } from "./wording.ts";

/** The title is `subject` + `verb`, where the subject names the tables, or their slots if `slots` is given. */
interface Fault {
  readonly severity: Severity;
  readonly verb: readonly [singular: string, plural: string];
  readonly slots?: number;
  readonly remedy: string;
  readonly nodes?: readonly string[];
}

const UNEVEN_NAMES = new Map([
  ["RangeTooLarge", "a range that is too large"],
  ["RangeTooHot", "a range that is too hot"],
]);

export function findTableProblems(snapshot: Snapshot): Finding[] {
  const down = snapshot.nodes.filter((node) => isDown(conditionOf(node, snapshot))).map(({ name }) => name);
  const faults = snapshot.tables.flatMap((table) =>
    [...findSlotFaults(table, down), ...findLimits(table, snapshot), ...findUnevenRanges(table)].map((fault) => ({
      ...fault,
      table: table.name,
    })),
  );
  const groups = Map.groupBy(faults, ({ verb, remedy }) => `${verb[0]} ${remedy}`);
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const tables = group.map(({ table }) => table);
    const slots = group.reduce((sum, fault) => sum + (fault.slots ?? 0), 0);
    const names = `${tables.length === 1 ? "table" : "tables"} ${joinNames(tables)}`;
    const subject = slots > 0 ? `${formatCount(slots, "slot")} of ${names}` : `T${names.slice(1)}`;
    const title = `${subject} ${first.verb[(slots || tables.length) === 1 ? 0 : 1]}`;
    return [{ severity: first.severity, title, remedy: first.remedy, tables, nodes: first.nodes ?? [] }];
  });
}

/** The managers' notes about the table become the remedy of its worst fault. */
function findSlotFaults(table: TableReply, down: readonly string[]): Fault[] {
  const explained = table.notes.map((note) => toSentence(note.replace(/^(?=is |has |wants |waits )/, "it ")));
  const worst = findWorstFault(table, down);
  if (worst !== undefined) return [explained.length > 0 ? { ...worst, remedy: explained.join(" ") } : worst];
  if (explained.length === 0) return [];
  const isHeld = !table.isReady || table.restore?.state === "restoring";
  const verb = isHeld ? (["is not ready", "are not ready"] as const) : (["has a note", "have notes"] as const);
  return [{ severity: isHeld ? "warning" : "info", verb, remedy: explained.join(" ") }];
}

function findWorstFault({ slots }: TableReply, down: readonly string[]): Fault | undefined {
  const { total, withLeader, lost, withoutMajority = 0, refusingWrites = 0, underReplicated } = slots;
  const comeBack = down.length > 0 ? `Bring ${joinNames(down)} back.` : undefined;
  const error = { severity: "error", nodes: down } as const;
  if (lost > 0)
    return { ...error, slots: lost, verb: ["has lost its data", "have lost their data"], remedy: SEE_MANUAL };
  if (withoutMajority > 0) {
    const remedy = toSentence(describeLostMajority(slots) ?? "");
    return { ...error, slots: withoutMajority, verb: ["has no majority", "have no majority"], remedy };
  }
  if (withLeader < total) {
    const remedy = `Their commands wait or fail until a replica leads. ${comeBack ?? SEE_MANUAL}`;
    return { ...error, slots: total - withLeader, verb: ["has no leader", "have no leader"], remedy };
  }
  const catchUp = comeBack ?? `Followers are catching up. ${SEE_MANUAL}`;
  if (refusingWrites > 0) {
    const remedy = `Fewer followers are in sync than minInSyncReplicas asks for. ${catchUp}`;
    return { ...error, slots: refusingWrites, verb: ["refuses writes", "refuse writes"], remedy };
  }
  if (underReplicated === 0) return undefined;
  const remedy = `They are served, but another failure could stop them. ${catchUp}`;
  const verb = ["is under-replicated", "are under-replicated"] as const;
  return { severity: "warning", slots: underReplicated, verb, remedy, nodes: down };
}

function findUnevenRanges({ unevenRanges = [] }: TableReply): Fault[] {
  return unevenRanges.map(({ kind, message }) => {
    const what = UNEVEN_NAMES.get(kind) ?? "an uneven range";
    return { severity: "warning", verb: [`has ${what}`, `have ${what}`], remedy: toSentence(message) };
  });
}

function findLimits(table: TableReply, { nodes }: Snapshot): Fault[] {
  const faults: Fault[] = [];
  if (table.quota?.isFull) {
    const remedy = "Writes that add data get OOM. Delete keys, raise quota.maxBytes, or set quota.evictionPolicy.";
    faults.push({ severity: "error", verb: ["is full", "are full"], remedy });
  }
  if (table.quota?.isThrottled) {
    const remedy = "Commands are delayed at quota.maxOpsPerSecond. Look at the hottest keys, or raise the limit.";
    faults.push({ severity: "warning", verb: ["is throttled", "are throttled"], remedy });
  }
  const crowding = findCrowding(table, nodes);
  if (crowding !== undefined) {
    const verb = ["is outgrowing its node", "are outgrowing their node"] as const;
    faults.push({ severity: "warning", verb, remedy: `${crowding.message}.` });
  }
  const fragility = findFragility(table);
  if (fragility !== undefined) {
    const verb = ["depends on every one of its nodes", "depend on every one of their nodes"] as const;
    faults.push({ severity: "info", verb, remedy: `${toSentence(fragility.message)} Raise spec.replicas.` });
  }
  return faults;
}
