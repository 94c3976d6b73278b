import { expect, test } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

const HEADER = `HYLL\x01${"\x00".repeat(10)}\x80`;
const CORRUPT = { error: "INVALIDOBJ Corrupted HLL object detected" };

test("a new HyperLogLog has the documented bytes, and PFCOUNT does not modify it", () => {
  const runner = new CommandRunner(dataCommands);
  expect([runner.call("PFADD", "k"), runner.call("PFADD", "k")]).toEqual([1, 0]);
  expect(runner.call("GET", "k")).toBe(`${HEADER}\x7f\xff`);
  runner.call("PFADD", "k", "a", "b", "c");
  const value = runner.call("GET", "k");
  expect([runner.call("PFCOUNT", "k"), runner.call("GET", "k")]).toEqual([3, value]);
  expect(runner.call("PFADD", "k", "c", "a")).toBe(0);
  expect(runner.tx.lastChanges.size).toBe(0);
});

test("PFCOUNT of a single key returns the cached count until a register changes", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("PFADD", "k", "a");
  runner.call("SETRANGE", "k", 8, "\x07\x01\0\0\0\0\0\0");
  expect([runner.call("PFCOUNT", "k"), runner.call("PFCOUNT", "k", "k")]).toEqual([263, 1]);
  runner.call("PFADD", "k", "b");
  expect(runner.call("PFCOUNT", "k")).toBe(2);
});

test("PFCOUNT of a dense value follows every change of a register, also between values that are nearly equal", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("PFADD", "k", ...Array.from({ length: 4000 }, (_, i) => i));
  expect(runner.call("STRLEN", "k")).toBe(12_304);
  runner.call("COPY", "k", "old");
  const counts = new Set<unknown>();
  for (let i = 0; i < 30; i++) {
    runner.call("PFADD", "k", `new:${i}`);
    // With two keys, PFCOUNT merges the registers and uses no cache.
    for (const key of ["k", "k", "old"]) expect(runner.call("PFCOUNT", key)).toBe(runner.call("PFCOUNT", key, "none"));
    counts.add(runner.call("PFCOUNT", "k"));
  }
  expect(counts.size).toBeGreaterThan(15);
});

test("PFADD adds none of its elements if it finds the value corrupt", () => {
  const runner = new CommandRunner(dataCommands);
  const half = `${HEADER}\x5f\xff`;
  runner.call("SET", "k", half);
  const fitting = [..."abcdefgh"].filter((element) => runner.call("PFADD", "k", element) === 1);
  expect(fitting.length).toSatisfy((count: number) => count > 0 && count < 8);
  runner.call("SET", "k", half);
  expect(runner.call("PFADD", "k", ...fitting, ..."abcdefgh")).toEqual(CORRUPT);
  expect(runner.call("GET", "k")).toBe(half);
});

test.each([
  ["no opcodes", ""],
  ["a truncated opcode", "\x7f"],
])("a sparse HyperLogLog is reported as corrupt if it has %s", (_, runs) => {
  const runner = new CommandRunner(dataCommands);
  runner.call("SET", "k", HEADER + runs);
  expect([runner.call("PFADD", "k", "a"), runner.call("PFCOUNT", "k"), runner.call("PFMERGE", "d", "k")]).toEqual([
    CORRUPT,
    CORRUPT,
    CORRUPT,
  ]);
  expect(runner.call("EXISTS", "d")).toBe(0);
});

test("HyperLogLog commands reject a 512 MiB string after reading only its header", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("SET", "k", HEADER + "\x3f".repeat(100_000));
  runner.call("SETBIT", "k", 2 ** 32 - 1, 1);
  for (const name of ["PFADD", "PFCOUNT", "PFMERGE"]) {
    expect(runner.call(name, "k", "k")).toEqual(CORRUPT);
    expect(runner.tx.readCount).toBe(3);
  }
});
