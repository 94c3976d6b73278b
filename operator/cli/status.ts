/** `pika status`: nodes, tables and slots of a cluster, as its manager sees them; text for people, or JSON. */

import { formatBytes } from "../../node/base/format-bytes.ts";
import { hostPort } from "../../node/base/host-port.ts";
import type { NamedBackupsReply } from "../../node/meta/backup-api.ts";
import { engineOf } from "../../node/meta/engine-report.ts";
import { listMajorities } from "../../node/meta/machines-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../node/meta/manager-api.ts";
import { FAILOVER_LEVEL, rollbackLimitText } from "../../node/meta/protocol-version.ts";
import { type ClockFault, findClockFaults } from "../api/v1alpha1/clock-faults.ts";
import { describeLostMajority } from "../api/v1alpha1/consistency.ts";
import { findCrowding } from "../api/v1alpha1/crowding.ts";
import { type DiskFault, findDiskFaults } from "../api/v1alpha1/disk-faults.ts";
import { findFragility } from "../api/v1alpha1/failover.ts";
import { describeBlockers, membersOf, recommendEngine } from "../api/v1alpha1/storage-engines.ts";
import { listBackupLines, printArchive, summarizeBackup } from "./backup/backup-status.ts";
import { describeMoves } from "./move-wait.ts";
import { printOrderedTables } from "./ordered-tables.ts";
import { formatCount, type Output } from "./output.ts";
import { listQuotaFindings, printQuotas, printUsers } from "./table-limits.ts";

export interface StatusSource {
  status(): Promise<StatusReply>;
  nodes(): Promise<readonly NodeReply[]>;
  tables(): Promise<readonly TableReply[]>;
  backups(): Promise<NamedBackupsReply>;
}

/** Asks and prints. @throws the client's OperatingError where no manager answers. */
export async function runStatus(
  source: StatusSource,
  options: {
    readonly isJson: boolean;
    /** What is known of a local cluster's processes beside that. */
    readonly localNotes?: readonly string[];
  },
  output: Output,
): Promise<void> {
  const [status, nodes, tables] = await Promise.all([source.status(), source.nodes(), source.tables()]);
  const backups = status.backup && (await source.backups()).backups;
  const recommendations = recommend(status, nodes);
  if (options.isJson) {
    output.line(JSON.stringify({ status, nodes, tables, backups, recommendations }, null, 2));
    return;
  }
  const { slots } = status;
  const readiness = readinessOf(status, findDiskFaults(nodes));
  output.line(`cluster   ${status.clusterId}   ${readiness}   epoch ${status.epoch}`);
  output.line(`manager   ${status.leader.url} leads, ${status.managers.length} in all`);
  output.line(
    `slots     ${slots.withLeader}/${slots.total} with a leader, ${slots.underReplicated} under-replicated, ${slots.lost} lost`,
  );
  if (status.moves) output.line(`moves     ${describeMoves(status.moves)}`);
  if (status.backup) output.line(`backup    ${summarizeBackup(status.backup)}`);
  const effect =
    status.featureLevel < FAILOVER_LEVEL
      ? "no failover yet"
      : `with failover; ${rollbackLimitText(status.featureLevel)}`;
  output.line(`features  level ${status.featureLevel}: ${effect}`);
  output.line();
  printNodes(nodes, output);
  output.line();
  output.table(
    ["TABLE", "READY", "SLOTS", "REPLICAS", "PASSWORD", "KEYS", "SIZE", "LEADERS", "MOVING", "CONSISTENCY"],
    tables.map(tableRow),
  );
  printOrderedTables(tables, output);
  printQuotas(tables, output);
  printUsers(tables, output);
  if (status.backup) printArchive(status.backup, backups ?? [], output);
  for (const line of listBackupLines(status.backup, backups ?? [], tables)) output.line(line);
  printFindings({ status, nodes, tables }, options.localNotes ?? [], output);
  for (const text of recommendations) output.line(`recommendation: ${text}`);
}

function printFindings(
  {
    status,
    nodes,
    tables,
  }: { readonly status: StatusReply; readonly nodes: readonly NodeReply[]; readonly tables: readonly TableReply[] },
  localNotes: readonly string[],
  output: Output,
): void {
  const disks = findDiskFaults(nodes);
  for (const table of tables) {
    const lostMajority = table.isSettling ? undefined : describeLostMajority(table.slots);
    if (lostMajority !== undefined) output.line(`error: ${table.name}: ${lostMajority}`);
    for (const line of listQuotaFindings(table)) output.line(line);
    for (const { message } of table.unevenRanges ?? []) output.line(`warning: ${message}`);
  }
  const obstacles = status.moves?.obstacles.map(({ text }) => text) ?? [];
  for (const text of obstacles) output.line(`obstacle: ${text}`);
  for (const line of [...disks.flatMap(diskLines), ...findClockFaults(nodes).flatMap(clockLines)]) output.line(line);
  for (const line of describeBlockers(nodes, () => "The node tries again when it restarts"))
    output.line(`warning: ${line}`);
  // Those of the tables are among them.
  const shown = [...obstacles, ...disks.map(({ message }) => message)];
  const notes = status.notes.filter((note) => !shown.includes(note));
  for (const note of [...notes, ...localNotes]) output.line(`note: ${note}`);
  for (const [cost, its] of Map.groupBy(tables, (table) => findFragility(table)?.message)) {
    if (cost !== undefined) output.line(`risk: ${its.map(({ name }) => name).join(", ")}: ${cost}`);
  }
  for (const table of tables) {
    const crowding = findCrowding(table, nodes);
    if (crowding) output.line(`risk: ${table.name}: ${crowding.message}`);
  }
  for (const { text, slots: count } of status.spread?.colocations ?? [])
    output.line(`risk: ${text} (${formatCount(count, "slot")})`);
  for (const { text } of listMajorities(status.spread)) output.line(`risk: ${text}`);
  for (const { text } of status.incidents ?? []) output.line(`event: ${text}`);
}

/** The managers do not have `spec.nodes.storage.engine`, but the nodes report the flag that it becomes. */
function recommend({ featureLevel }: StatusReply, nodes: readonly NodeReply[]): string[] {
  const isChosen = membersOf(nodes).some(({ load }) => load?.storage?.requested !== undefined);
  const text = isChosen ? undefined : recommendEngine(nodes, featureLevel);
  return text === undefined ? [] : [text];
}

function printNodes(nodes: readonly NodeReply[], output: Output): void {
  const hasMachines = nodes.some(({ machine }) => machine !== undefined);
  const columns = ["NODE", "CLIENTS", "ZONE", "STATE", "LEADS", "REPLICAS", "OPS/S", "MEMORY", "DISK", "ENGINE"];
  output.table(
    [...columns, ...(hasMachines ? ["MACHINE"] : [])],
    nodes.map((node) => [...nodeRow(node), ...(hasMachines ? [machineOf(node)] : [])]),
  );
}

/** A manager before 0.3.0 calls a cluster with a full disk ready. */
function readinessOf({ isSettling, isReady, writeFaults }: StatusReply, disks: readonly DiskFault[]): string {
  if (isSettling) return "not known yet";
  if (writeFaults !== undefined || disks.some(({ refusesWrites }) => refusesWrites)) return "not ready: writes fail";
  return isReady ? "ready" : "not ready";
}

function diskLines({ message, nodes, refusesWrites }: DiskFault): string[] {
  const figures = nodes.map(({ name, load }) => {
    const { disk, roomBytes = 0 } = load ?? {};
    const free = disk ? `${formatBytes(disk.availableBytes)} of ${formatBytes(disk.sizeBytes)} free, ` : "";
    return `  ${name}: ${free}${formatBytes(roomBytes)} above the watermark`;
  });
  return [`${refusesWrites ? "error" : "warning"}: ${message}`, ...figures];
}

function clockLines({ message, figures }: ClockFault): string[] {
  return [`warning: ${message}`, ...figures.map((line) => `  ${line}`)];
}

function stateOf({ state, isAlive, isReady, isSettling, busy }: NodeReply): string {
  if (state !== "active") return state;
  if (busy) return "busy";
  if (isSettling) return "unheard";
  if (!isAlive) return "silent";
  return isReady ? "ready" : "starting";
}

/** What a retired node said last is not true any more. */
function nodeRow(told: NodeReply): string[] {
  const node = told.state === "retired" ? { ...told, load: null, isRelieved: false } : told;
  return [
    node.name,
    hostPort(node.announceHost, node.announcePort),
    node.zone === "" ? "-" : node.zone,
    `${stateOf(node)}${node.isRelieved ? ",relieved" : ""}${node.isBarred ? ",barred" : ""}`,
    `${node.leads}`,
    `${node.replicas}`,
    node.load ? `${Math.round(node.load.executedPerSecond ?? node.load.opsPerSecond)}` : "-",
    node.load ? formatBytes(node.load.memoryBytes) : "-",
    node.load ? formatBytes(node.load.diskBytes) : "-",
    engineOf(node.load) ?? "-",
  ];
}

function machineOf({ machine = "-", machineZone }: NodeReply): string {
  return machineZone === undefined ? machine : `${machine} (${machineZone})`;
}

function tableRow(table: TableReply): string[] {
  return [
    table.name,
    tableReadinessOf(table),
    `${table.slots.withLeader}/${table.slots.total}`,
    `${table.replicas}`,
    table.spec.passwordHashes.length > 0 ? "yes" : "no",
    `${table.keys}`,
    formatBytes(table.bytes),
    table.isTogether === undefined ? "spread" : table.isTogether ? "together" : "gathering",
    `${table.slots.migrating ?? 0}`,
    modeOf(table),
  ];
}

function tableReadinessOf({ isSettling, isReady, restore }: TableReply): string {
  if (isSettling) return "?";
  if (restore?.state === "restoring") return "restoring";
  return isReady ? "yes" : "no";
}

function modeOf({ spec, presentConsistency }: TableReply): string {
  const wanted = spec.consistency === "Consistent" ? "consistent" : "asynchronous";
  return presentConsistency === undefined ? wanted : `becoming ${wanted}`;
}
