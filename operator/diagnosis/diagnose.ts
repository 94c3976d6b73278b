/**
 * Turns the state of a cluster into findings, the most harmful first. Pure.
 * Invariants:
 * 1. If slots are not served, the first finding is an error about them. This does not hold while a new manager is still settling.
 * 2. One fault yields one finding. A rule does not report a symptom that another finding already explains.
 */

import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { ClusterFacts, Rule, RuleInput, TableFacts } from "./facts.ts";
import { nodeStateOf } from "./node-state.ts";
import { REASONS, rowOf } from "./reasons.ts";
import { isRemark } from "./remarks.ts";
import { findArchiveDamage, findBackupFaults, findFailedBackups } from "./rules/backups.ts";
import { findSlotsAhead, findWrongClocks } from "./rules/clocks.ts";
import {
  findMemberCount,
  findStoreFault,
  findUnapplied,
  findUnappliedPasswords,
  findUnsupportedSize,
} from "./rules/control-plane.ts";
import { findFailingCopies } from "./rules/copies.ts";
import { findDamage, findDiskFaults, findFillingDisks } from "./rules/disks.ts";
import { findHeldQuotas } from "./rules/evictions.ts";
import { findLateExpiry } from "./rules/expiry.ts";
import { findLowIndexMemory } from "./rules/index-memory.ts";
import { findCrowding, findOverload, findUnevenRanges } from "./rules/load.ts";
import { findDrainsAndEvictions, findOutages } from "./rules/nodes.ts";
import { findColocations, findMoveBlockers, findUnevenNodes } from "./rules/placement.ts";
import { findLargeReadAhead } from "./rules/read-ahead.ts";
import { findSaturatedDisks } from "./rules/saturated-disks.ts";
import { findSingleCopies, findSlotFaults } from "./rules/slots.ts";
import { findSlowDisks } from "./rules/slow-disks.ts";
import { findStandbyFaults } from "./rules/standbys.ts";
import { findFragility, findModeChanges, findQuotas, findRestores } from "./rules/tables.ts";
import { nameTables } from "./wording.ts";

/** Rules that run for the cluster, and again for each table with only that table and its nodes. */
export const SHARED_RULES: readonly Rule[] = [
  findSlotFaults,
  findSingleCopies,
  findOutages,
  findFailingCopies,
  findDiskFaults,
  findSlowDisks,
  findFillingDisks,
  findLowIndexMemory,
  findDamage,
  findWrongClocks,
  findQuotas,
  findHeldQuotas,
  findRestores,
  findStandbyFaults,
  findModeChanges,
  findFragility,
  findSaturatedDisks,
  findLateExpiry,
  findCrowding,
  findOverload,
  findUnevenRanges,
  findDrainsAndEvictions,
];
/** Rules that run once for the cluster. A table inherits the resulting findings that concern it. */
const CLUSTER_RULES: readonly Rule[] = [
  findStoreFault,
  findMemberCount,
  findUnsupportedSize,
  findSlotsAhead,
  findBackupFaults,
  findArchiveDamage,
  findFailedBackups,
  findMoveBlockers,
  findUnevenNodes,
  findColocations,
  findLargeReadAhead,
];

/**
 * The maximum number of findings with the same reason. With one limit for all reasons, a thousand similar findings could push the
 * others off the list.
 */
export const MAX_FINDINGS_OF_REASON = 50;
const RANKS = new Map(Object.keys(REASONS).map((reason, rank) => [reason, rank]));

export interface Diagnosis {
  /** The findings of the whole cluster. Tables with the same fault share one finding. */
  readonly ofCluster: () => Finding[];
  /** The findings of one table in `facts.tables`, including the faults of the nodes that hold its replicas. */
  readonly ofTable: (table: TableFacts) => Finding[];
}

export function diagnose(facts: ClusterFacts): Diagnosis {
  const members = facts.nodes.filter(({ state }) => state !== "retired");
  const input: RuleInput = { ...facts, nodes: members.map((node) => ({ ...node, word: nodeStateOf(node) })) };
  const general = [...facts.reported, ...CLUSTER_RULES.flatMap((rule) => rule(input))];
  const ofCluster = () => {
    const found = [...general, ...[...SHARED_RULES, findUnapplied].flatMap((rule) => rule(input))];
    return rank(found).map(nameSubject);
  };
  const ofTable = (table: TableFacts) => {
    const holders = facts.holdersOf(table);
    const nodes = input.nodes.flatMap((node) => {
      const leads = holders.get(node.name);
      return leads === undefined ? [] : [{ ...node, leads }];
    });
    const concerns = ({ reason, tables, nodes: names }: Finding) =>
      reason === "ManagerSettling" ||
      (tables.length > 0 ? tables.includes(table.name) : names.some((name) => holders.has(name)));
    const inherited = general.filter(concerns);
    const own = SHARED_RULES.flatMap((rule) => rule({ ...input, nodes, reported: inherited, tables: [table] }));
    return rank([...inherited, ...own, ...findUnappliedPasswords(input, table)]);
  };
  return { ofCluster, ofTable };
}

function rank(findings: readonly Finding[]): Finding[] {
  const rankOf = (finding: Finding) =>
    (RANKS.get(finding.reason) ?? RANKS.size) + (isRemark(finding) ? RANKS.size + 1 : 0);
  const byReason = Map.groupBy(
    findings.toSorted((a, b) => rankOf(a) - rankOf(b)),
    ({ reason }) => reason,
  );
  return [...byReason.values()]
    .flatMap((alike) => alike.slice(0, MAX_FINDINGS_OF_REASON))
    .sort((a, b) => rankOf(a) - rankOf(b));
}

function nameSubject(finding: Finding): Finding {
  if (rowOf(finding.reason)?.about !== "table") return finding;
  return { ...finding, text: `${nameTables(finding.tables)}: ${finding.text}` };
}
