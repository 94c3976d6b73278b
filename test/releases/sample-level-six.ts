/**
 * Sample data for feature level 6: long records, which consist of a body and a head with the latest changes. Some of the heads
 * have changes, and some have none. Like sample-data.ts, it has two parts. released-forms.test.ts checks that the stored data
 * sets contain these formats.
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

/**
 * Changes the long strings and the document. A small change is stored in the record's head, and a large one rewrites its body.
 * Collections are already covered by `writeSecondAtLevelFive`.
 */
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
