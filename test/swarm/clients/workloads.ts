/**
 * Defines the workloads, which are different ways to store a sequence of numbers in a table. All follow the same model, so that
 * one checker can verify them: a write appends a unique number and returns the new length, and a read returns the last number.
 */

import { createHash } from "node:crypto";
import { type Decoded, isErrorReply } from "../../support/clients/reply-decoder.ts";
import { ReplyError } from "../../support/clients/resp-client.ts";
import { BULK_WORKLOADS } from "./bulk-workloads.ts";
import { COLLECTION_WORKLOADS } from "./collection-workloads.ts";
import { MODULE_WORKLOADS } from "./module-workloads.ts";
import {
  demand,
  EXPIRY_MS,
  list,
  numbers,
  scan,
  transact,
  tryTransaction,
  twinOf,
  unless,
  type Workload,
} from "./workload.ts";

/** All numbers have this many digits. */
export const DIGITS = 7;
/** A value size at which RocksDB stores the value in a blob file. */
const LARGE_BYTES = 3000;

const string: Workload = {
  append: async (connection, { key }, value) => Number(await connection.ask("APPEND", key, value)) / DIGITS,
  readLast: async (connection, { key }) => Number(await connection.ask("GETRANGE", key, -DIGITS, -1)),
  readAll: async (connection, { key }) =>
    numbers(`${(await connection.ask("GET", key)) ?? ""}`.match(new RegExp(`.{1,${DIGITS}}`, "g"))),
  isLight: true,
  isCacheable: true,
};

/** A compare-and-set with WATCH. If EXEC succeeds, the list must still have had the length that was read after WATCH. */
const watch: Workload = {
  ...list,
  async append(connection, { key }, value) {
    const read = ["LLEN", key];
    // Some libraries send the read together with WATCH.
    const [, , early] = await connection.askAll([["UNWATCH"], ["WATCH", key], ...(value % 2 === 0 ? [read] : [])]);
    const before = Number(early ?? (await connection.ask(...read)));
    const [length] = numbers(await tryTransaction(connection, ["RPUSH", key, value]));
    if (length === undefined) return undefined;
    demand(length === before + 1, `EXEC ran on ${length - 1} elements, although ${before} were read after WATCH`);
    return length;
  },
};

const expiring: Workload = {
  ...list,
  append: async (connection, { key }, value) =>
    Number((await transact(connection, ["RPUSH", key, value], ["PEXPIRE", key, EXPIRY_MS]))[0]),
  expires: true,
};

/** A transaction over two lists, which must always be equal. */
const pair: Workload = {
  async append(connection, place, value) {
    const [one, other] = await transact(connection, ["RPUSH", place.key, value], ["RPUSH", twinOf(place), value]);
    demand(one === other, `a transaction found lists of ${one} and ${other} elements`);
    return Number(one);
  },
  async readLast(connection, place) {
    const [one, other] = await transact(connection, ["LINDEX", place.key, -1], ["LINDEX", twinOf(place), -1]);
    demand(one === other, `a transaction saw half of another: ${one} and ${other}`);
    return Number(one);
  },
  async readAll(connection, place) {
    const [one, other] = [
      await list.readAll(connection, place),
      await list.readAll(connection, { ...place, key: twinOf(place) }),
    ];
    demand(`${one}` === `${other}`, `half of a transaction is left: lists of ${one.length} and ${other.length}`);
    return one;
  },
  isLight: true,
};

const RANK_SCRIPT = `local rank = redis.call('ZCARD', KEYS[1]) + 1
redis.call('ZADD', KEYS[1], rank, ARGV[1])
return rank`;

const script: Workload = {
  append: async (connection, { key }, value) => Number(await connection.ask("EVAL", RANK_SCRIPT, 1, key, value)),
  readLast: async (connection, { key }) => numbers(await connection.ask("ZRANGE", key, -1, -1))[0] ?? 0,
  readAll: async (connection, { key }) => numbers(await connection.ask("ZRANGE", key, 0, -1)),
  isCacheable: true,
};

type StreamEntry = [id: string, fields: [name: string, value: string]];
const valuesOf = (entries: Decoded | undefined) =>
  ((entries ?? []) as StreamEntry[]).map(([, [, value]]) => Number(value));
/** The entries in a reply of XREAD or XREADGROUP. */
const entriesOf = (key: string, reply: Decoded | undefined) =>
  ((reply instanceof Map ? reply.get(key) : (reply as Decoded[][] | null)?.[0]?.[1]) ?? []) as StreamEntry[];

/** Reads with XREAD BLOCK from id 0, so a nil reply means that the stream is empty. */
const stream: Workload = {
  append: async (connection, { key }, value) =>
    Number((await transact(connection, ["XADD", key, "*", "n", value], ["XLEN", key]))[1]),
  async readLast(connection, { key }) {
    const reply = await connection.ask("XREAD", "BLOCK", 100, "STREAMS", key, 0);
    return valuesOf(entriesOf(key, reply)).at(-1) ?? 0;
  },
  readAll: async (connection, { key }) => valuesOf(await connection.ask("XRANGE", key, "-", "+")),
};

const GROUP_SCRIPT = `if redis.call('EXISTS', KEYS[1]) == 0 then redis.call('XGROUP', 'CREATE', KEYS[1], 'g', 0, 'MKSTREAM') end
redis.call('XADD', KEYS[1], '*', 'n', ARGV[1])
return redis.call('XLEN', KEYS[1])`;
const ACK_SCRIPT = "return redis.call('INCRBY', KEYS[2], redis.call('XACK', KEYS[1], 'g', ARGV[1]))";

/**
 * Readers consume the stream in a consumer group, and acknowledge and count the even numbers. No entry may be
 * skipped or delivered twice.
 */
const group: Workload = {
  pops: true,
  append: async (connection, { key }, value) => Number(await connection.ask("EVAL", GROUP_SCRIPT, 1, key, value)),
  async readLast(connection, { key }) {
    const reading = connection.ask("XREADGROUP", "GROUP", "g", "c", "COUNT", 5, "BLOCK", 50, "STREAMS", key, ">");
    for (const [id, [, value]] of entriesOf(key, await unless("NOGROUP", reading)))
      if (Number(value) % 2 === 0) await connection.ask("EVAL", ACK_SCRIPT, 2, key, `${key}:acked`, id);
    return valuesOf(await connection.ask("XREVRANGE", key, "+", "-", "COUNT", 1))[0] ?? 0;
  },
  async readAll(connection, place) {
    const { key } = place;
    const all = await stream.readAll(connection, place);
    if (all.length === 0) return all;
    const [[info], pending, acked] = (await connection.askAll([
      ["XINFO", "GROUPS", key],
      ["XPENDING", key, "g", "-", "+", all.length + 1],
      ["GET", `${key}:acked`],
    ])) as [string[][], [id: string, consumer: string, idleMs: number, count: number][], Decoded];
    const lastId = info?.[info.indexOf("last-delivered-id") + 1] ?? "";
    const deliveredCount = valuesOf(await connection.ask("XRANGE", key, "-", lastId)).length;
    demand(
      deliveredCount === pending.length + Number(acked),
      `of ${deliveredCount} delivered entries, ${pending.length} are pending and ${Number(acked)} acknowledged`,
    );
    demand(
      pending.every(([, , , count]) => count === 1),
      "an entry was delivered twice",
    );
    return all;
  },
};

const LIBRARY = `#!lua name=swarm
redis.register_function('append', function(keys, args) return redis.call('RPUSH', keys[1], args[1]) end)
redis.register_function{function_name='all', flags={'no-writes'}, callback=function(keys) return redis.call('LRANGE', keys[1], 0, -1) end}`;

/**
 * Appends with FCALL. A writer loads the function library if it is missing. Nothing loads the library into a restored table or a
 * standby, so reading there checks that it was copied with the data.
 */
const functionCall: Workload = {
  ...list,
  async append(connection, { key }, value) {
    const length = await unless("Function not found", connection.ask("FCALL", "append", 1, key, value));
    if (length !== undefined) return Number(length);
    await connection.ask("FUNCTION", "LOAD", "REPLACE", LIBRARY);
    return undefined;
  },
  readAll: async (connection, { key }) =>
    (await connection.ask("EXISTS", key)) === 0 ? [] : numbers(await connection.ask("FCALL_RO", "all", 1, key)),
};

const published: Workload = {
  ...list,
  append: async (connection, { key }, value) =>
    Number((await transact(connection, ["RPUSH", key, value], ["PUBLISH", key, value]))[0]),
  publishes: true,
};

/**
 * The writer sends three commands and then half-closes its connection, as `nc` does. The second command is a BLPOP that finds
 * data. All three must be answered.
 */
const halfClosed: Workload = {
  ...list,
  async append(connection, { key }, value) {
    const token = `${key}:${value}`;
    const replies = connection.pipeline(["RPUSH", token, 1], ["BLPOP", token, 1], ["RPUSH", key, value]);
    connection.socket.end();
    const length = (await replies).at(-1);
    if (isErrorReply(length)) throw new ReplyError(length.error);
    return Number(length);
  },
};

/**
 * Writers push to a queue, and readers move its elements to a second list with BLMOVE. The whole sequence is the second list
 * followed by the queue.
 */
const queue: Workload = {
  pops: true,
  async append(connection, { key }, value) {
    const [waiting, done] = await transact(connection, ["RPUSH", key, value], ["LLEN", `${key}:done`]);
    return Number(waiting) + Number(done);
  },
  async readLast(connection, { key }) {
    await connection.ask("BLMOVE", key, `${key}:done`, "LEFT", "RIGHT", 0.5);
    const [waiting, done] = await transact(connection, ["LINDEX", key, -1], ["LINDEX", `${key}:done`, -1]);
    return Number(waiting ?? done);
  },
  readAll: async (connection, { key }) =>
    (await transact(connection, ["LRANGE", `${key}:done`, 0, -1], ["LRANGE", key, 0, -1])).flatMap(numbers),
};

const NEW_KEY_SCRIPT = `local count = redis.call('INCR', KEYS[1])
redis.call('SET', KEYS[1] .. string.format(':%06d', count), ARGV[1])
return count`;
const numberedKey = (key: string, place: number) => `${key}:${`${place}`.padStart(6, "0")}`;
/** The number, followed by bytes that do not compress. */
const largeValue = (value: number) =>
  `${value}${createHash("shake128", { outputLength: LARGE_BYTES }).update(`${value}`).digest().toString("latin1")}`;

function decodeLarge(reply: Decoded): number {
  const value = Number(`${reply}`.slice(0, DIGITS));
  demand(reply === largeValue(value), `a value is not what was written: ${JSON.stringify(reply).slice(0, 40)}`);
  return value;
}

/** Stores each number in a large value under a new key, and counts the keys. SCAN and KEYS must find exactly these keys. */
const keys: Workload = {
  append: async (connection, { key }, value) =>
    Number(await connection.ask("EVAL", NEW_KEY_SCRIPT, 1, key, largeValue(value))),
  async readLast(connection, { key }) {
    const script = "return redis.call('GET', KEYS[1] .. string.format(':%06d', redis.call('GET', KEYS[1]) or 0))";
    const reply = await connection.ask("EVAL_RO", script, 1, key);
    return reply === null ? 0 : decodeLarge(reply);
  },
  async readAll(connection, { key }) {
    const count = Number(await connection.ask("GET", key));
    const names = Array.from({ length: count }, (_, index) => numberedKey(key, index + 1));
    const found = {
      SCAN: await scan(connection, ["SCAN"], "MATCH", `${key}:*`, "COUNT", 50),
      KEYS: await connection.ask("KEYS", `${key}:*`),
    };
    for (const [command, all] of Object.entries(found)) {
      const sorted = [...new Set(all as string[])].toSorted();
      demand(`${sorted}` === `${names}`, `${command} found ${sorted.length} keys, and ${count} were written`);
    }
    return count === 0 ? [] : ((await connection.ask("MGET", ...names)) as Decoded[]).map(decodeLarge);
  },
};

/**
 * Some appends first create strings and delete them with PKPATTERNMATCHDEL. The pattern also matches the sequence's list, which
 * must survive because it is not a string. Other writers and failovers change the number of strings, so this workload cannot
 * check that all are deleted. The errand `pattern-sweep` checks that.
 */
const patternDelete: Workload = {
  ...list,
  async append(connection, place, value) {
    const { key } = place;
    if (value % 4 === 0) {
      const max = value % 8 === 0 ? 2 : 100;
      await connection.ask("MSET", ...["a", "b", "c"].flatMap((name) => [`${key}:${name}`, value]));
      // Ignore NOPERM, because some of the swarm's users lack access to all keys.
      const count = await unless("NOPERM", connection.ask("PKPATTERNMATCHDEL", `${key}*`, "string", max));
      demand(Number(count ?? 0) <= max, `PKPATTERNMATCHDEL deleted ${count} keys, and its max was ${max}`);
    }
    return await list.append(connection, place, value);
  },
};

const SHADOW_COUNT = 200;
/**
 * Appends a number and overwrites a string. Every fifth overwrite is followed by DEL. The old value must not reappear then, even
 * if SET replaced it without reading it.
 */
const OVERWRITE_SCRIPT = `local length = redis.call('RPUSH', KEYS[1], ARGV[1])
local shadow = KEYS[1] .. ':' .. length % ${SHADOW_COUNT}
redis.call('SET', shadow, ARGV[2])
if ARGV[1] % 5 == 0 then redis.call('DEL', shadow) end
return length`;
const shadowValue = (value: number) => (value % 3 === 0 ? largeValue(value) : `${value}`);

/**
 * Each append also overwrites one of SHADOW_COUNT strings, in rotation. In a table with `keyCount: Approximate`, the node may do
 * that without reading the old value (a blind write).
 */
const overwritten: Workload = {
  ...list,
  append: async (connection, { key }, value) =>
    Number(await connection.ask("EVAL", OVERWRITE_SCRIPT, 1, key, value, shadowValue(value))),
  async readAll(connection, place) {
    const all = await list.readAll(connection, place);
    const wanted = new Array<string | null>(SHADOW_COUNT).fill(null);
    for (const [index, value] of all.entries())
      wanted[(index + 1) % SHADOW_COUNT] = value % 5 === 0 ? null : shadowValue(value);
    const found = (await connection.ask("MGET", ...wanted.map((_, index) => `${place.key}:${index}`))) as Decoded[];
    const wrongCount = wanted.filter((value, index) => found[index] !== value).length;
    demand(wrongCount === 0, `${wrongCount} overwritten strings do not match their list`);
    return all;
  },
};

const ROWS = {
  list: { ...list, isLight: true },
  string,
  watch,
  expiring,
  pair,
  script,
  stream,
  queue,
  keys,
  overwritten,
  group,
  function: functionCall,
  published,
  "half-closed": halfClosed,
  "pattern-delete": patternDelete,
  ...COLLECTION_WORKLOADS,
  ...MODULE_WORKLOADS,
  ...BULK_WORKLOADS,
} as const satisfies Record<string, Workload>;

export type WorkloadName = keyof typeof ROWS;
export const WORKLOADS: Readonly<Record<WorkloadName, Workload>> = ROWS;
