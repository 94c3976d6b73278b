/** PKSETEXAT, DELVX and SET … VX. */

import { expect, test } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { ONE_SLOT } from "../../../support/storage/test-log.ts";
import { callOf, longText } from "../../../support/storage/test-run.ts";

const WRONG_TYPE = { error: expect.stringMatching(/^WRONGTYPE/) };
const SYNTAX = { error: "ERR syntax error" };

function start() {
  const runner = new CommandRunner(dataCommands);
  const calls = (...lines: string[]) => lines.map((line) => runner.call(...(line.split(" ") as [string])));
  calls("SET k old EX 50", "RPUSH list old");
  return { runner, calls };
}

test("SET VX writes only if the key holds the expected string", () => {
  const { calls } = start();
  expect(calls("SET none new VX old", "SET k new VX olD", "SET k new VX ol", "SET list new VX old")).toEqual([
    0,
    -1,
    -1,
    WRONG_TYPE,
  ]);
  expect(calls("EXISTS none", "GET k")).toEqual([0, "old"]);
  expect(calls("SET k nx vx old KEEPTTL", "TTL k", "SET k b EX 9 VX nx", "TTL k")).toEqual([1, 50, 1, 9]);
  expect(calls("SET k c VX b", "TTL k", "GET k", "SET k d VX c PXAT 1", "EXISTS k")).toEqual([1, -1, "c", 1, 0]);
});

test.each(["VX", "VX old NX", "XX VX old", "VX old GET"])("SET k new %s is a syntax error", (options) => {
  expect(start().calls(`SET k new ${options}`, "GET k")).toEqual([SYNTAX, "old"]);
});

test("DELVX deletes only a live key that holds the expected string", () => {
  const { runner, calls } = start();
  expect(calls("DELVX none old", "DELVX k other", "DELVX list old", "DELVX k old", "EXISTS k")).toEqual([
    0,
    -1,
    WRONG_TYPE,
    1,
    0,
  ]);
  const text = longText(40_000);
  expect(
    calls(`SET k ${text}`, `DELVX k ${text.slice(0, -1)}!`, `DELVX k !${text.slice(1)}`, `DELVX k ${text}`),
  ).toEqual(["OK", -1, -1, 1]);
  calls("SET k old PX 1");
  runner.nowMs++;
  expect(calls("DELVX k old")).toEqual([0]);
});

test("PKSETEXAT takes a Unix time in seconds, where 0 means no expiry and a past time deletes the key", () => {
  const { calls } = start();
  expect(calls("PKSETEXAT list 1700000100 v", "TTL list", "GET list")).toEqual(["OK", 100, "v"]);
  expect(calls("PKSETEXAT k 0 v", "TTL k", "PKSETEXAT k 5 v", "PKSETEXAT list -1 v", "EXISTS k list")).toEqual([
    "OK",
    -1,
    "OK",
    "OK",
    0,
  ]);
  const error = { error: "ERR value is not an integer or out of range" };
  expect(calls("PKSETEXAT k 2147483647 v", "PKSETEXAT k 1.5 v")).toEqual([error, error]);
});

test("SET VX in a log entry of feature level 1 stays a syntax error when it is replayed at level 2", async () => {
  const open = (disk: TestDisk, level: number) =>
    new TestDataPlane(disk, { level: () => level, cacheBytes: 32 << 20, segmentBytes: 4 << 20 }).lead(1);
  const large = longText(600_000);
  const old = await open(new TestDisk(), 1);
  const batch = [callOf(["SET", "k", "old"]), callOf(["SET", "k", "new", "VX", "old"])];
  expect(old.replica(0).shard.executeAll({ steps: batch, table: ONE_SLOT }, new ReplyWriter(testMemory))).toBe("done");
  for (const value of ["new", large])
    expect(await old.run(0, "SET", "k", value, "VX", "old")).toBe("-ERR syntax error\r\n");
  await old.endTurn();
  const upgraded = await open(await old.die(), 2);
  expect(await upgraded.run(0, "SET", "k", large, "VX", "old")).toBe(":1\r\n");
  await upgraded.endTurn();
  const restarted = await open(await upgraded.die(), 2);
  expect(await restarted.run(0, "DELVX", "k", large)).toBe(":1\r\n");
  await restarted.plane.stop();
});
