/**
 * Sample data for the storage formats of feature level 5: write buffers and staged pages. It also has values of a few kB,
 * which level 6 stores differently. Like sample-data.ts, it has two parts. released-forms.test.ts checks that the stored data
 * sets contain these formats.
 */

import type { Redis } from "ioredis";
import { type Command, FAR, send } from "./sample-data.ts";

const element = (number: number) => `element ${number} `.padEnd(60, ".");

/**
 * Returns commands that create values of about 6 kB. Each collection is a small B+tree at feature level 5, and one record at 6.
 */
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

/** Changes the medium values. Replaying these writes at a later version must not convert their trees to single records. */
export async function writeSecondAtLevelFive(redis: Redis): Promise<void> {
  await send(redis, [
    ["LSET", "medium-list", "50", "changed"],
    ["HSET", "medium-hash", "field 8", "changed"],
    ["SREM", "medium-set", element(9)],
    ["ZINCRBY", "medium-zset", "0.5", element(10)],
    ...mediumValues("medium-late"),
  ]);
}

/** Renames a large list to a key in another slot, which logs its pages in two pieces. All slots must have the same leader. */
export async function writeStagedPages(redis: Redis): Promise<void> {
  await send(redis, [
    ["RPUSH", "{a}staged-list", ...Array.from({ length: 300 }, (_, i) => element(i).repeat(16))],
    ["RENAME", "{a}staged-list", "b{b}staged-list"],
  ]);
}

/**
 * Writes a hash that is stored with write buffers. That requires at least 4 MiB, so only a few data sets include it. Each HSET
 * has only 50 fields, because a command with many fields would bypass the buffers.
 */
export async function writeBufferedHash(redis: Redis, part: "first" | "second"): Promise<void> {
  const [first, end] = part === "first" ? [0, 22_000] : [21_900, 22_100];
  for (let at = first; at < end; at += 50) {
    const fields = Array.from({ length: 50 }, (_, i) => [`${at + i}`, `${part} ${i}`.padEnd(200, ".")]);
    await redis.hset("buffered-hash", ...fields.flat());
  }
  await redis.hdel("buffered-hash", `${first}`, `${end - 1}`);
}
