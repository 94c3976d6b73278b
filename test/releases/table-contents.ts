/**
 * Reads everything that clients can see of a table, in a form that can be stored as JSON and compared. Keys are in SCAN
 * order, elements are in the order of the replies, and expiries are absolute times. Strings are latin1, with one
 * character for each byte.
 */

import type { Redis } from "ioredis";
import { FILTER_PROBES } from "./sample-level-four.ts";

/** A key with its value and expiries. */
export interface KeyContents {
  readonly key: string;
  /** The number of the key's database. Absent for database 0. */
  readonly database?: number;
  readonly type: string;
  /** The expiry as a Unix time in ms, or -1 if the key does not expire. */
  readonly expiresMs: number;
  /** The whole value, as returned by GET, LRANGE, HGETALL, SMEMBERS, ZRANGE WITHSCORES, XINFO STREAM FULL or JSON.GET. */
  readonly value: string | readonly string[];
  /** The elements as returned by HSCAN, SSCAN or ZSCAN. Empty for other types. */
  readonly scanned: readonly string[];
  /** The reply of BITCOUNT, PFCOUNT or GEOSEARCH, for a key whose name ends in `-bitmap`, `-hll` or `-geo`. */
  readonly decoded?: string;
  /** A sorted list with `FIELD=TIME` for each hash field that has an expiry. Absent if no field has one. */
  readonly fieldExpiries?: readonly string[];
  /** The payload that DUMP returns. */
  readonly dump: string;
}

/** For each data type, the command that reads a whole value (without the key argument), and the command that scans it. */
const READERS: Readonly<Record<string, readonly [list: readonly string[], scan: string]>> = {
  string: [["GET"], ""],
  list: [["LRANGE", "0", "-1"], ""],
  hash: [["HGETALL"], "HSCAN"],
  set: [["SMEMBERS"], "SSCAN"],
  zset: [["ZRANGE", "0", "-1", "WITHSCORES"], "ZSCAN"],
  "ReJSON-RL": [["JSON.GET"], ""],
};
const SCAN_COUNT = "100";
const DATABASES = 16;

/** The commands that read bitmaps, HyperLogLogs and geo indexes. TYPE does not reveal these, so the key's suffix selects them. */
const DECODERS: Readonly<Record<string, readonly [command: string, ...string[]]>> = {
  "-bitmap": ["BITCOUNT"],
  "-hll": ["PFCOUNT"],
  "-geo": ["GEOSEARCH", "FROMLONLAT", "0", "0", "BYRADIUS", "21000", "km", "ASC", "COUNT", "20", "WITHCOORD"],
};

/** Reads all keys in all databases of the connection's table. At feature level 1, only database 0 exists. */
export async function readTable(redis: Redis, level: number): Promise<readonly KeyContents[]> {
  const contents: KeyContents[] = [];
  for (let database = 0; database < (level === 1 ? 1 : DATABASES); database++) {
    await redis.select(database);
    const found = await Promise.all((await scanAll(redis, "SCAN", [])).map((key) => readKey(redis, key, level)));
    contents.push(...found.map((one) => (database === 0 ? one : { ...one, database })));
  }
  await redis.select(0);
  return contents;
}

/** Each function library of the table with its code, and the reply of the function that has the library's name. */
export async function readLibraries(redis: Redis, level: number): Promise<readonly string[]> {
  if (level === 1) return [];
  const libraries: string[] = [];
  for (const library of (await redis.call("FUNCTION", "LIST", "WITHCODE")) as readonly [string, string][]) {
    libraries.push(JSON.stringify([library, await redis.call("FCALL_RO", library[1], "0")]));
  }
  return libraries.sort();
}

/** The users of the connection's table, with their rules and password hashes. */
export async function readUsers(redis: Redis, level: number): Promise<readonly string[]> {
  return level < 3 ? [] : ((await redis.call("ACL", "LIST")) as string[]).sort();
}

async function readFieldExpiries(redis: Redis, key: Buffer): Promise<Pick<KeyContents, "fieldExpiries">> {
  const fields = await redis.hkeysBuffer(key);
  const times = (await redis.call("HPEXPIRETIME", [key, "FIELDS", fields.length, ...fields])) as number[];
  const found = fields.flatMap((field, i) => (times[i] === -1 ? [] : [`${field.toString("latin1")}=${times[i]}`]));
  return found.length === 0 ? {} : { fieldExpiries: found.sort() };
}

export async function readKey(redis: Redis, key: Buffer, level: number): Promise<KeyContents> {
  const type = String(await redis.call("TYPE", [key]));
  const [, scan = ""] = READERS[type] ?? [];
  const name = key.toString("latin1");
  const [, decoder] = Object.entries(DECODERS).find(([end]) => name.endsWith(end)) ?? [];
  return {
    key: name,
    type,
    expiresMs: Number(await redis.call("PEXPIRETIME", [key])),
    ...(decoder ? { decoded: JSON.stringify(await redis.call(decoder[0], [key, ...decoder.slice(1)])) } : {}),
    value: await readValue(redis, key, type),
    scanned: scan === "" ? [] : (await scanAll(redis, scan, [key])).map((part) => part.toString("latin1")),
    ...(type === "hash" && level >= 3 && (await readFieldExpiries(redis, key))),
    dump: String(textOf(await redis.callBuffer("DUMP", [key]))),
  };
}

async function readValue(redis: Redis, key: Buffer, type: string): Promise<KeyContents["value"]> {
  if (type === "stream") return await readStream(redis, key);
  if (type === "MBbloom--") return await readFilter(redis, key);
  const [[command = "", ...rest] = []] = READERS[type] ?? [];
  const reply = await redis.callBuffer(command, [key, ...rest]);
  if (type !== "zset") return textOf(reply);
  // The stored contents have each member and its score as one text, whether or not ioredis flattens the pairs.
  const parts = (reply as unknown[]).flat();
  return textOf(Array.from({ length: parts.length / 2 }, (_, i) => parts.slice(2 * i, 2 * i + 2)));
}

/** Describes a Bloom filter, whose items cannot be listed. Returns BF.INFO, and a 0 or 1 for each of FILTER_PROBES. */
async function readFilter(redis: Redis, key: Buffer): Promise<string[]> {
  const found = (await redis.call("BF.MEXISTS", [key, ...FILTER_PROBES])) as number[];
  return [JSON.stringify(await redis.call("BF.INFO", [key])), found.join("")];
}

/** The fields of XINFO that are computed on each read and not stored. `readStream` blanks them out. */
const COMPUTED = new Set(["radix-tree-keys", "radix-tree-nodes", "lag"]);

/** Reads a stream's entries, groups, consumers and pending entries. Returns each element of XINFO's reply as a JSON string. */
async function readStream(redis: Redis, key: Buffer): Promise<string[]> {
  const stored = (_: string, part: unknown) =>
    Array.isArray(part) ? part.map((item, i) => (COMPUTED.has(part[i - 1]) ? "" : item)) : part;
  const reply = await redis.call("XINFO", ["STREAM", key, "FULL", "COUNT", "0"]);
  return (stored("", reply) as unknown[]).map((part) => JSON.stringify(part, stored));
}

async function scanAll(redis: Redis, command: string, key: readonly Buffer[]): Promise<readonly Buffer[]> {
  const found: Buffer[] = [];
  let cursor = "0";
  do {
    const reply = await redis.callBuffer(command, [...key, cursor, "COUNT", SCAN_COUNT]);
    const [next, parts] = reply as [Buffer, Buffer[]];
    cursor = next.toString();
    found.push(...parts);
  } while (cursor !== "0");
  return found;
}

function textOf(reply: unknown): string | string[] {
  if (Array.isArray(reply)) return reply.map((part) => String(textOf(part)));
  if (!Buffer.isBuffer(reply)) throw new Error(`a value was to be read, and the reply is ${reply}`);
  return reply.toString("latin1");
}
