/**
 * Derives time line events from the difference between two states of the metadata. Pure.
 * Unchanged records are skipped by object identity.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { listDeclared, listDynamic } from "../../../../node/meta/tables/table-users.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import { findLoadEvents } from "../../leader-load/core/load-events.ts";
import { holdingsOf } from "../../moves/core/holdings.ts";
import { isBeingReplaced, replaceAfterSecondsOf } from "../../replacement/core/replacement-marks.ts";
import { findStandbyEvents } from "../../standby/core/standby-events.ts";
import type { EventStep, Tally } from "./event-log.ts";
import { findMoveEvents } from "./move-events.ts";
import { describeLoginChange, describePriorityChange, describeQuotaChange } from "./table-changes.ts";

const BURST_MS = 10_000;
/**
 * In a burst of quota changes, user changes or restore failures, this many get their own time line event.
 * The rest are merged, because a script can cause thousands.
 */
const SEPARATE_CHANGES = 16;
const CHANGES_MS = 60_000;

export function findStateEvents(before: ClusterState, after: ClusterState): EventStep[] {
  // A rebuild of the metadata causes no events, because it only recovers existing nodes and tables.
  if (before.settings.isRebuilding) return [];
  return [
    ...(before.nodes === after.nodes ? [] : nodeSteps(before, after)),
    ...(before.tables === after.tables ? [] : tableSteps(before, after)),
    ...moveRequestSteps(before, after),
    ...findLoadEvents(before, after),
    ...(before.assignments === after.assignments
      ? []
      : [...handOverSteps(before, after), ...findMoveEvents(before, after)]),
    ...(before.backups === after.backups ? [] : backupSteps(before, after)),
  ];
}

function* nodeSteps(before: ClusterState, after: ClusterState): Iterable<EventStep> {
  for (const [id, record] of after.nodes) {
    const { name: node, state } = record.node;
    const was = before.nodes.get(id)?.node.state;
    if (state === was) continue;
    if (state === "retired") yield { kind: "NodeRetired", node, text: `${node} was retired` };
    else if (was === undefined) yield { kind: "NodeJoined", node, text: `${node} joined the cluster` };
    else if (isBeingReplaced(record)) yield describeReplacement(after, id);
    else if (state === "draining") yield { kind: "Drain", node, text: `${node} began to drain` };
    else yield { kind: "Drain", node, text: `the drain of ${node} was cancelled` };
  }
}

function describeReplacement(state: ClusterState, id: NodeId): EventStep {
  const node = state.nodes.get(id)?.node.name;
  const count = holdingsOf(state, id).reduce((sum, { replicas }) => sum + replicas, 0);
  const text = `${node} has been down for ${replaceAfterSecondsOf(state)} s: rebuilding its ${countOf(count, "replica")} on other nodes`;
  return { kind: "Drain", severity: "warning", node, text };
}

function* tableSteps(before: ClusterState, after: ClusterState): Iterable<EventStep> {
  const step = (what: string, name: string): EventStep => ({
    kind: "Table",
    tables: [name],
    joins: { name: what, withinMs: BURST_MS },
    text: ({ tables }) => `${what} ${tables}`,
  });
  // A table that is placed again for its restore gets a new id, but keeps its hash seed (source-leaders.ts).
  const findSame = ({ tables }: ClusterState, { id, name, hashSeed }: TopologyTable) =>
    tables.get(id) ??
    tables.values().find(({ table }) => table.name === name && table.hashSeed === hashSeed && table.isRestoring);
  for (const { table } of before.tables.values()) if (!findSame(after, table)) yield step("deleted", table.name);
  for (const record of after.tables.values()) {
    const was = findSame(before, record.table);
    if (was === record) continue;
    const { name, isRestoring } = record.table;
    const restore = { kind: "Restore", tables: [name] } as const;
    if (was === undefined) yield step("created", name);
    else yield* accessSteps(was.table, record.table);
    if (was !== undefined) yield* findStandbyEvents(was, record);
    const { synchrony } = record.table;
    if (was?.table.synchrony === "joining" && synchrony === "on")
      yield step("turned on synchronous replication for", name);
    if (was?.table.synchrony === "on" && synchrony === undefined && record.spec.replication === "Asynchronous")
      yield step("turned off synchronous replication for", name);
    if (record.readOnlyConfirmed && !was?.readOnlyConfirmed) yield step("stopped the writes to", name);
    if (was?.table.readOnly && !record.table.readOnly) yield step("allowed writes to", name);
    if (isRestoring && !was?.table.isRestoring) yield { ...restore, text: `the restore of table ${name} began` };
    const problem = record.restore?.progress?.problem?.message;
    if (problem !== undefined && problem !== was?.restore?.progress?.problem?.message)
      yield describeRestoreFailure(name, problem);
    if (isRestoring || !was?.table.isRestoring) continue;
    const hasFinished = record.restore?.finishedMs !== was.restore?.finishedMs;
    yield { ...restore, text: `the restore of table ${name} ${hasFinished ? "finished" : "was aborted"}` };
  }
}

function describeRestoreFailure(table: string, problem: string): EventStep {
  return {
    kind: "Restore",
    severity: "error",
    tables: [table],
    counts: { failures: 1 },
    joins: { name: `${table} failed`, withinMs: CHANGES_MS },
    separate: { count: SEPARATE_CHANGES, text: `the restore of table ${table} failed: ${problem}` },
    text: ({ count }) => `the restore of table ${table} failed ${countOf(count("failures"), "more time")}: ${problem}`,
  };
}

function* accessSteps(before: TopologyTable, after: TopologyTable): Iterable<EventStep> {
  const declaredOf = ({ passwordHashes, users }: TopologyTable) => ({ passwordHashes, users: listDeclared(users) });
  // A user in `spec.users` replaces an ACL SETUSER user of the same name.
  // Report that only as an added user, and not also as a removed user.
  const declared = new Set(listDeclared(after.users).map(({ name }) => name));
  const dynamicOf = ({ users }: TopologyTable) => ({
    users: listDynamic(users).filter(({ name }) => !declared.has(name)),
  });
  const changes = [
    ["Quota", "quota", describeQuotaChange(before.quota, after.quota)],
    ["Quota", "thread share", describePriorityChange(before.priority, after.priority)],
    ["Users", "users", describeLoginChange(declaredOf(before), declaredOf(after))],
    ["Users", "ACL SETUSER users", describeLoginChange(dynamicOf(before), dynamicOf(after))],
  ] as const;
  for (const [kind, subject, change] of changes) {
    if (change === undefined) continue;
    yield {
      kind,
      tables: [after.name],
      counts: { changes: 1 },
      joins: { name: subject, withinMs: CHANGES_MS },
      separate: { count: SEPARATE_CHANGES, text: `${subject} of table ${after.name}: ${change}` },
      text: ({ tables, count }) => `${subject} of ${tables}: ${countOf(count("changes"), "more change")}`,
    };
  }
}

function* moveRequestSteps(before: ClusterState, after: ClusterState): Iterable<EventStep> {
  const wish = after.settings.moves?.wish;
  if (wish === undefined || wish === before.settings.moves?.wish) return;
  yield { kind: "Move", text: wish === "rebalance" ? "a rebalance was requested" : "the moves were cancelled" };
}

function* handOverSteps(before: ClusterState, after: ClusterState): Iterable<EventStep> {
  for (const [id, slots] of after.assignments) {
    const old = before.assignments.get(id);
    if (old === undefined || old === slots) continue;
    const tables = [after.tables.get(id)?.table.name ?? ""];
    const handed = old.filter(({ successor }, index) => {
      const slot = slots[index];
      return successor !== undefined && slot !== old[index] && slot?.replicas[slot.leader]?.id === successor;
    });
    for (const [from, { length }] of Map.groupBy(handed, leaderNodeOf)) {
      if (from === undefined) continue;
      const node = before.nodes.get(from)?.node.name;
      const text = (tally: Tally) => `${node} handed over ${countOf(tally.count("slots"), "slot")} of ${tally.tables}`;
      yield {
        kind: "HandOver",
        node,
        tables,
        counts: { slots: length },
        joins: { name: "", withinMs: BURST_MS },
        text,
      };
    }
  }
}

function* backupSteps(before: ClusterState, after: ClusterState): Iterable<EventStep> {
  for (const [id, { name, state, tables = [], problem }] of after.backups ?? []) {
    if (state === before.backups?.get(id)?.state) continue;
    const backup = { kind: "Backup", tables } as const;
    if (state === "pending") yield { ...backup, text: `backup ${name} was requested` };
    else if (state === "ready") yield { ...backup, text: `backup ${name} is ready` };
    else
      yield {
        ...backup,
        severity: "error",
        text: `backup ${name} failed: ${problem?.message ?? "no reason is known"}`,
      };
  }
}
