/** The problems of nodes and their disks, each with the table that weighs most there. Pure. */

import { formatBytes } from "../../../node/base/format-bytes.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import type { NodeReply } from "../../../node/meta/manager-api.ts";
import { findClockFaults } from "../../../operator/api/v1alpha1/clock-faults.ts";
import { findCrowding } from "../../../operator/api/v1alpha1/crowding.ts";
import { type DiskReason, findDiskFaults } from "../../../operator/api/v1alpha1/disk-faults.ts";
import { describeBlockers } from "../../../operator/api/v1alpha1/storage-engines.ts";
import { formatCount } from "../../../operator/cli/output.ts";
import type { Finding } from "./finding.ts";
import { conditionOf, isDown } from "./node-views.ts";
import type { Snapshot, Target } from "./snapshot.ts";
import { joinNames, toSentence } from "./wording.ts";

/** Of the thread's time in the last minute. */
const BUSY_PERCENT = 80;

const DISK_TITLES: Readonly<Record<DiskReason, string>> = {
  DiskFull: "The disk is full",
  DiskWriteFailed: "The disk fails writes",
  DiskSpaceLow: "Disk space is low",
};

export function findNodeProblems(snapshot: Snapshot, target: Target): Finding[] {
  return [
    ...snapshot.nodes.flatMap((node) => findOutage(node, snapshot, target) ?? []),
    ...findDiskProblems(snapshot),
    ...findClockProblems(snapshot),
    ...snapshot.nodes.flatMap((node) => [...findOverload(node, snapshot), ...findStates(node)]),
  ];
}

function findOutage(node: NodeReply, snapshot: Snapshot, target: Target): Finding | undefined {
  const { name, leads } = node;
  const condition = conditionOf(node, snapshot);
  // With --manager, the program cannot reach any log.
  const logs = target.flags.includes("--manager") ? "" : " (`pika logs`)";
  const check = `Check its ${target.namespace === undefined ? "process" : "pod"} and its log${logs}`;
  if (condition === "starting") {
    const remedy = `It serves once it has replayed its log. ${check} if that does not end.`;
    return { severity: "warning", title: `${name} is starting`, remedy, nodes: [name] };
  }
  if (!isDown(condition)) return undefined;
  const notes = (snapshot.status.failoverObstacles ?? []).filter((text) => text.startsWith(`${name} `));
  const effect = leads > 0 ? `It still leads ${formatCount(leads, "slot")}.` : "It leads no slot.";
  return {
    severity: leads > 0 ? "error" : "warning",
    title: `${name} is ${condition}`,
    remedy: `${notes.length > 0 ? `${notes.join(". ")}.` : effect} ${check}, and bring it back.`,
    nodes: [name],
    notes,
  };
}

function findDiskProblems(snapshot: Snapshot): Finding[] {
  return findDiskFaults(snapshot.nodes).map(({ reason, nodes, refusesWrites, message }) => {
    const names = nodes.map(({ name }) => name);
    const largest = findLargestTable(nodes, snapshot);
    const cause = largest
      ? ` Of the slots led there, table ${largest.name} has most: ${formatBytes(largest.bytes)}.`
      : "";
    const isSpace = reason !== "DiskWriteFailed";
    return {
      severity: refusesWrites ? "error" : "warning",
      title: `${DISK_TITLES[reason]} on ${joinNames(names)}`,
      remedy: `${toSentence(message)}${isSpace ? cause : ""}`,
      nodes: names,
      tables: largest && isSpace ? [largest.name] : [],
      notes: [message],
    };
  });
}

function findClockProblems(snapshot: Snapshot): Finding[] {
  return findClockFaults(snapshot.nodes).map(({ reason, nodes, tables, message, figures }) => ({
    severity: "warning",
    title:
      reason === "ClockWrong"
        ? `The clock is wrong on ${joinNames(nodes)}`
        : `Slots of ${joinNames(tables)} are ahead of the clock`,
    remedy: `${toSentence(message)} ${figures.join("; ")}.`,
    nodes,
    tables,
  }));
}

function findLargestTable(nodes: readonly NodeReply[], { tables }: Snapshot) {
  const sizes = new Map<TableId, number>();
  for (const [id, , bytes] of nodes.flatMap(({ load }) => load?.tables ?? []))
    sizes.set(id, (sizes.get(id) ?? 0) + bytes);
  return tables
    .map(({ id, name }) => ({ name, bytes: sizes.get(id) ?? 0 }))
    .filter(({ bytes }) => bytes > 0)
    .sort((a, b) => b.bytes - a.bytes)[0];
}

function findOverload({ name, load, isAlive }: NodeReply, { tables, nodes }: Snapshot): Finding[] {
  if (!isAlive || load?.thread === undefined || load.thread.busyPercent < BUSY_PERCENT) return [];
  const { busyPercent, mainTable } = load.thread;
  const table = tables.find(({ id }) => id === mainTable);
  // That has a finding of its own, with a better remedy.
  if (table !== undefined && findCrowding(table, nodes)?.reason === "ThreadNearlyFull") return [];
  const remedy = table
    ? "Look at the table's hottest keys and slow commands, limit it with quota.maxOpsPerSecond, or add nodes."
    : "No table has most of its commands. Add nodes, or limit tables with quota.maxOpsPerSecond.";
  const title = `${name} is busy ${busyPercent} % of the time${table ? `, mostly with table ${table.name}` : ""}`;
  return [{ severity: "warning", title, remedy, nodes: [name], tables: table ? [table.name] : [] }];
}

/** States that a person has chosen and may have forgotten, and a conversion that cannot run. */
function findStates(node: NodeReply): Finding[] {
  const { name, state, isRelieved, isAlive, replicas } = node;
  const findings: Finding[] = describeBlockers([node], () => "The node tries again when it restarts.").map(
    (remedy) => ({
      severity: "warning",
      title: `${name} cannot convert its database`,
      remedy,
      nodes: [name],
    }),
  );
  if (state === "draining") {
    findings.push({
      severity: "info",
      title: replicas > 0 ? `${name} is draining` : `${name} is drained`,
      remedy: `It holds ${formatCount(replicas, "replica")} and gets no new ones. \`pika drain ${name} --cancel\` puts it back in use.`,
      nodes: [name],
      action: { kind: "undoDrain", node: name },
    });
  }
  if (isRelieved && isAlive) {
    findings.push({
      severity: "info",
      title: `Leaders are evicted from ${name}`,
      remedy: `It leads its share of slots again after a restart, or after \`pika handover ${name} --undo\`.`,
      nodes: [name],
      action: { kind: "undoHandOver", node: name },
    });
  }
  return findings;
}
