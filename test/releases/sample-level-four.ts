/**
 * Sample data that needs feature level 4: JSON documents and Bloom filters. Like sample-data.ts, it has two parts. The second
 * part ends with JSON edits whose results differ at level 5, to test that they are replayed with their original semantics.
 */

import type { Redis } from "ioredis";
import { type Command, FAR, LARGE, send } from "./sample-data.ts";

const items = (first: number, count: number) => Array.from({ length: count }, (_, i) => `item ${first + i}`);

/** The items that are looked up in each sample Bloom filter. Some were added to the filters, and the others never were. */
export const FILTER_PROBES: readonly string[] = items(0, 2 * LARGE);

export const EDITED_KEY = "edited-document";
const BEFORE_EDITS = '{"tasks":[{"done":true},{"done":false},{}],"ids":[9223372036854775808]}';

/** The document that `writeLevelledEdits` produces. At feature level 4, its commands gave another one. */
export const EDITED_DOCUMENT = '{"tasks":[{"done":true}],"ids":[9223372036854777857],"vector":[1.1]}';

export async function writeLevelledEdits(redis: Redis, key: string): Promise<void> {
  await send(redis, [
    ["JSON.SET", key, "$", BEFORE_EDITS],
    ["JSON.DEL", key, "$.tasks[?(@.done!=true)]"],
    ["JSON.NUMINCRBY", key, "$.ids[0]", "2049"],
    ["JSON.SET", key, "$.vector", "[1.1]", "FPHA", "FP16"],
  ]);
}

export async function writeFirstAtLevelFour(redis: Redis): Promise<void> {
  const rows = Array.from({ length: LARGE }, (_, id) => ({ id, name: `row é ${id}`, isOdd: id % 2 === 1 }));
  await send(redis, [
    ["JSON.SET", "small-document", "$", '{"n":1.50,"big":18446744073709551616,"text":"a\\n","list":[null]}'],
    ["JSON.SET", "large-document", "$", JSON.stringify({ count: 0, rows })],
    ["JSON.SET", "gone-document", "$", JSON.stringify(rows)],
    ["DEL", "gone-document"],
    ["BF.RESERVE", "small-filter", "0.01", "20", "EXPANSION", "2"],
    ["BF.MADD", "small-filter", ...items(0, 30)],
    ["BF.RESERVE", "large-filter", "0.001", "20000", "NONSCALING"],
    ["BF.MADD", "large-filter", ...items(0, 50)],
  ]);
}

export async function writeSecondAtLevelFour(redis: Redis): Promise<void> {
  const commands: Command[] = [
    ["JSON.MERGE", "small-document", "$", '{"text":null,"more":{"a":1}}'],
    ["JSON.ARRAPPEND", "small-document", "$.list", "true"],
    ["EXPIREAT", "small-document", `${FAR}`],
    ["JSON.NUMINCRBY", "large-document", "$.count", "1000"],
    ["JSON.TOGGLE", "large-document", "$.rows[300:310].isOdd"],
    ["JSON.ARRPOP", "large-document", "$.rows", "100"],
    ["BF.MADD", "small-filter", ...items(30, 70)],
    ["BF.MADD", "large-filter", ...items(50, 50)],
    ["EXPIREAT", "large-filter", `${FAR}`],
    ["BF.ADD", "late-filter", "item 1"],
  ];
  await send(redis, commands);
  await writeLevelledEdits(redis, EDITED_KEY);
}
