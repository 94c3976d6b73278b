/** `pika status --table`: one table's slots by node, its quota and backup, its slow commands, and its hottest and largest keys. */

import { codeOf } from "../../../node/base/errors.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatFineShare } from "../../../node/base/text/format-share.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { andMore } from "../../../node/base/text/list-some.ts";
import type { BackupStatus } from "../../../node/meta/api/backup-api.ts";
import {
  type KeysReply,
  MAX_KEY_BYTES,
  NO_TRAFFIC,
  type SlotsReply,
  type SlowCommandsReply,
  type Traffic,
} from "../../../node/meta/api/insight-api.ts";
import type { NodeReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import { countMarkOf, PARTIAL_COUNT_NOTE } from "../../../node/meta/tables/key-count.ts";
import { describeMode } from "../../api/v1alpha1/table/consistency.ts";
import { nodeStateOf } from "../../diagnosis/node-state.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import { listProgress, printArchive } from "../backup/backup-status.ts";
import type { Output } from "../output.ts";
import { CHECK_CODES, type CheckCode, checkSlots } from "./check.ts";
import { printProblems, printRemarks } from "./findings-text.ts";
import { describeMissing, describeSlots, quoteKey } from "./insight-text.ts";
import { describeOrderedKeys } from "./ordered-tables.ts";
import { describeWrites } from "./read-only-tables.ts";
import { findUnfilledState, printStandbys } from "./standby-tables.ts";
import type { StatusOptions } from "./status.ts";
import { printQuotas } from "./table-limits.ts";
import { describeThreadShare, formatNodeShare } from "./thread-shares.ts";

/** The maximum number of rows in each list of the text output. The JSON output can have more. */
const MAX_ROWS = 10;
const MAX_COMMAND_LENGTH = 120;

export type TableStatusSource = Pick<
  ManagerClient,
  "table" | "status" | "nodes" | "live" | "tableSlots" | "tableKeys" | "slowCommands"
>;

/** The figures that the managers collect from the nodes on request. */
interface TableDetails {
  readonly traffic: Traffic;
  readonly slots: SlotsReply;
  /** The table's hottest and largest keys. Undefined with the read-only token, which may not see them. */
  readonly keys: KeysReply | undefined;
  readonly slowCommands: SlowCommandsReply;
}

/**
 * Fetches and prints a table's status. Returns the exit code for `--check`.
 * @throws the client's OperatingError if no manager answers, or there is no such table.
 */
export async function runTableStatus(
  source: TableStatusSource,
  options: Pick<StatusOptions, "isJson" | "target"> & { readonly table: string },
  output: Output,
): Promise<CheckCode> {
  const table = await source.table(options.table);
  const [status, nodes, details] = await Promise.all([
    source.status(),
    source.nodes(),
    readDetails(source, table.name),
  ]);
  const { findings } = table;
  const backup = status.backup && {
    ...status.backup,
    tables: status.backup.tables.filter(({ id }) => id === table.id),
  };
  const isUnfilled = !table.isSettling && findUnfilledState(table) !== undefined;
  const code = isUnfilled ? CHECK_CODES.unserved : checkSlots(table);
  if (options.isJson) {
    output.line(JSON.stringify({ table, backup, ...details, findings }, null, 2));
    return code;
  }
  printProblems(findings, options.target, output);
  printHead({ table, backup, details }, output);
  printStandbys([table], output);
  printSlots(details.slots, { table, members: nodes }, output);
  printQuotas([table], output);
  if (backup) printArchive(backup, [], output);
  printSlowCommands(details.slowCommands, output);
  if (details.keys) printKeys(details.keys, output);
  printRemarks({ findings, others: [...listProgress([], [table]), ...describeGaps(details)] }, options.target, output);
  return code;
}

async function readDetails(source: TableStatusSource, name: string): Promise<TableDetails> {
  const [live, slots, keys, slowCommands] = await Promise.all([
    source.live(),
    source.tableSlots(name),
    source.tableKeys(name).catch(ignoreReadOnly),
    source.slowCommands(name),
  ]);
  const { name: _, ...traffic } = live.tables.find((table) => table.name === name) ?? { name, ...NO_TRAFFIC };
  return { traffic, slots, keys, slowCommands };
}

function printHead(
  what: {
    readonly table: TableReply;
    readonly backup: BackupStatus | undefined;
    readonly details: TableDetails;
  },
  output: Output,
): void {
  const { table, backup, details } = what;
  const readiness = table.isSettling
    ? "not known yet"
    : (findUnfilledState(table) ?? (table.isReady ? "ready" : "not ready"));
  const mode = describeMode({ mode: table.mode });
  output.line(`table     ${table.name}   ${readiness}   ${mode}, ${countOf(table.replicas, "replica")}`);
  const mark = countMarkOf(table);
  const caveat =
    (table.spec.keyCount === "Approximate" ? " (keyCount Approximate: both can be too high)" : "") +
    (table.isCountPartial ? ` (${PARTIAL_COUNT_NOTE})` : "");
  output.line(`data      ${mark}${countOf(table.keys, "key")}, ${mark}${formatBytes(table.bytes)}${caveat}`);
  output.line(`slots     ${describeSlots(table)}`);
  if (table.spec.passwordHashes.length === 0) output.line("password  NONE: clients need no password for this table");
  if (table.readOnly) output.line(`writes    ${describeWrites(table.readOnly)}`);
  if (table.spec.modules) output.line(`modules   ${table.spec.modules.join(", ")}`);
  const order = describeOrderedKeys(table);
  if (order !== undefined) output.line(`ordered   ${order}`);
  output.line(`lag       ${describeLag(details.slots)}`);
  output.line(`traffic   ${describeTraffic(details.traffic)}`);
  output.line(`thread    ${describeThreadShare(table)}`);
  if (table.spec.quota === undefined) output.line("quota     none");
  if (!backup?.tables.length)
    output.line(`backup    ${backup?.health === "unknown" ? "not known yet" : "not archived"}`);
}

function describeLag({ lagEntries }: SlotsReply): string {
  const most = lagEntries.reduce((highest, lag) => Math.max(highest, lag), 0);
  if (most === 0) return "none";
  const count = lagEntries.filter((lag) => lag > 0).length;
  const entries = countOf(most, "entry");
  return `followers are behind in ${countOf(count, "slot")}, most in slot ${lagEntries.indexOf(most)} by ${entries}`;
}

function describeTraffic({ commandsPerSecond, errorsPerSecond, clients, latencyMs }: Traffic): string {
  const latency = latencyMs ? `, p50 ${latencyMs.p50} ms, p99 ${latencyMs.p99} ms` : "";
  return `${commandsPerSecond} commands/s, ${errorsPerSecond} errors/s, ${countOf(clients, "client")}${latency}`;
}

function printSlots(
  { nodes, moves }: SlotsReply,
  { table, members }: { readonly table: TableReply; readonly members: readonly NodeReply[] },
  output: Output,
): void {
  if (nodes.length === 0) return;
  const states = new Map(members.map((node) => [node.name, nodeStateOf(node)]));
  const shares = new Map(members.map((node) => [node.name, formatNodeShare(node, table)]));
  output.line();
  output.table(
    ["NODE", "STATE", "LEADS", "FOLLOWS", "LEARNS", "OUT OF SYNC", "SIZE", "KEYS LED", "OPS/S", "THREAD"],
    nodes.map((node) => [
      node.name,
      states.get(node.name) ?? "unknown",
      ...[node.leads, node.follows, node.learns, node.outOfSync].map(String),
      formatBytes(node.bytes),
      `${node.keys ?? "-"}`,
      `${node.opsPerSecond}`,
      shares.get(node.name) ?? "-",
    ]),
  );
  if (moves.length === 0) return;
  output.line();
  output.table(
    ["MOVING SLOT", "FROM", "TO", "STAGE", "COPIED"],
    moves
      .slice(0, MAX_ROWS)
      .map(({ slot, from, to, stage, bytes, copiedBytes }) => [
        `${slot}`,
        from,
        to ?? "-",
        stage,
        `${formatBytes(copiedBytes)} of ${formatBytes(bytes)}`,
      ]),
  );
  for (const line of andMore(moves.length - MAX_ROWS)) output.line(line);
}

function ignoreReadOnly(error: unknown): undefined {
  if (codeOf(error) !== "ReadOnly") throw error;
  return undefined;
}

function printSlowCommands({ commands }: SlowCommandsReply, output: Output): void {
  const rows = commands.map(({ atMs, durationMicros, node, client, args }) => {
    const line = args.map((arg) => (/^[^ "]+$/.test(arg) ? arg : quoteKey(arg))).join(" ");
    const shown = line.length > MAX_COMMAND_LENGTH ? `${line.slice(0, MAX_COMMAND_LENGTH - 1).toWellFormed()}…` : line;
    return [formatTime(atMs).replace(".000", ""), `${(durationMicros / 1000).toFixed(1)} ms`, node, client, shown];
  });
  printList({ title: "slow commands", headings: ["TIME", "TOOK", "NODE", "CLIENT", "COMMAND"], rows }, output);
}

function printKeys({ hot, large, sampledKeys, totalKeys }: KeysReply, output: Output): void {
  const place = ({ database, slot, node, key, keyBytes }: KeysReply["hot" | "large"][number]) => [
    `${database}`,
    `${slot}`,
    node,
    keyBytes > MAX_KEY_BYTES ? `${quoteKey(key)}… (${keyBytes} bytes)` : quoteKey(key),
  ];
  const headings = ["DB", "SLOT", "NODE", "KEY"];
  const hottest = hot.map((key) => [
    `${key.opsPerSecond}`,
    `±${key.errorPerSecond}`,
    formatFineShare(key.share),
    ...place(key),
  ]);
  printList(
    { title: "hottest keys (sampled)", headings: ["OPS/S", "ERROR", "SHARE", ...headings], rows: hottest },
    output,
  );
  const title = `largest keys (of those in recent use, and ${sampledKeys} of ${totalKeys} drawn at random)`;
  const rows = large.map((key) => [formatBytes(key.sizeBytes), key.type, ...place(key)]);
  printList({ title, headings: ["SIZE", "TYPE", ...headings], rows }, output);
}

function printList(
  list: { readonly title: string; readonly headings: readonly string[]; readonly rows: readonly string[][] },
  output: Output,
): void {
  output.line();
  output.line(`${list.title}:${list.rows.length === 0 ? " none" : ""}`);
  if (list.rows.length > 0) output.table(list.headings, list.rows.slice(0, MAX_ROWS));
}

function describeGaps({ slots, keys, slowCommands }: TableDetails): string[] {
  return [
    ...describeMissing([slots, keys, slowCommands].flatMap((reply) => reply?.missing ?? [])),
    ...(keys ? [] : ["note: the read-only token shows no hot or large keys, and no arguments of slow commands"]),
  ];
}
