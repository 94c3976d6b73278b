/**
 * What is written into a release's tables: every type, small enough to lie in its record and so large that it is a tree,
 * with and without an expiry, and what is left of changes and deletions. Two parts: the first is stored whole before the
 * second changes it, so that a killed node has some of it in its database and some in its log alone.
 */

import type { Redis } from "ioredis";

/** 2099-12-31, in seconds and in ms. */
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

/** Changes in the middle of large values, new keys, other types under old names. */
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

/** One key of each type with so many elements; the hash expires. */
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
