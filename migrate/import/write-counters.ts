/**
 * Reads the counters that show whether clients have written to a server between two moments. None of them counts expiries.
 * - A table: the positions of its logs.
 * - Redis and Valkey: `rdb_changes_since_last_save`, and the calls of write commands, because a save resets the former.
 * - Kvrocks and Pika: the position of the replication log.
 */

import { z } from "zod";
import type { ClusterNode } from "../../operator/redis/link.ts";
import { itemsOf, type Server, unlessRefused } from "../../operator/redis/server.ts";
import { findMasters, type ServerFacts } from "../../operator/redis/survey.ts";
import { compareLogs, logReadingSchema, readLogs } from "../../operator/redis/table-logs.ts";
import { parseInfo } from "./feeds/master-state.ts";

const callsSchema = z.object({
  /** The successful calls of write commands, except FUNCTION. */
  writeCount: z.number(),
  /** The part of `writeCount` by which a master can also send expiries to its replicas. */
  removalCount: z.number(),
  /** The calls of commands that the server does not describe, such as renamed ones. */
  unknownCount: z.number(),
});

/** A field is missing if the server does not have it, or hides it from this user. */
const masterSchema = z.object({
  identity: z.string(),
  isReplica: z.boolean().optional(),
  logPosition: z.string().optional(),
  unsavedCount: z.number().optional(),
  /** Changes with each save, which resets `unsavedCount`. */
  lastSave: z.string().optional(),
  calls: callsSchema.optional(),
});

export const writeCountersSchema = z.object({ logs: logReadingSchema.optional(), masters: z.array(masterSchema) });

export type WriteCounters = z.infer<typeof writeCountersSchema>;
type MasterCounters = z.infer<typeof masterSchema>;

/** Whether clients have written between two readings, or the reason why the readings cannot show that. */
export type WriteFinding = boolean | { readonly doubt: string };

const REPLY_BYTES = 16 * 1024 * 1024;
const REMOVALS = ["del", "unlink", "hdel"];
const HIDDEN_LOGS = { doubt: "it refuses PIKA LOGS, or is a standby" };
const NEW_LEADER = { doubt: "one of its leaders has changed" };
const NEW_MASTER = { doubt: "it has restarted, failed over or changed its masters" };

export async function readWriteCounters(server: Server, facts: ServerFacts): Promise<WriteCounters> {
  if (facts.product === "Pika cluster") return { logs: await readLogs(server, facts), masters: [] };
  const read = facts.product === "Kvrocks" ? readKvrocks : facts.product === "Pika" ? readPika : readRedis;
  const masters = await findMasters(server, facts);
  return {
    masters: await Promise.all(
      masters.map(async ({ node, identity }) => ({ identity, ...(await read(server, node)) })),
    ),
  };
}

/** Returns whether any client has written to any database of the server between the two readings. */
export function findWrites(before: WriteCounters, now: WriteCounters): WriteFinding {
  if (now.masters.length === 0) {
    const logged = compareLogs(before.logs, now.logs);
    if (logged === undefined) return HIDDEN_LOGS;
    return logged.writeCount > 0 || (logged.isComplete ? false : NEW_LEADER);
  }
  const findings = pairMasters(before, now).map((pair) => (pair ? findMasterWrites(...pair) : NEW_MASTER));
  return findings.includes(true) || (findings.find(Boolean) ?? false);
}

/** Counts a table's logged writes, or another server's calls of write commands, between the two readings. */
export function countWrites(before: WriteCounters, now: WriteCounters): number | { readonly doubt: string } {
  if (now.masters.length === 0) {
    const logged = compareLogs(before.logs, now.logs);
    if (logged === undefined) return HIDDEN_LOGS;
    return logged.isComplete ? logged.writeCount : NEW_LEADER;
  }
  let count = 0;
  for (const pair of pairMasters(before, now)) {
    if (pair === undefined) return NEW_MASTER;
    const calls = subtractCalls(...pair);
    if (calls?.unknownCount !== 0) return { doubt: "INFO commandstats and COMMAND INFO do not show its writes" };
    count += calls.writeCount;
  }
  return count;
}

/** Pairs each master's two readings. A master that only one reading has gives undefined. */
function pairMasters(before: WriteCounters, now: WriteCounters): ([MasterCounters, MasterCounters] | undefined)[] {
  const identities = new Set([...before.masters, ...now.masters].map(({ identity }) => identity));
  return [...identities].map((identity) => {
    const [one, other] = [before, now].map(({ masters }) => masters.find((master) => master.identity === identity));
    return one && other && [one, other];
  });
}

function findMasterWrites(before: MasterCounters, now: MasterCounters): WriteFinding {
  if (before.logPosition !== undefined && now.logPosition !== undefined) return before.logPosition !== now.logPosition;
  const growth = (now.unsavedCount ?? Number.NaN) - (before.unsavedCount ?? Number.NaN);
  if (growth === 0 && before.lastSave === now.lastSave) return false;
  const calls = subtractCalls(before, now);
  const isChanged = growth > 0 || (calls !== undefined && calls.writeCount > 0);
  if (isChanged && now.isReplica && calls?.writeCount === calls?.removalCount)
    return { doubt: "it is a replica, which counts expiries as deletions" };
  if (isChanged) return true;
  return calls?.unknownCount === 0 ? false : { doubt: "it hides or has reset its counters of writes" };
}

/** Returns undefined if a reading lacks the calls, or if CONFIG RESETSTAT has lowered them. */
function subtractCalls({ calls: before }: MasterCounters, { calls: now }: MasterCounters): MasterCounters["calls"] {
  if (before === undefined || now === undefined) return undefined;
  const growth = {
    writeCount: now.writeCount - before.writeCount,
    removalCount: now.removalCount - before.removalCount,
    unknownCount: now.unknownCount - before.unknownCount,
  };
  return Math.min(...Object.values(growth)) < 0 ? undefined : growth;
}

async function readSection(server: Server, node: ClusterNode, section: string): Promise<string> {
  return String((await unlessRefused(server.callAt(node, ["INFO", section], REPLY_BYTES))) ?? "");
}

async function readRedis(server: Server, node: ClusterNode): Promise<Omit<MasterCounters, "identity">> {
  const sections = ["persistence", "replication", "commandstats"];
  const info = parseInfo((await Promise.all(sections.map((name) => readSection(server, node, name)))).join("\n"));
  const unsaved = info.get("rdb_changes_since_last_save");
  return {
    isReplica: info.get("role") === "slave",
    unsavedCount: unsaved === undefined ? undefined : Number(unsaved),
    lastSave: `${info.get("rdb_last_save_time")} ${info.get("rdb_saves")}`,
    calls: await countCalls(server, node, info),
  };
}

/** Sums the lines of INFO commandstats. COMMAND INFO says which of the commands are writes. */
async function countCalls(
  server: Server,
  node: ClusterNode,
  info: ReadonlyMap<string, string>,
): Promise<MasterCounters["calls"]> {
  const names = [...info.keys()].flatMap((field) => /^cmdstat_(?!function)(.+)/.exec(field)?.[1] ?? []);
  if (names.length === 0) return undefined;
  const rows = await unlessRefused(server.callAt(node, ["COMMAND", "INFO", ...names], REPLY_BYTES).then(itemsOf));
  if (rows === undefined) return undefined;
  const calls = { writeCount: 0, removalCount: 0, unknownCount: 0 };
  for (const [index, name] of names.entries()) {
    const line = info.get(`cmdstat_${name}`) ?? "";
    const count = Number(/^calls=(\d+)/.exec(line)?.[1] ?? 0) - Number(/failed_calls=(\d+)/.exec(line)?.[1] ?? 0);
    const row = rows[index];
    // CONFIG RESETSTAT can hide writes, so it counts as an unknown command.
    if (!Array.isArray(row) || name === "config|resetstat") calls.unknownCount += count;
    else if (itemsOf(row[2]).map(String).includes("write")) calls.writeCount += count;
    if (REMOVALS.includes(name)) calls.removalCount += count;
  }
  return calls;
}

/** Reads the sequence number of the last write in Kvrocks's database. */
async function readKvrocks(server: Server, node: ClusterNode): Promise<Omit<MasterCounters, "identity">> {
  return { logPosition: parseInfo(await readSection(server, node, "replication")).get("master_repl_offset") };
}

/** Reads the binlog's offsets. Pika 3.0 has them in INFO log. They stand still if the binlog is off. */
async function readPika(server: Server, node: ClusterNode): Promise<Omit<MasterCounters, "identity">> {
  const setting = await unlessRefused(server.callAt(node, ["CONFIG", "GET", "write-binlog"]).then(itemsOf));
  if (String(setting?.[1]) !== "yes") return {};
  const readOffsets = async (section: string) =>
    (await readSection(server, node, section)).match(/binlog_offset[=:]\d+ \d+/g)?.join();
  return { logPosition: (await readOffsets("replication")) ?? (await readOffsets("log")) };
}
