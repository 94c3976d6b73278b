/**
 * What is wrong with a cluster or a table, and its health in one sentence. Pure.
 * Invariant: each note of the managers appears, so a fault that only a later version knows is still shown.
 */

import { listMajorities } from "../../../node/meta/machines-api.ts";
import type { StatusReply, TableReply } from "../../../node/meta/manager-api.ts";
import { DISK_REASONS } from "../../../operator/api/v1alpha1/disk-faults.ts";
import { formatCount } from "../../../operator/cli/output.ts";
import type { Health, Problem, Severity } from "../../api/views.ts";
import { type Finding, SEE_MANUAL } from "./finding.ts";
import { findNodeProblems } from "./node-findings.ts";
import type { Snapshot, Target } from "./snapshot.ts";
import { findTableProblems } from "./table-findings.ts";
import { adaptCommands, toSentence } from "./wording.ts";

const MAX_PROBLEMS = 100;
const MAX_NAMES = 20;
const RANKS: Readonly<Record<Severity, number>> = { error: 0, warning: 1, info: 2 };

const WRITE_FAULT_TITLES = new Map([
  ["DataDamaged", "A node has damaged data"],
  ["PeerUnreachable", "Nodes cannot reach each other"],
]);

const SETTLING: Health = {
  level: "unknown",
  sentence: "A manager was just elected, and is waiting to hear from the nodes.",
};

export interface Diagnosis {
  readonly health: Health;
  readonly problems: readonly Problem[];
}

export function diagnoseCluster(snapshot: Snapshot, target: Target): Diagnosis {
  const { status, nodes, tables } = snapshot;
  if (status.isSettling) return { health: SETTLING, problems: [] };
  const known = [
    ...findNodeProblems(snapshot, target),
    ...findTableProblems(withoutObstacleNotes(snapshot, tables)),
    ...findClusterProblems(snapshot),
  ];
  const served = tables.length === 0 ? "there is no table yet" : `${formatCount(tables.length, "table")} in service`;
  const calm = `The cluster is healthy: ${formatCount(nodes.length, "node")} ready, and ${served}.`;
  return summarize([...known, ...findOtherNotes(snapshot, known)], calm, target);
}

/** @param holders the names of the nodes with its replicas. */
export function diagnoseTable(
  snapshot: Snapshot,
  { table, holders }: { readonly table: TableReply; readonly holders: readonly string[] },
  target: Target,
): Diagnosis {
  if (snapshot.status.isSettling) return { health: SETTLING, problems: [] };
  const concerns = ({ tables = [], nodes = [] }: Finding) =>
    tables.includes(table.name) || nodes.some((node) => holders.includes(node));
  const findings = [
    ...findNodeProblems(snapshot, target).filter(concerns),
    ...findTableProblems(withoutObstacleNotes(snapshot, [table])),
    ...findClusterProblems(snapshot).filter((one) =>
      one.tables?.length ? one.tables.includes(table.name) : concerns(one),
    ),
  ];
  return summarize(findings, `Table ${table.name} is healthy: every slot has a leader and all its replicas.`, target);
}

function summarize(findings: readonly Finding[], calm: string, target: Target): Diagnosis {
  const sorted = findings.toSorted((a, b) => RANKS[a.severity] - RANKS[b.severity]);
  const problems = sorted.slice(0, MAX_PROBLEMS).map(
    ({ severity, title, remedy, tables = [], nodes = [], action }): Problem => ({
      severity,
      title,
      remedy: adaptCommands(target, remedy),
      tables: tables.slice(0, MAX_NAMES),
      nodes: nodes.slice(0, MAX_NAMES),
      ...(action && { action }),
    }),
  );
  const [worst] = sorted;
  if (worst === undefined || worst.severity === "info") return { health: { level: "ok", sentence: calm }, problems };
  const otherCount = sorted.filter(({ severity }) => severity !== "info").length - 1;
  const others = `, and there ${otherCount === 1 ? "is" : "are"} ${formatCount(otherCount, "more problem")}`;
  return { health: { level: worst.severity, sentence: `${worst.title}${otherCount > 0 ? others : ""}.` }, problems };
}

/** The managers repeat the obstacles of moves among a table's notes. */
function withoutObstacleNotes(snapshot: Snapshot, tables: readonly TableReply[]): Snapshot {
  const texts = new Set(snapshot.status.moves?.obstacles.map(({ text }) => text));
  const strip = (table: TableReply) => table.notes.filter((note) => !texts.has(`table ${table.name}: ${note}`));
  return { ...snapshot, tables: tables.map((table) => ({ ...table, notes: strip(table) })) };
}

function findClusterProblems(snapshot: Snapshot): Finding[] {
  const { status, nodes } = snapshot;
  const faults = (status.writeFaults ?? [])
    .filter(({ reason }) => !DISK_REASONS.some((disk) => disk === reason))
    .map(({ reason, text }) => ({ title: WRITE_FAULT_TITLES.get(reason) ?? "Writes fail", text }));
  if (status.storeFault) faults.unshift({ title: "The metadata store takes no writes", text: status.storeFault });
  const errors = faults.map(({ title, text }): Finding => {
    const words = new Set(text.split(/[\s,:]+/));
    const named = nodes.map(({ name }) => name).filter((name) => words.has(name));
    return {
      severity: "error",
      title,
      remedy: named.length > 0 ? `${text}.` : toSentence(text),
      nodes: named,
      notes: [text],
    };
  });
  return [...errors, ...findBackupProblems(snapshot), ...findPlacementProblems(status)];
}

function findBackupProblems({ status: { backup }, backups }: Snapshot): Finding[] {
  const findings: Finding[] = [];
  if (backup?.problem !== undefined && backup.health !== "unknown") {
    findings.push({
      severity: backup.health === "failing" ? "error" : "info",
      title: `The backup is ${backup.health}`,
      remedy: toSentence(backup.problem.message),
      tables: backup.tables.filter(({ problem }) => problem !== undefined).map(({ name }) => name),
    });
  }
  for (const note of backup?.notes ?? []) {
    if (note !== backup?.problem?.message)
      findings.push({ severity: "info", title: "The backup has a note", remedy: toSentence(note) });
  }
  for (const { name, state, problem, tables = [] } of backups) {
    const remedy = toSentence(problem?.message ?? "see the archiver's log");
    if (state === "failed") findings.push({ severity: "warning", title: `Backup ${name} has failed`, remedy, tables });
  }
  return findings;
}

function findPlacementProblems({ moves, spread }: StatusReply): Finding[] {
  const rebalance = { kind: "rebalance" } as const;
  const findings = (moves?.obstacles ?? []).map(
    ({ reason, text, table, nodes }): Finding => ({
      severity: reason === "Cancelled" && nodes.length === 0 ? "info" : "warning",
      title: reason === "Cancelled" ? "Moves are cancelled" : `Moves${table ? ` of table ${table}` : ""} are blocked`,
      remedy: toSentence(text),
      tables: table === undefined ? [] : [table],
      nodes,
      notes: [text],
      ...(["Cancelled", "MoveFailed", "Restored"].includes(reason) && { action: rebalance }),
    }),
  );
  if (moves && !moves.isBalanced && moves.running + moves.pending + moves.obstacles.length === 0) {
    const remedy = "`pika rebalance` evens out the nodes.";
    findings.push({ severity: "info", title: "Replicas are spread unevenly", remedy, action: rebalance });
  }
  for (const { table, slots, text } of spread?.colocations ?? []) {
    const title = `One failure can take all replicas of ${formatCount(slots, "slot")} of table ${table}`;
    findings.push({ severity: "info", title, remedy: toSentence(text), tables: [table] });
  }
  for (const { place, text } of listMajorities(spread))
    findings.push({ severity: "info", title: `Most nodes run ${place}`, remedy: toSentence(text) });
  return findings;
}

/** Notes have the form `what is wrong: what to do`, or only the first part. */
function findOtherNotes({ status, tables }: Snapshot, known: readonly Finding[]): Finding[] {
  const shown = new Set([
    ...known.flatMap(({ notes = [] }) => notes),
    ...tables.flatMap(({ name, notes }) => notes.map((note) => `table ${name}: ${note}`)),
  ]);
  return status.notes
    .filter((note) => !shown.has(note))
    .map((note) => {
      const [, title = note, remedy = SEE_MANUAL] = /^([^`]+? [^`]+? [^`,]+?)[:;] (.+)$/.exec(note) ?? [];
      return { severity: status.isReady ? "info" : "warning", title, remedy: toSentence(remedy) };
    });
}
