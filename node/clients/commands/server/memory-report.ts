/**
 * The MEMORY subcommands that describe the node. MEMORY STATS reports the figures of INFO memory under its own names.
 * The allocator figures describe V8. MEMORY USAGE is in memory.ts.
 * Source: redis.io/docs/latest/commands/memory-stats.
 */

import type { Argv } from "../../../base/argv.ts";
import type { LaterReply } from "../../../commands/table/command.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { answerHelp } from "../help-reply.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, answerOk, defineSessionCommands } from "../session-rows.ts";

type Figure = readonly [name: string, value: number, kind: "whole" | "fraction"];

/** Returns the fields of MEMORY STATS that follow `db.0`. Without `keyCount`, those that depend on it are left out. */
function figuresOf(session: Session, keyCount: number | undefined): readonly Figure[] {
  const lines = session.node.infoLines("memory");
  const of = (name: string) => Number.parseFloat(String(lines[name] ?? 0));
  const whole = (name: string, field: string): Figure => [name, of(field), "whole"];
  const fraction = (name: string, field: string): Figure => [name, of(field), "fraction"];
  // The extra fields of Redis 7.4 are always 0, because they measure structures that do not exist here.
  const since74 = (names: readonly string[]) =>
    session.access.table.isRedis74 ? names.map((name): Figure => [name, 0, "whole"]) : [];
  const ofKeys = (count: number): Figure[] => [
    ["keys.count", count, "whole"],
    ["keys.bytes-per-key", count === 0 ? 0 : Math.floor(of("used_memory_dataset") / count), "whole"],
  ];
  return [
    whole("overhead.total", "used_memory_overhead"),
    ...since74(["overhead.db.hashtable.lut", "overhead.db.hashtable.rehashing", "db.dict.rehashing.count"]),
    ...(keyCount === undefined ? [] : ofKeys(keyCount)),
    whole("dataset.bytes", "used_memory_dataset"),
    fraction("dataset.percentage", "used_memory_dataset_perc"),
    fraction("peak.percentage", "used_memory_peak_perc"),
    whole("allocator.allocated", "allocator_allocated"),
    whole("allocator.active", "allocator_active"),
    whole("allocator.resident", "allocator_resident"),
    ...since74(["allocator.muzzy"]),
    fraction("allocator-fragmentation.ratio", "allocator_frag_ratio"),
    whole("allocator-fragmentation.bytes", "allocator_frag_bytes"),
    fraction("allocator-rss.ratio", "allocator_rss_ratio"),
    whole("allocator-rss.bytes", "allocator_rss_bytes"),
    fraction("rss-overhead.ratio", "rss_overhead_ratio"),
    whole("rss-overhead.bytes", "rss_overhead_bytes"),
    fraction("fragmentation", "mem_fragmentation_ratio"),
    whole("fragmentation.bytes", "mem_fragmentation_bytes"),
  ];
}

/** The first fields of MEMORY STATS, in Redis's order, each mapped to its field in INFO memory. */
const PARTS: Readonly<Record<string, string>> = {
  "peak.allocated": "used_memory_peak",
  "total.allocated": "used_memory",
  "startup.allocated": "used_memory_startup",
  "replication.backlog": "mem_replication_backlog",
  "clients.slaves": "mem_clients_slaves",
  "clients.normal": "mem_clients_normal",
  "cluster.links": "mem_cluster_links",
  "aof.buffer": "mem_aof_buffer",
  "lua.caches": "used_memory_scripts_eval",
  "functions.caches": "used_memory_functions",
};
const TABLE_PARTS = ["overhead.hashtable.main", "overhead.hashtable.expires", "overhead.hashtable.slot-to-keys"];

async function stats(session: Session): Promise<LaterReply> {
  const keyCount = await session.node.countKeys();
  const lines = session.node.infoLines("memory");
  const figures = figuresOf(session, keyCount);
  return (reply) => {
    reply.map(Object.keys(PARTS).length + 1 + figures.length);
    for (const [name, field] of Object.entries(PARTS)) replyFigure(reply, [name, Number(lines[field] ?? 0), "whole"]);
    // Report 0 for Redis's hash table overheads of `db.0`. Here a database has no hash table of its own, because all keys share
    // the cache's index.
    reply.bulkText("db.0");
    reply.map(TABLE_PARTS.length);
    for (const name of TABLE_PARTS) replyFigure(reply, [name, 0, "whole"]);
    for (const figure of figures) replyFigure(reply, figure);
  };
}

function replyFigure(reply: ReplyWriter, [name, value, kind]: Figure): void {
  reply.bulkText(name);
  if (kind === "whole") reply.integer(value);
  else reply.double(value);
}

/** The `mem_fragmentation_ratio` above which MEMORY DOCTOR reports a problem. */
const LARGE_GAP = 1.5;

function doctor(session: Session, _argv: Argv, reply: ReplyWriter): void {
  const lines = session.node.infoLines("memory");
  const of = (name: string) => Number.parseFloat(String(lines[name] ?? 0));
  const found: string[] = [];
  if (of("mem_fragmentation_ratio") > LARGE_GAP) {
    found.push(
      `The process holds ${lines.used_memory_rss_human}, of which ${lines.used_memory_human} are in use: V8 and the ` +
        "storage engine's block cache keep the rest for reuse.",
    );
  }
  if (of("mem_clients_normal") > of("used_memory_dataset")) {
    found.push("Client buffers use more memory than cached data: see tot-mem in CLIENT LIST.");
  }
  const text = found.length === 0 ? ["No memory problem was found."] : found;
  reply.verbatim("txt", `${text.join("\n")}\n`);
}

function mallocStats(session: Session, _argv: Argv, reply: ReplyWriter): void {
  reply.verbatim("txt", session.node.describeHeap());
}

const memoryHelp = answerHelp("MEMORY", [
  ["DOCTOR", "Report memory problems of the node."],
  ["MALLOC-STATS", "Return V8's heap statistics."],
  ["PURGE", "Return OK. Memory is released automatically."],
  ["STATS", "Return the node's memory usage by purpose."],
  ["USAGE <key> [SAMPLES <count>]", "Estimate the bytes of the key and its value."],
]);

export const memoryCommands = defineSessionCommands("server", [
  {
    name: "memory|stats",
    arity: 2,
    flags: ANY_TIME,
    execute: stats,
    traits: ["inScriptsWithTable"],
    docs: "4.0.0 | O(1) | What the node's memory is used for.",
  },
  {
    name: "memory|doctor",
    arity: 2,
    flags: ANY_TIME,
    execute: doctor,
    traits: ["inScriptsWithTable"],
    docs: "4.0.0 | O(1) | Says what is unusual about the node's memory.",
  },
  {
    name: "memory|malloc-stats",
    arity: 2,
    flags: ANY_TIME,
    execute: mallocStats,
    traits: ["inScriptsWithTable"],
    docs: "4.0.0 | O(1) | What V8 says of its heap.",
  },
  {
    name: "memory|purge",
    arity: 2,
    flags: ANY_TIME,
    execute: answerOk,
    traits: ["inScriptsWithTable"],
    docs: "4.0.0 | O(1) | Answers OK: V8 gives memory back by itself.",
  },
  {
    name: "memory|help",
    arity: 2,
    flags: ANY_TIME,
    execute: memoryHelp,
    traits: ["inScripts"],
    docs: "4.0.0 | O(1) | Lists the subcommands.",
  },
]);
