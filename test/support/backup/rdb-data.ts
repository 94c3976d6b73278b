/** Data for tests of RDB files: every type in its small and its large encodings, and a way to compare two servers. */

import { Prng } from "../../../node/base/prng.ts";
import { drawValue } from "../commands/random-values.ts";
import { readAll, type TestEnd } from "./import-bench.ts";

export const LIBRARY = "#!lua name=greetings\nredis.register_function('hello', function() return 'hi' end)";
export const FAR_MS = 4_000_000_000_123;
const DATABASES = ["0", "3", "15"];

export function numbered(count: number, prefix = ""): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`);
}

async function sendAll(end: TestEnd, commands: readonly (readonly string[])[]): Promise<void> {
  const error = (await end.send(commands)).find((reply) => Object.hasOwn(Object(reply), "error"));
  if (error !== undefined) throw new Error(JSON.stringify(error));
}

/** Writes 40 random and fixed keys to three databases, and loads a function library. */
export async function fillSmall(end: TestEnd, seed: number): Promise<void> {
  const random = new Prng(seed);
  for (const [index, key] of ["", "\xff\r\n{}", "12345", ...numbered(30, "key ")].entries()) {
    const expiry = index % 3 === 0 ? [["PEXPIREAT", key, String(FAR_MS + index)]] : [];
    await end.send([...drawValue(random, key, [1, 5, 140, 600]), ...expiry]);
  }
  await sendAll(end, [
    ["SADD", "numbers", "1", "-70000", "5000000000"],
    ["ZADD", "scores", "-inf", "low", "inf", "high", "0.1", "tenth"],
    ["SET", "compressed", "abc".repeat(1000)],
    ["SET", "empty", ""],
    ["XADD", "empty stream", "MAXLEN", "0", "*", "f", "v"],
    ["FUNCTION", "LOAD", LIBRARY],
    ...["3", "15"].flatMap((database) => [
      ["SELECT", database],
      ["SET", "k", database, "PXAT", String(FAR_MS)],
    ]),
    ["SELECT", "0"],
  ]);
}

/** Writes six keys, one of each type. Each is too large to be imported with a single RESTORE. */
export async function fillLarge(end: TestEnd): Promise<void> {
  const wide = numbered(1200).map((name) => name.padEnd(4000, "x"));
  await sendAll(end, [
    ["SET", "large string", wide.join(""), "PXAT", String(FAR_MS)],
    ["RPUSH", "large list", ...wide, ...numbered(3000)],
    ["SADD", "large set", ...wide],
    ["HSET", "large hash", ...wide.flatMap((value, index) => [`field ${index}`, value])],
    ["ZADD", "large zset", "-inf", "low", "inf", "high", ...wide.flatMap((name, index) => [`${index}.1`, name])],
    ["PEXPIREAT", "large zset", String(FAR_MS)],
    ...wide.map((value, index) => ["XADD", "large stream", `${index + 1}-1`, index % 7 === 0 ? "other" : "f", value]),
    ["XDEL", "large stream", "1100-1"],
    ["XGROUP", "CREATE", "large stream", "idle", "$"],
    ["XGROUP", "CREATE", "large stream", "busy", "0"],
    ["XGROUP", "CREATECONSUMER", "large stream", "busy", "spare"],
    ...numbered(6).map((turn) => [
      "XREADGROUP",
      "GROUP",
      "busy",
      `c${Number(turn) % 2}`,
      "COUNT",
      "20",
      "STREAMS",
      "large stream",
      ">",
    ]),
    ["XCLAIM", "large stream", "busy", "c1", "0", "3-1", "RETRYCOUNT", "9", "JUSTID"],
    ["XACK", "large stream", "busy", "5-1"],
  ]);
}

/**
 * Returns all keys in the databases that `fillSmall` uses, with value digests and exact expiries, and the reply of its function.
 */
export async function readEverything(end: TestEnd): Promise<unknown> {
  const databases: unknown[] = [];
  for (const database of DATABASES) {
    await end.ask("SELECT", database);
    const values = await readAll(end);
    const expiries = await end.send(
      Object.keys(values)
        .sort()
        .map((key) => ["PEXPIRETIME", key])
        .concat([["PING"]]),
    );
    databases.push({ values, expiries });
  }
  await end.ask("SELECT", "0");
  return { databases, greeting: await end.ask("FCALL", "hello", "0") };
}
