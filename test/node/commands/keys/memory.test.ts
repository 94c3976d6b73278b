import { expect, test } from "vitest";
import { hashCommands } from "../../../../node/commands/hash/hashes.ts";
import { memoryUsageCommands } from "../../../../node/commands/keys/memory.ts";
import { stringCommands } from "../../../../node/commands/string/strings.ts";
import { sortedSetCommands } from "../../../../node/commands/zset/sorted-sets.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

const run = new CommandRunner([...stringCommands, ...hashCommands, ...sortedSetCommands, ...memoryUsageCommands]);
const usage = (...rest: readonly string[]) => run.call("memory|usage", "USAGE", ...rest);

test("MEMORY USAGE grows with the size of a string, a hash or a sorted set", () => {
  expect(usage("none")).toBeNull();
  run.call("SET", "short", "x");
  run.call("SET", "long", "x".repeat(1_000_000));
  expect(usage("short")).toBeLessThan(100);
  expect(usage("long", "SAMPLES", "0")).toBeGreaterThan(1_000_000);
  expect(usage("long")).toBeLessThan(1_100_000);
  run.call("HSET", "hash", "f", "v");
  expect(usage("hash")).toBeLessThan(200);
  for (let i = 0; i < 2000; i++) {
    run.call("HSET", "hash", `field${i}`, "x".repeat(100));
    run.call("ZADD", "zset", i, `member${i}`);
  }
  expect(usage("hash")).toBeGreaterThan(200_000);
  expect(usage("hash")).toBeLessThan(500_000);
  expect(usage("zset")).toBeGreaterThan(2 * 2000 * 18);
});

test("MEMORY USAGE refuses an invalid SAMPLES option", () => {
  expect(usage("k", "SAMPLES")).toEqual({ error: "ERR syntax error" });
  expect(usage("k", "SAMPLES", "-1")).toEqual({ error: "ERR syntax error" });
  expect(usage("k", "SAMPLES", "x")).toEqual({ error: "ERR value is not an integer or out of range" });
});
