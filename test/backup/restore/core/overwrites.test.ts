/**
 * Tests which logs only overwrite keys and so need no replay, and which values result from them.
 * ../run-restore.test.ts compares the result with a real node's.
 */

import { expect, test } from "vitest";
import { Overwrites } from "../../../../backup/restore/core/overwrites.ts";
import { inlineStringOf } from "../../../../node/commands/keys/stored-key.ts";
import { recordExpireAtMs } from "../../../../node/engine/format/record-format.ts";
import { entryOf } from "../../../support/backup/log-entry.ts";

const LIMITS = { valueBytes: 4, memoryBytes: 400 };
const HASH_KEY = { k0: 1, k1: 2 };

test.each([
  "SET a 1 NX",
  "SET a 1 GET",
  "SET a 1 KEEPTTL",
  "SET a 1 XX GET",
  "SET a 1 VX EX",
  "SET a 1 IFEQ 5",
  "SET a 1 EX 5 NX",
  "SET a 1 EX 0",
  "SET a 1 PX soon",
  "SETEX a -1 1",
  "MSET a 1 b",
  "MSETNX a 1",
  "INCR a",
  "FLUSHALL",
  "SET a large",
  "DEL a b c d e f",
])("a restore must replay the log if it contains a command that is not a plain overwrite: %s", (line) => {
  expect(new Overwrites(LIMITS, HASH_KEY).noteEntry(entryOf("SET z 1", line))).toBe(false);
});

test("Overwrites rejects a malformed log entry, so that the restore falls back on replaying the log", () => {
  expect(new Overwrites(LIMITS, HASH_KEY).noteEntry(entryOf("SET a 1").subarray(0, -1))).toBe(false);
});

test("Overwrites yields only the last write of each key", () => {
  const again = Array.from({ length: 100 }, (_, i) => entryOf(`SET a ${i}`));
  const log = [...again, entryOf(), entryOf("MSET b 1 c 1 b 2", "DEL c d"), entryOf("SETEX d 7 3")];
  const overwrites = new Overwrites(LIMITS, HASH_KEY);
  expect(log.every((entry) => overwrites.noteEntry(entry))).toBe(true);
  expect(["a", "c", "e"].filter((key) => overwrites.has(0, Buffer.from(key)))).toEqual(["a", "c"]);
  expect(overwrites.has(1, Buffer.from("a"))).toBe(false);
  const left: string[] = [];
  for (const entry of log) {
    overwrites.takeEntry(entry, (_, { key, value }) =>
      left.push(`${key} ${inlineStringOf(value)} ${recordExpireAtMs(value, 0)}`),
    );
  }
  expect(left).toEqual(["a 99 0", "b 2 0", "d 3 7000"]);
});
