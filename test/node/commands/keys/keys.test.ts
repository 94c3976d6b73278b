import { beforeEach, expect, test } from "vitest";
import { keyCommands } from "../../../../node/commands/keys/keys.ts";
import { typeName, typeNamed } from "../../../../node/commands/keys/type-name.ts";
import { stringCommands } from "../../../../node/commands/string/strings.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

let run: CommandRunner;

beforeEach(() => {
  run = new CommandRunner([...stringCommands, ...keyCommands]);
  for (const key of ["a", "b", "c"]) run.call("SET", key, key);
});

test("EXISTS, TOUCH, DEL and UNLINK count only keys that exist", () => {
  expect(run.call("EXISTS", "a", "a", "none", "b")).toBe(3);
  expect(run.call("TOUCH", "a", "none")).toBe(1);
  expect(run.call("DEL", "a", "a", "none")).toBe(1);
  expect(run.call("UNLINK", "b", "c", "d")).toBe(2);
  expect(run.call("DBSIZE")).toBe(0);
});

test("TYPE uses Redis's type names", () => {
  expect([run.call("TYPE", "a"), run.call("TYPE", "none")]).toEqual(["string", "none"]);
  for (let type = 1; type <= 6; type++) expect(typeNamed(typeName(type).toUpperCase())).toBe(type);
  expect(typeNamed("nope")).toBe(0);
});

test("RANDOMKEY eventually returns every live key, and never an expired key", () => {
  run.call("PEXPIRE", "a", 1);
  run.nowMs += 1;
  const seen = new Set(Array.from({ length: 60 }, () => run.call("RANDOMKEY")));
  expect([...seen].toSorted()).toEqual(["b", "c"]);
  run.call("PEXPIRE", "b", 1);
  run.call("PEXPIRE", "c", 1);
  run.nowMs += 1;
  expect(run.call("RANDOMKEY")).toBeNull();
});

test("RANDOMKEY picks uniformly among the keys of a small slot, however their hashes are distributed", () => {
  const drawCount = 3000;
  const counts = new Map<unknown, number>();
  for (let i = 0; i < drawCount; i++) {
    const key = run.call("RANDOMKEY");
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  expect(counts.size).toBe(3);
  // Each key is expected 1,000 times. A deviation of 150 is more than five standard deviations.
  for (const count of counts.values()) expect(Math.abs(count - drawCount / 3)).toBeLessThan(150);
});

test("RANDOMKEY reaches every key of a larger slot", () => {
  for (let i = 0; i < 200; i++) run.call("SET", `k${i}`, "v");
  const seen = new Set(Array.from({ length: 4000 }, () => run.call("RANDOMKEY")));
  expect(seen.size).toBe(203);
});

test("FLUSHDB removes all keys and their pages, unless its arguments are invalid", () => {
  run.call("SET", "long", "x".repeat(20_000));
  expect(run.call("FLUSHDB", "nope")).toEqual({ error: "ERR syntax error" });
  expect(run.call("FLUSHALL", "SYNC", "ASYNC")).toEqual({ error: "ERR syntax error" });
  expect(run.call("DBSIZE")).toBe(4);
  expect(run.call("FLUSHDB", "async")).toBe("OK");
  expect([run.call("DBSIZE"), run.tx.pages.size]).toEqual([0, 0]);
});
