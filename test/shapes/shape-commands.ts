/**
 * Commands for the data shapes of test/bench/shapes. The benchmark's own commands depend on the clock and are not idempotent. The
 * commands here produce the same value on any server, even if a write with an unknown outcome is sent again.
 */

import { createHash } from "node:crypto";
import type { Words } from "../support/clients/resp-client.ts";

export interface ShapeCommands {
  fill(key: string, number: number): Words[];
  /** @param serial a number that increases with each write to the key. */
  write(key: string, serial: number): Words[];
  /** Reads the whole value, in an order that is the same on any server. */
  read(key: string): Words[];
}

const FAR_MS = Date.UTC(2100, 0);
const FEED_LENGTH = 100;
const TIMELINE_LENGTH = 200;
const PUSH_ONCE = "if redis.call('LINDEX', KEYS[1], 0) ~= ARGV[1] then redis.call('LPUSH', KEYS[1], ARGV[1]) end";

function textOf(seed: string, sizeBytes: number): string {
  return createHash("shake128", { outputLength: sizeBytes / 2 })
    .update(seed)
    .digest("hex");
}

function elementsOf(key: string, count: number, sizeBytes: number): string[] {
  const text = textOf(key, count * sizeBytes);
  return Array.from({ length: count }, (_, i) => text.slice(i * sizeBytes, (i + 1) * sizeBytes));
}

function hashes(count: number): ShapeCommands {
  return {
    fill: (key) => [["HSET", key, ...elementsOf(key, count, 100).flatMap((value, i) => [`f${i}`, value])]],
    write: (key, serial) => [["HSET", key, `f${serial % count}`, textOf(key + serial, 100)]],
    read: (key) => [
      ["HLEN", key],
      ["HMGET", key, ...Array.from({ length: count }, (_, i) => `f${i}`)],
    ],
  };
}

function strings(sizeOf: (number: number) => number): ShapeCommands {
  const set = (key: string, n: number) => [["SET", key, textOf(key + n, sizeOf(n)), "PXAT", FAR_MS + n]];
  return { fill: set, write: set, read: (key) => [["GET", key]] };
}

export const SHAPE_COMMANDS: Readonly<Record<string, ShapeCommands>> = {
  profiles: hashes(50),
  timelines: {
    fill: (key) => [["ZADD", key, ...elementsOf(key, TIMELINE_LENGTH, 48).flatMap((member, i) => [-1 - i, member])]],
    write: (key, serial) => [
      ["ZADD", key, serial, textOf(`${key} ${serial}`, 48)],
      ["ZREMRANGEBYRANK", key, 0, -1 - TIMELINE_LENGTH],
    ],
    read: (key) => [["ZRANGE", key, 0, -1, "WITHSCORES"]],
  },
  feeds: {
    fill: (key) => [
      ["DEL", key],
      ["RPUSH", key, ...elementsOf(key, FEED_LENGTH, 100)],
    ],
    write: (key, serial) => [
      ["EVAL", PUSH_ONCE, 1, key, textOf(`${key} ${serial}`, 100)],
      ["LTRIM", key, 0, FEED_LENGTH - 1],
    ],
    read: (key) => [["LRANGE", key, 0, -1]],
  },
  records: hashes(10),
  sessions: strings(() => 500),
  pages: { ...strings(() => 8000), write: (key, serial) => [["PEXPIREAT", key, FAR_MS + serial]] },
  mixed: strings((number) => (number % 100 === 0 ? 8000 : 500)),
};
