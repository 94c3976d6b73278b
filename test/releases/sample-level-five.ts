/**
 * Sample data for feature level 5: write buffers and staged pages. It also has values of some kB, which level 6 stores in other
 * forms. It has the same two parts as sample-data.ts. released-forms.test.ts checks that the kept data have these forms.
 */

import type { Redis } from "ioredis";
import { type Command, FAR, send } from "./sample-data.ts";

const element = (number: number) => `element ${number} `.padEnd(60, ".");

/** Each collection is a tree of a few pages at level 5, and one record at level 6. */
export function mediumValues(prefix: string): Command[] {
  const elements = Array.from({ length: 100 }, (_, i) => element(i));
  return [
    ["RPUSH", `${prefix}-list`, ...elements],
    ["HSET", `${prefix}-hash`, ...elements.flatMap((value, i) => [`field ${i}`, value])],
    ["SADD", `${prefix}-set`, ...elements],
    ["ZADD", `${prefix}-zset`, ...elements.flatMap((member, i) => [`${i % 7}`, member])],
    ["EXPIREAT", `${prefix}-zset`, `${FAR}`],
    ["SET", `${prefix}-string`, elements.join(""), "EXAT", `${FAR}`],
  ];
}

export async function writeFirstAtLevelFive(redis: Redis): Promise<void> {
  await send(redis, [
    ...mediumValues("medium"),
    ["HSET", "medium-expiring-fields", ...Array.from({ length: 100 }, (_, i) => element(i))],
    ["HEXPIREAT", "medium-expiring-fields", `${FAR}`, "FIELDS", "1", element(0)],
  ]);
}

/** A replay of these writes must fold no tree. */
export async function writeSecondAtLevelFive(redis: Redis): Promise<void> {
  await send(redis, [
    ["LSET", "medium-list", "50", "changed"],
    ["HSET", "medium-hash", "field 8", "changed"],
    ["SREM", "medium-set", element(9)],
    ["ZINCRBY", "medium-zset", "0.5", element(10)],
    ...mediumValues("medium-late"),
  ]);
}

/** The two names lie in different slots, so the log gets the value's pages in two pieces. The table needs one leader. */
export async function writeStagedPages(redis: Redis): Promise<void> {
  await send(redis, [
    ["RPUSH", "{a}staged-list", ...Array.from({ length: 300 }, (_, i) => element(i).repeat(16))],
    ["RENAME", "{a}staged-list", "b{b}staged-list"],
  ]);
}

/** A hash gets write buffers from 4 MiB on, so only a few samples have one. Commands with many fields would make no buffer. */
export async function writeBufferedHash(redis: Redis, part: "first" | "second"): Promise<void> {
  const [first, end] = part === "first" ? [0, 22_000] : [21_900, 22_100];
  for (let at = first; at < end; at += 50) {
    const fields = Array.from({ length: 50 }, (_, i) => [`${at + i}`, `${part} ${i}`.padEnd(200, ".")]);
    await redis.hset("buffered-hash", ...fields.flat());
  }
  await redis.hdel("buffered-hash", `${first}`, `${end - 1}`);
}
