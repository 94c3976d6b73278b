import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { PathBudget } from "../../../../node/commands/json/path-budget.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { leadSlots, TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { elements } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
/** A path to `n` must scan the 256 KiB of `long`, so 2,048 such paths use up a command's work budget. */
const DOCUMENT = `{"long":"${"x".repeat(MIB / 4)}","n":0}`;
const COUNT = 2100;
const MSET = ["JSON.MSET", ...elements(COUNT, (i) => ["k", "$.n", i + 1])];
const TOO_MUCH = /^ERR the JSON paths of this command need too much work/;

test.each([
  ["JSON.GET", ["JSON.GET", "k", ...elements(COUNT, (i) => [`$.n${i}`])]],
  ["JSON.MGET", ["JSON.MGET", ...elements(COUNT, () => ["k"]), "$.n"]],
  ["JSON.MSET", MSET],
])("a command whose paths together exceed the work limit aborts its whole transaction: %s", async (_, parts) => {
  const shards = await leadSlots();
  shards.execute(0, "JSON.SET", "k", "$", DOCUMENT);
  const before = await shards.replica(0).digest();
  expect(shards.executeAll(0, ["SET", "other", 1], parts).outcome).toBe("refused");
  expect(shards.shard(0).refusal).toEqual({ reason: "limit", error: expect.stringMatching(TOO_MUCH) });
  expect(await shards.replica(0).digest()).toBe(before);
  expect(shards.execute(0, "JSON.MSET", "k", "$.n", 1, "k", "$.n", 2).reply).toBe("+OK\r\n");
});

test("a binlog replay ignores the work limit for JSON paths, since an earlier release may have logged the command", async () => {
  const start = (disk: TestDisk) => new TestDataPlane(disk, { cacheBytes: 32 * MIB, segmentBytes: MIB }).lead(1);
  const leader = await start(new TestDisk());
  await leader.run(0, "JSON.SET", "k", "$", DOCUMENT);
  const stamp = { nowMs: leader.replica(0).nowMs, seed: 0, level: 5 };
  leader.plane.log.writer.append(leader.shard(0).log, stamp, Argv.of(...MSET));
  await leader.endTurn();
  const restarted = await start(await leader.die());
  expect(await restarted.run(0, "JSON.GET", "k", ".n")).toBe(`$4\r\n${COUNT}\r\n`);
  await restarted.plane.stop();
});

test("the work limit allows any number of distinct documents, but not endless copies of the same document", () => {
  const budget = new PathBudget(new ReplyWriter(testMemory));
  for (let i = 0; i < 1000; i++) {
    budget.noteDocument(`k${i}`, MIB);
    budget.spend(8 * MIB);
  }
  expect(() => {
    for (let i = 0; i < 20_000; i++) budget.noteDocument("k0", MIB);
  }).toThrow(TOO_MUCH);
});
