/** `pika status`: a cluster's problems, then its nodes, tables and slots, as text or JSON. */

import { hostPort } from "../../../node/base/network/host-port.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { NamedBackupsReply } from "../../../node/meta/api/backup-api.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { type NodeReply, type StatusReply, type TableReply, usedMemoryOf } from "../../../node/meta/api/manager-api.ts";
import { releaseOfLevel } from "../../../node/meta/protocol-version.ts";
import { describeForecast } from "../../../node/meta/reports/disk-forecast.ts";
import { engineOf } from "../../../node/meta/reports/engine-report.ts";
import { countMarkOf, PARTIAL_COUNT_NOTE } from "../../../node/meta/tables/key-count.ts";
import { describeMode } from "../../api/v1alpha1/table/consistency.ts";
import type { CommandTarget } from "../../diagnosis/commands.ts";
import { gatherFindings } from "../../diagnosis/gather-findings.ts";
import { type NodeStateWord, nodeStateOf } from "../../diagnosis/node-state.ts";
import { hasWriteFault } from "../../diagnosis/notes.ts";
import { joinNames } from "../../diagnosis/wording.ts";
import { listProgress, printArchive, summarizeBackup, summarizeCheck } from "../backup/backup-status.ts";
import type { Output } from "../output.ts";
import { describeMoves } from "../steps/move-wait.ts";
import { type CheckCode, checkSlots } from "./check.ts";
import { printProblems, printRemarks } from "./findings-text.ts";
import { describeSlots } from "./insight-text.ts";
import { printOrderedTables } from "./ordered-tables.ts";
import { printReadOnlyTables } from "./read-only-tables.ts";
import { findUnfilledState, printStandbys } from "./standby-tables.ts";
import { printQuotas, printUsers } from "./table-limits.ts";
import { printThreadShares } from "./thread-shares.ts";

export interface StatusSource {
  status(): Promise<StatusReply>;
  nodes(): Promise<readonly NodeReply[]>;
  tables(): Promise<readonly TableReply[]>;
  backups(): Promise<NamedBackupsReply>;
}

export interface StatusOptions {
  readonly isJson: boolean;
  /**
   * How to write the commands that the output suggests as remedies: with `pika` or `kubectl pika`,
   * and with which flags to select this cluster.
   */
  readonly target: CommandTarget;
  /** Findings about the cluster's processes or pods, which the managers cannot see. */
  readonly processFindings?: readonly Finding[];
}

/** Fetches and prints the status. Returns the exit code for `--check`. @throws the client's OperatingError if no manager answers. */
export async function runStatus(source: StatusSource, options: StatusOptions, output: Output): Promise<CheckCode> {
  const [status, nodes, tables] = await Promise.all([source.status(), source.nodes(), source.tables()]);
  const backups = status.backup && (await source.backups()).backups;
  const findings = gatherFindings({ status, nodes, processFindings: options.processFindings }, options.target);
  if (options.isJson) {
    output.line(JSON.stringify({ status, nodes, tables, backups, findings }, null, 2));
    return checkSlots(status);
  }
  printProblems(findings, options.target, output);
  printHead(status, output);
  printForecasts(nodes, output);
  output.line();
  printNodes(nodes, output);
  output.line();
  output.table(
    ["TABLE", "READY", "SLOTS", "REPLICAS", "PASSWORD", "KEYS", "SIZE", "LEADERS", "MOVING", "MODE"],
    tables.map(tableRow),
  );
  if (tables.some(({ isCountPartial }) => isCountPartial)) output.line(`(${PARTIAL_COUNT_NOTE})`);
  printStandbys(tables, output);
  printReadOnlyTables(tables, output);
  printThreadShares(tables, output);
  printOrderedTables(tables, output);
  printQuotas(tables, output);
  printUsers(tables, output);
  if (status.backup) printArchive(status.backup, backups ?? [], output);
  const incidents = (status.incidents ?? []).map(({ text }) => `event: ${text}`);
  printRemarks({ findings, others: [...listProgress(backups ?? [], tables), ...incidents] }, options.target, output);
  return checkSlots(status);
}

function printHead(status: StatusReply, output: Output): void {
  output.line(`cluster   ${status.clusterId}   ${readinessOf(status)}   epoch ${status.epoch}`);
  output.plainLine(`manager   ${status.leader.url} leads, ${status.managers.length} in all`);
  output.line(`slots     ${describeSlots(status)}`);
  if (status.moves) output.plainLine(`moves     ${describeMoves(status.moves)}`);
  if (status.backup) output.plainLine(`backup    ${summarizeBackup(status.backup)}`);
  if (status.backup?.check) output.plainLine(`          archive check: ${summarizeCheck(status.backup.check)}`);
  output.plainLine(`features  level ${status.featureLevel}: ${describeLevel(status)}`);
}

/** Says which features the cluster's level enables, and which versions can run the cluster. */
function describeLevel({ featureLevel, maxFeatureLevel = featureLevel }: StatusReply): string {
  const release = releaseOfLevel(featureLevel);
  if (release === undefined) return "the cluster is newer than this program; upgrade pika to see all of its features";
  const parts = [`all features of version ${release} are on`, "older versions cannot run this cluster"];
  if (maxFeatureLevel > featureLevel)
    parts.push(
      `level ${maxFeatureLevel} follows once all processes are upgraded and have been healthy for a while, unless spec.featureLevel holds it back`,
    );
  return parts.join("; ");
}

/** Prints when the nodes' disks are forecast to be full, the soonest first. */
function printForecasts(nodes: readonly NodeReply[], output: Output): void {
  const filling = nodes
    .flatMap(({ name, diskForecast }) => (diskForecast?.fullInSeconds ? [{ name, ...diskForecast }] : []))
    .sort((a, b) => a.fullInSeconds - b.fullInSeconds)
    .map((one) => `${one.name} is ${describeForecast(one)}`);
  if (filling.length > 0) output.plainLine(`disks     at the present rate, ${joinNames(filling)}`);
}

function readinessOf({ isSettling, isReady, findings }: StatusReply): string {
  if (isSettling) return "not known yet";
  if (hasWriteFault(findings)) return "not ready: writes fail";
  return isReady ? "ready" : "not ready";
}

/** Prints the nodes. A retired node is listed only while slots still refer to it, because the managers remember it for ever. */
function printNodes(all: readonly NodeReply[], output: Output): void {
  const nodes = all.filter(({ state, replicas }) => state !== "retired" || replicas > 0);
  const hasMachines = nodes.some(({ machine }) => machine !== undefined);
  const columns = ["NODE", "CLIENTS", "ZONE", "STATE", "LEADS", "REPLICAS", "OPS/S", "MEMORY", "DISK", "ENGINE"];
  output.table(
    [...columns, ...(hasMachines ? ["MACHINE"] : [])],
    nodes.map((node) => [...nodeRow(node, nodeStateOf(node)), ...(hasMachines ? [machineOf(node)] : [])]),
  );
}

/** The text of the STATE column. It contains no spaces, so that scripts can split the columns. */
function stateOf({ state, isRelieved, isBarred }: NodeReply, word: NodeStateWord): string {
  if (word === "retired") return word;
  return [
    ...(state === "active" ? [word] : word === "ready" ? [state] : [word, state]),
    ...(isRelieved ? ["leaders-evicted"] : []),
    ...(isBarred ? ["lease-revoked"] : []),
  ].join(",");
}

function nodeRow(node: NodeReply, word: NodeStateWord): string[] {
  // Show no load for a node that is down or retired, because its last report is stale.
  const load = word === "down" || word === "retired" ? null : node.load;
  return [
    node.name,
    hostPort(node.announceHost, node.announcePort),
    node.zone === "" ? "-" : node.zone,
    stateOf(node, word),
    `${node.leads}`,
    `${node.replicas}`,
    load && word !== "busy" ? `${Math.round(load.executedPerSecond ?? load.opsPerSecond)}` : "-",
    load ? formatBytes(usedMemoryOf(load)) : "-",
    load ? formatBytes(load.diskBytes) : "-",
    (word === "retired" ? undefined : engineOf(node.load)) ?? "-",
  ];
}

function machineOf({ machine = "-", machineZone }: NodeReply): string {
  return machineZone === undefined ? machine : `${machine} (${machineZone})`;
}

function tableRow(table: TableReply): string[] {
  return [
    table.name,
    tableReadinessOf(table),
    `${table.isSettling ? "≥" : ""}${table.slots.withLeader}/${table.slots.total}`,
    `${table.replicas}`,
    table.spec.passwordHashes.length > 0 ? "yes" : "NONE",
    `${countMarkOf(table)}${table.keys}`,
    `${countMarkOf(table)}${formatBytes(table.bytes)}`,
    table.isTogether === undefined ? "spread" : table.isTogether ? "together" : "gathering",
    `${table.slots.migrating ?? 0}`,
    describeMode(table),
  ];
}

function tableReadinessOf(table: TableReply): string {
  const { isSettling, isReady, restore } = table;
  if (isSettling) return "?";
  if (restore?.state === "restoring") return "restoring";
  return findUnfilledState(table) ?? (isReady ? "yes" : "no");
}
