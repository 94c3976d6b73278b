/**
 * Sample data for feature level 6: long records, whose heads have changes or none. It has the same two parts as sample-data.ts.
 * released-forms.test.ts checks that the kept data have these forms.
 */

import type { Redis } from "ioredis";
import { FAR, send } from "./sample-data.ts";
import { mediumValues } from "./sample-level-five.ts";

const TEXT = Array.from({ length: 500 }, (_, i) => `long line ${i}\n`).join("");

export async function writeFirstAtLevelSix(redis: Redis): Promise<void> {
  const rows = Array.from({ length: 200 }, (_, id) => ({ id, name: `row ${id}` }));
  await send(redis, [
    ...mediumValues("unchanged"),
    ...["appended", "patched", "expiring", "rewritten", "shortened", "gone"].map(
      (name) => ["SET", `long-${name}`, TEXT] as const,
    ),
    ["JSON.SET", "long-document", "$", JSON.stringify({ count: 0, rows })],
  ]);
}

/** Small changes go into a head, and a large one makes a new body. The second part of level 5 changes the collections. */
export async function writeSecondAtLevelSix(redis: Redis): Promise<void> {
  await send(redis, [
    ["APPEND", "long-appended", "more"],
    ...[100, 2000, 4000].map((offset) => ["SETRANGE", "long-patched", `${offset}`, "changed"] as const),
    ["EXPIREAT", "long-expiring", `${FAR}`],
    ["SET", "long-rewritten", TEXT.toUpperCase()],
    ["SET", "long-shortened", "short"],
    ["DEL", "long-gone"],
    ["JSON.NUMINCRBY", "long-document", "$.count", "1000"],
  ]);
}
