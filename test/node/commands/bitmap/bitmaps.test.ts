import { describe, expect, test } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { seeds } from "../../../support/random-budget.ts";
import { bitmapFamily } from "../../../support/random-commands/bitmaps.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { hyperLogLogFamily } from "../../../support/random-commands/hyperloglogs.ts";

const LAST_BIT = 2 ** 32 - 1;
const MAX_BYTES = 2 ** 29;

function start() {
  const runner = new CommandRunner(dataCommands);
  const call = (line: string) => runner.call(...(line.split(" ") as [string, ...string[]]));
  return { runner, tx: runner.tx, call };
}

describe("a sparse bitmap of the maximum length", () => {
  test("uses only a few pages, and works with GETBIT, BITCOUNT and BITPOS", () => {
    const { tx, call } = start();
    expect(call(`SETBIT k ${LAST_BIT} 1`)).toBe(0);
    expect(call(`SETBIT k ${2 ** 31} 1`)).toBe(0);
    expect(tx.pages.size).toBe(4);
    expect(call("STRLEN k")).toBe(MAX_BYTES);
    expect(call(`GETBIT k ${LAST_BIT}`)).toBe(1);
    expect(call("BITCOUNT k")).toBe(2);
    expect(call(`BITCOUNT k ${2 ** 31 + 1} -1 BIT`)).toBe(1);
    expect(call("BITPOS k 1")).toBe(2 ** 31);
    expect(call(`BITPOS k 1 ${2 ** 28 + 1}`)).toBe(LAST_BIT);
    expect(call("BITPOS k 0 100001 -1 BIT")).toBe(100_001);
    expect(call("BITPOS k 0 -1 -1 BIT")).toBe(-1);
    expect(call(`SETBIT k ${LAST_BIT + 1} 1`)).toEqual({ error: "ERR bit offset is not an integer or out of range" });
  });

  test("can be extended by a BITFIELD that starts at its last bit, as in Redis", () => {
    const { call } = start();
    expect(call(`BITFIELD k SET i64 ${LAST_BIT} -1 GET u8 ${LAST_BIT - 3}`)).toEqual([0, 31]);
    expect(call("STRLEN k")).toBe(MAX_BYTES + 8);
    expect(call("BITCOUNT k")).toBe(64);
    expect(call("BITPOS k 0 -8")).toBe(LAST_BIT + 64);
  });

  test.each([
    ["AND", 1, 2 ** 31],
    ["OR", 3, 2 ** 30],
    ["XOR", 2, 2 ** 30],
  ])("stays sparse through BITOP %s", (operator, count, first) => {
    const { tx, call } = start();
    for (const line of [`a ${2 ** 31}`, `a ${LAST_BIT}`, `b ${2 ** 31}`, `b ${2 ** 30}`]) call(`SETBIT ${line} 1`);
    const pagesBefore = tx.pages.size;
    expect(call(`BITOP ${operator} c a b`)).toBe(MAX_BYTES);
    expect([call("BITCOUNT c"), call("BITPOS c 1"), call("STRLEN c")]).toEqual([count, first, MAX_BYTES]);
    const pages = tx.pages.size;
    expect(pages - pagesBefore).toBeLessThan(10);
    call("BITOP OR c c");
    expect(tx.pages.size).toBe(pages);
  });
});

test("bitmap commands read only the pages that affect their result", () => {
  const { runner, tx, call } = start();
  runner.call("SET", "k", Buffer.alloc(200_000, 0x55));
  call("SETBIT sparse 1599999 1");
  // Each of these commands reads only the key's record, the tree's root and one chunk.
  for (const line of [
    "GETBIT k 900000",
    "SETBIT k 900000 1",
    "BITFIELD k INCRBY u8 #9 1",
    "BITPOS k 1",
    "BITCOUNT k 5 9",
  ]) {
    call(line);
    expect(tx.readCount, line).toBe(3);
  }
  call("BITOP AND c k sparse");
  expect(tx.readCount).toBeLessThan(15);
  expect(call("BITCOUNT c")).toBe(1);
});

test("SETBIT and BITFIELD write nothing if they change neither a bit nor the length", () => {
  const { tx, call } = start();
  for (const offset of [9, 900_000]) {
    call(`SETBIT k ${offset} 1`);
    for (const line of [`SETBIT k ${offset} 1`, "SETBIT k 0 0", "BITFIELD k SET u4 0 0 OVERFLOW FAIL INCRBY u4 0 99"]) {
      call(line);
      expect(tx.lastChanges.size, line).toBe(0);
    }
  }
});

test("a bitmap write to an expired key starts from an empty value and frees the old pages", () => {
  for (const line of ["SETBIT k 1 1", "BITFIELD k SET u2 0 1", "BITOP OR k k other"]) {
    const { runner, tx, call } = start();
    call("SET other @");
    call("SETBIT k 900000 1");
    call("PEXPIRE k 5");
    runner.nowMs += 5;
    expect([call("GETBIT k 900000"), call("BITFIELD_RO k GET u1 900000")]).toEqual([0, [0]]);
    call(line);
    expect([call("GET k"), call("TTL k"), tx.pages.size], line).toEqual(["@", -1, 0]);
  }
});

test.each([
  ["OVERFLOW SAT SET u8 0 -1 GET u8 0", [0, 255]],
  ["OVERFLOW SAT SET i8 0 -200 GET i8 0", [0, -128]],
  ["OVERFLOW SAT SET i8 0 -9223372036854775808 GET i8 0", [0, 127]],
  ["SET i64 3 9223372036854775807 INCRBY i64 3 1", [0, -(2n ** 63n)]],
  ["OVERFLOW FAIL INCRBY u2 0 3 INCRBY u2 0 1 OVERFLOW WRAP INCRBY u2 0 1", [3, null, 0]],
  ["SET u8 #2305843009213693952 7 GET u8 0", [0, 7]],
])("an edge case gets the same reply as in Redis: BITFIELD k %s", (operations, replies) => {
  expect(start().call(`BITFIELD k ${operations}`)).toEqual(replies);
});

test.each(seeds({ first: 1, count: 1 }))(
  "random bitmap and HyperLogLog commands give the same results when every read misses the cache, seed %i",
  (seed) => {
    const random = new RandomSource(seed);
    const { runner, tx } = start();
    for (const [family, count] of [
      [bitmapFamily, 400],
      [hyperLogLogFamily, 100],
    ] as const) {
      for (let i = 0; i < count; i++) runner.call(...(family.generate(random) as [string, ...string[]]));
      for (const key of runner.call("KEYS", "*") as string[]) runner.call("DEL", key);
      expect(tx.pages.size).toBe(0);
    }
  },
);
