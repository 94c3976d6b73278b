import { expect, test } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { randomName, randomRange } from "../../../support/commands/name-range-model.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { budget, seedOr } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { elements, TestRun } from "../../../support/storage/test-run.ts";

const NAMES = { from: "HSCANX", forward: "PKHSCANRANGE", reverse: "PKHRSCANRANGE" };
const NOT_INTEGER = "ERR value is not an integer or out of range";
const BAD_RANGE = "ERR Invalid argument: error in given range";

test.each([0, 30, 900])("hash range scans return the fields in sorted pages (%i fields)", (count) => {
  const random = new RandomSource(seedOr(1) + count);
  const runner = new CommandRunner(dataCommands);
  const fields = new Map(Array.from({ length: count }, (_, i) => [randomName(random), `value ${i}`]));
  runner.call("HSET", "k", ...[...fields].flat());
  for (let round = 0; round < budget(60); round++) {
    const { form, words, replyFor } = randomRange(random);
    expect(runner.call(NAMES[form], "k", ...words), JSON.stringify(words)).toEqual(replyFor(fields, true));
  }
});

test.each([
  ["PKHSCANRANGE k b a", BAD_RANGE],
  ["PKHSCANRANGE k a b LIMIT 0", NOT_INTEGER],
  ["PKHSCANRANGE k a b COUNT 1", "ERR syntax error"],
  ["PKHSCANRANGE k a b MATCH", "ERR syntax error"],
  ["HSCANX k a COUNT x", NOT_INTEGER],
  ["HSCANX k a COUNT -1", "ERR syntax error"],
  ["HSCANX text a", "WRONGTYPE Operation against a key holding the wrong kind of value"],
])("%s is refused", (line, error) => {
  const runner = new CommandRunner(dataCommands);
  runner.call("SET", "text", "v");
  expect(runner.call(...(line.split(" ") as [string]))).toEqual({ error });
});

test("PKHRSCANRANGE with swapped bounds returns an empty page", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("HSET", "k", "a", 1, "b", 2);
  expect(runner.call("PKHRSCANRANGE", "k", "a", "b")).toEqual(["", []]);
});

test("HSCANX with COUNT 0 returns only the name of the next field", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("HSET", "k", "c", 1, "a", 2);
  expect(runner.call("HSCANX", "k", "b", "COUNT", 0)).toEqual(["c", []]);
});

test("PKHSCANRANGE reads a large hash in steps, and ignores writes that arrive after its start", async () => {
  const open = (disk: TestDisk) => new TestDataPlane(disk, { cacheBytes: 128 * 1024, segmentBytes: 1 << 20 }).lead(1);
  const pairs = elements(5000, (i) => [`f${10_000 + i}`, `${i}`.padEnd(50, "v")]);
  const first = await open(new TestDisk());
  await first.run(0, "HSET", "k", ...pairs);
  await first.plane.stop();
  const node = await open(first.disk);
  const run = new TestRun(node.replica(0).shard, ["PKHSCANRANGE", "k", "", "", "LIMIT", 300]);
  for (let i = 0; !run.isOver; i++) {
    await run.step();
    await node.run(0, "HDEL", "k", `f${10_000 + i}`);
  }
  expect(run.parts.length).toBeGreaterThan(5);
  expect(decodeReplies(Buffer.from(await run.finish()))).toEqual([["f10300", pairs.slice(0, 600)]]);
  await node.plane.stop();
});
