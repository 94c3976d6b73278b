/**
 * Sample data that needs feature level 2: streams with consumer groups, bitmaps, HyperLogLogs, geo indexes, Pika's own commands,
 * numbered databases, scripts and function libraries. Like sample-data.ts, it has two parts.
 */

import type { Redis } from "ioredis";
import { type Command, collections, FAR, LARGE, send } from "./sample-data.ts";

/** Returns the code of a function library. Its only function is named like the library, and returns `version`. */
function library(name: string, version: number): string {
  const flags = "flags={'no-writes'}, description='for tests'";
  return `#!lua name=${name}\nredis.register_function{function_name='${name}', callback=function() return ${version} end, ${flags}}`;
}

function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}

/** Returns commands that create a stream with two groups, pending entries, an idle consumer, and a deleted pending entry. */
function stream(key: string, count: number): Command[] {
  return [
    ...range(count).map((i): Command => ["XADD", key, `${1000 + i}-${i % 3}`, "n", `${i}`, `field ${i % 4}`, ""]),
    ["XGROUP", "CREATE", key, "workers", "0"],
    ["XGROUP", "CREATE", key, "late", "$"],
    ["XREADGROUP", "GROUP", "workers", "alice", "COUNT", "3", "STREAMS", key, ">"],
    ["XREADGROUP", "GROUP", "workers", "bob", "COUNT", `${count >> 1}`, "STREAMS", key, ">"],
    ["XGROUP", "CREATECONSUMER", key, "workers", "idle"],
    ["XACK", key, "workers", "1000-0"],
    ["XDEL", key, "1001-1"],
  ];
}

export async function writeFirstAtLevelTwo(redis: Redis): Promise<void> {
  const places = range(LARGE).flatMap((i) => [`${(i % 359) - 179.25}`, `${(i % 167) - 83.5}`, `place ${i}`]);
  await send(redis, [
    ...stream("small-stream", 8),
    ...stream("large-stream", 300),
    ["XGROUP", "CREATE", "empty-stream", "workers", "$", "MKSTREAM"],
    ["SETBIT", "small-bitmap", "13", "1"],
    ["SETBIT", "large-bitmap", "1000003", "1"],
    ["BITFIELD", "large-bitmap", "SET", "i33", "500001", "-77"],
    ["PFADD", "sparse-hll", "a", "b", "c"],
    ["PFADD", "dense-hll", ...range(5000).map(String)],
    ["GEOADD", "small-geo", ...places.slice(0, 9)],
    ["GEOADD", "large-geo", ...places],
    ["PKSETEXAT", "pika-expiring", "2147483000", "until 2038"],
    ["SET", "pika-compared", "old"],
    ["SET", "pika-deleted", "old"],
    ...["kept", "replaced", "deleted"].map((name): Command => ["FUNCTION", "LOAD", library(name, 1)]),
    ["SELECT", "1"],
    ["SET", "plain", "in database 1", "EXAT", `${FAR}`],
    ...collections("swapped", 90),
    ["SELECT", "2"],
    ...collections("flushed", 90),
    ["SELECT", "15"],
    ...stream("last-stream", 8),
    ["SELECT", "0"],
  ]);
}

export async function writeSecondAtLevelTwo(redis: Redis): Promise<void> {
  await send(redis, [
    ["XCLAIM", "large-stream", "workers", "carol", "0", "1004-1", "RETRYCOUNT", "5"],
    ["XREADGROUP", "GROUP", "workers", "alice", "COUNT", "7", "STREAMS", "large-stream", ">"],
    ["XADD", "large-stream", "MAXLEN", "280", "*", "only", "in the log"],
    ["EXPIREAT", "small-stream", `${FAR}`],
    ["SETBIT", "large-bitmap", "7", "1"],
    ["BITOP", "NOT", "{small-bitmap} inverted", "small-bitmap"],
    ["PFADD", "dense-hll", "late"],
    ["PFMERGE", "{sparse-hll} merged", "sparse-hll"],
    ["GEOADD", "large-geo", "13.4", "52.5", "place 5"],
    ["SET", "pika-compared", "new", "VX", "old"],
    ["DELVX", "pika-deleted", "old"],
    ["EVAL", "redis.call('rpush', KEYS[1], 'a', 'b'); return redis.call('lpop', KEYS[1])", "1", "scripted"],
    ["FUNCTION", "LOAD", "REPLACE", library("replaced", 2)],
    ["FUNCTION", "DELETE", "deleted"],
    ["MOVE", "small-set", "3"],
    ["COPY", "large-zset", "large-zset", "DB", "3"],
    ["SWAPDB", "1", "4"],
    ["SELECT", "2"],
    ["FLUSHDB"],
    ["SET", "after-flush", "value"],
    ["SELECT", "0"],
  ]);
}

/** Writes that span slots, for a table whose slots have one leader. */
export async function writeAcrossSlots(redis: Redis): Promise<void> {
  await send(redis, [
    ["MULTI"],
    ...range(20).map((i): Command => ["SET", `transaction ${i}`, `${i}`]),
    ["EXEC"],
    ["RENAME", "late-zset", "renamed-zset"],
    ["EVAL", "for i = 1, 20 do redis.call('set', 'script ' .. i, i) end", "0"],
  ]);
}
