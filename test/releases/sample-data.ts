/**
 * The basic sample data for a release's tables. It has every basic type, both small enough for one record and large enough for a
 * B+tree, with and without an expiry, and with changed and deleted values.
 * The data comes in two parts. The first part is flushed to the database before the second part changes it. A killed node
 * therefore has some of the data in its database, and some only in its binlog.
 */

import type { Redis } from "ioredis";

/** An expiry time in the far future, 2099-12-31, in seconds. FAR_MS is a time within that second, in ms. */
export const FAR = 4_102_358_400;
const FAR_MS = 4_102_358_400_123;
export const LARGE = 700;

export type Command = readonly [string, ...(string | Buffer)[]];

export async function writeFirst(redis: Redis): Promise<void> {
  await send(redis, [
    ...strings(),
    ...collections("small", 5),
    ...collections("large", LARGE),
    ...collections("gone", 90),
  ]);
  await send(
    redis,
    ["list", "hash", "set", "zset"].map((type): Command => ["DEL", `gone-${type}`]),
  );
}

/** Writes the second part: changes inside large values, new keys, and a value of another type under an existing key. */
export async function writeSecond(redis: Redis): Promise<void> {
  await send(redis, [
    ["LSET", "large-list", "300", "changed"],
    ["LINSERT", "large-list", "BEFORE", "element 400", "inserted"],
    ["LPOP", "large-list", "3"],
    ["HDEL", "large-hash", "element 7", "element 650"],
    ["HSET", "large-hash", "element 8", "changed", "new", "field"],
    ["SREM", "large-set", "element 9"],
    ["ZADD", "large-zset", "-1e300", "element 500", "inf", "last"],
    ["SETRANGE", "large", "70000", "changed"],
    ["SET", "small-list", "now a string"],
    ["PERSIST", "expiring"],
    ["PEXPIREAT", "plain", `${FAR_MS}`],
    ["EXPIREAT", "large-set", `${FAR}`],
    ["DEL", "counter"],
    ["SET", "late", "only in the log"],
    ...collections("late", LARGE),
  ]);
}

function strings(): Command[] {
  const everyByte = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  return [
    ["SET", "plain", "value"],
    ["SET", "empty", ""],
    ["SET", "", "the empty key"],
    ["SET", everyByte, everyByte],
    ["SET", "k".repeat(3000), "a long key"],
    ["SET", "expiring", "later", "PXAT", `${FAR_MS}`],
    ["INCRBY", "counter", "-9007199254740993"],
    ["INCRBYFLOAT", "float", "3.0000000000000001e20"],
    ["SET", "large", lines(6000)],
    ["SET", "large-expiring", lines(1500), "EXAT", `${FAR}`],
    ["SETRANGE", "with-a-hole", "200000", "the end"],
  ];
}

/** Returns commands that create a list, a hash, a set and a sorted set of `count` elements each. The hash gets an expiry. */
export function collections(prefix: string, count: number): Command[] {
  const elements = Array.from({ length: count }, (_, i) => `element ${i}`);
  const scores = ["-inf", "-1.5", "0", "-0", "0.1", "3", "1e100"];
  return [
    ["RPUSH", `${prefix}-list`, ...elements],
    ["HSET", `${prefix}-hash`, ...elements.flatMap((element, i) => [element, `${i * i}`])],
    ["EXPIREAT", `${prefix}-hash`, `${FAR}`],
    ["SADD", `${prefix}-set`, ...elements],
    ["ZADD", `${prefix}-zset`, ...elements.flatMap((element, i) => [scores[i % scores.length] ?? `${i}`, element])],
  ];
}

function lines(count: number): string {
  return Array.from({ length: count }, (_, i) => `line ${i}\n`).join("");
}

export async function send(redis: Redis, commands: readonly Command[]): Promise<void> {
  for (const [name, ...args] of commands) await redis.call(name, args);
}
