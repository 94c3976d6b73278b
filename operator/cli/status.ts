/** `pika status`: nodes, tables and slots of a cluster, as its manager sees them; text for people, or JSON. */

import { formatBytes } from "../../node/base/format-bytes.ts";
import type { NodeReply, StatusReply, TableReply } from "../../node/meta/manager-api.ts";
import { FAILOVER_LEVEL } from "../../node/meta/protocol-version.ts";
import { findCrowding } from "../api/v1alpha1/crowding.ts";
import { findFragility } from "../api/v1alpha1/failover.ts";
import { describeMoves } from "./move-wait.ts";
import type { Output } from "./output.ts";

export interface StatusSource {
  status(): Promise<StatusReply>;
  nodes(): Promise<readonly NodeReply[]>;
  tables(): Promise<readonly TableReply[]>;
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
  if (options.isJson) {
    output.line(JSON.stringify({ status, nodes, tables }, null, 2));
    return;
  }
  const { slots } = status;
  const readiness = status.isSettling ? "not known yet" : status.isReady ? "ready" : "not ready";
  output.line(`cluster   ${status.clusterId}   ${readiness}   epoch ${status.epoch}`);
  output.line(`manager   ${status.leader.url} leads, ${status.managers.length} in all`);
  output.line(
    `slots     ${slots.withLeader}/${slots.total} with a leader, ${slots.underReplicated} under-replicated, ${slots.lost} lost`,
  );
  if (status.moves) output.line(`moves     ${describeMoves(status.moves)}`);
  const effect = status.featureLevel < FAILOVER_LEVEL ? "no failover yet" : "with failover; no way back to 0.1.0";
  output.line(`features  level ${status.featureLevel}: ${effect}`);
  output.line();
  output.table(
    ["NODE", "CLIENTS", "ZONE", "STATE", "LEADS", "REPLICAS", "OPS/S", "MEMORY", "DISK"],
    nodes.map(nodeRow),
  );
  output.line();
  output.table(
    ["TABLE", "READY", "SLOTS", "REPLICAS", "PASSWORD", "KEYS", "SIZE", "LEADERS", "MOVING"],
    tables.map(tableRow),
  );
  const obstacles = status.moves?.obstacles.map(({ text }) => text) ?? [];
  for (const text of obstacles) output.line(`obstacle: ${text}`);
  // Those of the tables are among them.
  const notes = status.notes.filter((note) => !obstacles.includes(note));
  for (const note of [...notes, ...(options.localNotes ?? [])]) output.line(`note: ${note}`);
  for (const [cost, its] of Map.groupBy(tables, (table) => findFragility(table)?.message)) {
    if (cost !== undefined) output.line(`risk: ${its.map(({ name }) => name).join(", ")}: ${cost}`);
  }
  for (const table of tables) {
    const crowding = findCrowding(table, nodes);
    if (crowding) output.line(`risk: ${table.name}: ${crowding.message}`);
  }
  for (const { text } of status.incidents ?? []) output.line(`event: ${text}`);
}

function stateOf({ state, isAlive, isReady, isSettling }: NodeReply): string {
  if (state !== "active") return state;
  if (isSettling) return "unheard";
  if (!isAlive) return "silent";
  return isReady ? "ready" : "starting";
}

/** What a retired node said last is not true any more. */
function nodeRow(told: NodeReply): string[] {
  const node = told.state === "retired" ? { ...told, load: null, isRelieved: false } : told;
  return [
    node.name,
    `${node.announceHost}:${node.announcePort}`,
    node.zone === "" ? "-" : node.zone,
    `${stateOf(node)}${node.isRelieved ? ",relieved" : ""}${node.isBarred ? ",barred" : ""}`,
    `${node.leads}`,
    `${node.replicas}`,
    node.load ? `${Math.round(node.load.opsPerSecond)}` : "-",
    node.load ? formatBytes(node.load.memoryBytes) : "-",
    node.load ? formatBytes(node.load.diskBytes) : "-",
  ];
}

function tableRow(table: TableReply): string[] {
  return [
    table.name,
    table.isSettling ? "?" : table.isReady ? "yes" : "no",
    `${table.slots.withLeader}/${table.slots.total}`,
    `${table.replicas}`,
    table.spec.passwordHashes.length > 0 ? "yes" : "no",
    `${table.keys}`,
    formatBytes(table.bytes),
    table.isTogether === undefined ? "spread" : table.isTogether ? "together" : "gathering",
    `${table.slots.migrating ?? 0}`,
  ];
}
