import { expect, onTestFinished, test, vi } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { hash32 } from "../../../../node/base/bytes/hash.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { finishSteps } from "../../../../node/base/steps.ts";
import { orderElements } from "../../../../node/commands/steps/element-order.ts";
import { ReadPath } from "../../../../node/engine/reads/read-path.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { elements, type Parts, runWhole, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const KEY = { k0: 1, k1: 2 };

async function start(level: () => number, cacheBytes = 32 * MIB, disk = new TestDisk()) {
  const node = await new TestDataPlane(disk, { cacheBytes, segmentBytes: MIB, level }).lead(1);
  return { node, shard: node.replica(0).shard };
}

type Machine = Awaited<ReturnType<typeof start>>;

async function stateOf({ node }: Machine) {
  await node.endTurn();
  const { engine } = node.plane;
  const digest = await node.replica(0).digest();
  while (!(await engine.garbage.runRound()));
  return { digest, sizeBytes: engine.slot(TABLE, 0)?.sizeBytes, fatals: node.fatals };
}

test("orderElements sorts by the hash of each name, and keeps duplicates in their original order", () => {
  const argv = Argv.of("ZADD", "k", "CH", ...elements(3000, (i) => [i, i % 100 < 30 ? "often" : `m${i % 1900}`]));
  const slicing = { width: 2, nameOffset: 1, reply: "sum" } as const;
  const hashOf = (at: number) => hash32(KEY, argv.buf, argv.start(at + 1), argv.end(at + 1));
  const expected = Array.from({ length: 3000 }, (_, i) => 3 + 2 * i).sort((a, b) => hashOf(a) - hashOf(b));
  expect([...finishSteps(orderElements(KEY, { argv, slicing, first: 3, count: 3000 }, testMemory))]).toEqual(expected);
});

function writesOf(type: string, random: Prng): readonly Parts[] {
  const name = () => `m${random.nextBelow(4000)}`;
  const names = () => elements(2100, () => [name()]);
  const fields = () => elements(1500, (i) => [name(), "v".repeat(random.nextBelow(40)) + i]);
  const scored = () => elements(1500, () => [random.nextBelow(50), name()]);
  if (type === "set") return ["SADD", "SADD", "SREM", "SADD"].map((command) => [command, "k", ...names()]);
  if (type === "hash") {
    return [
      ["HSET", "k", ...fields()],
      ["HPEXPIRE", "k", 5, "FIELDS", 300, ...names().slice(0, 300)],
      ["HPEXPIRE", "k", 99_000, "FIELDS", 300, ...names().slice(0, 300)],
      ["HSET", "k", ...fields()],
      ["HDEL", "k", ...names()],
      ["HMSET", "k", ...fields()],
      ["HSET", "k", ...fields(), "no value"],
    ];
  }
  return [
    ["ZADD", "k", ...scored()],
    ["ZADD", "k", "GT", "CH", ...scored()],
    ["ZREM", "k", ...names()],
    ["ZADD", "k", ...scored(), "no score", name(), ...scored()],
    ["ZADD", "k", "NX", ...scored()],
  ];
}

/** With this seed, the two orders of elements fill different numbers of pages. With others, the numbers can be equal by chance. */
const TELLING_SEED = 1;
const SEEDS = [...new Set([TELLING_SEED, ...seeds({ first: 1, count: 1 })])];

test.each(["set", "hash", "zset"].flatMap((type) => SEEDS.map((seed) => ({ type, seed }))))(
  "large writes to a $type give the same data and size in slices, in one go and in a binlog replay (seed $seed)",
  { timeout: hangLimitMs() },
  async ({ type, seed }) => {
    const shouldMiss = vi.spyOn(ReadPath.prototype, "shouldMiss").mockImplementation((isForcedSync) => !isForcedSync);
    onTestFinished(() => shouldMiss.mockRestore());
    const writes = writesOf(type, new Prng(seed));
    const outcomes = [];
    for (const level of [4, 5]) {
      const [sliced, whole] = [await start(() => level, MIB / 8), await start(() => level)];
      const replies = [];
      for (const write of writes) {
        replies.push(await runWhole(whole.shard, write));
        expect(await sliced.node.run(0, ...write)).toBe(replies.at(-1));
        for (const { node } of [sliced, whole]) {
          await node.endTurn();
          await node.clock.advance(3);
        }
        await sliced.node.plane.save();
      }
      const replayed = await start(() => 5, 32 * MIB, await whole.node.die());
      const state = await stateOf(sliced);
      expect(await stateOf(replayed)).toEqual(state);
      outcomes.push({ ...state, replies });
    }
    const [old, ordered] = outcomes;
    expect(ordered).toEqual({ ...old, fatals: [], sizeBytes: expect.any(Number) });
    if (seed === TELLING_SEED) expect(ordered?.sizeBytes).not.toBe(old?.sizeBytes);
  },
);

const SADD = ["SADD", "k", ...elements(3000, (i) => [`m${i}`])];

test.each([
  [4, "the same as those of several small SADDs", true],
  [5, "different from those of several small SADDs", false],
])("at feature level %i, the pages of one large SADD are %s", async (level, _, isSame) => {
  const [large, whole, small] = [await start(() => level), await start(() => level), await start(() => level)];
  await large.node.run(0, ...SADD);
  await runWhole(whole.shard, SADD);
  for (let at = 2; at < SADD.length; at += 1000) await small.node.run(0, "SADD", "k", ...SADD.slice(at, at + 1000));
  const state = await stateOf(large);
  expect(await stateOf(whole)).toEqual(state);
  expect(state.sizeBytes === (await stateOf(small)).sizeBytes).toBe(isSame);
});

test("if the feature level rises during a large write, the write uses the page layout of the new level", async () => {
  let level = 4;
  const [raised, later] = [await start(() => level), await start(() => 5)];
  const run = new TestRun(raised.shard, SADD);
  await run.step();
  expect(await run.step()).toBe("more");
  level = 5;
  expect(await run.finish()).toBe(await later.node.run(0, ...SADD));
  expect(await stateOf(raised)).toEqual(await stateOf(later));
});

test("a large HSET of only a few distinct fields keeps them in insertion order", async () => {
  const { node } = await start(() => 5);
  await node.run(0, "HSET", "k", ...elements(1100, (i) => [`f${i % 9}`, i]));
  expect((await node.run(0, "HKEYS", "k")).match(/f\d/g)).toEqual(elements(9, (i) => [`f${i}`]));
});

test("a large ZADD rejects NX in place of a score, even if sorting its elements moves that pair to the front", async () => {
  const { node, shard } = await start(() => 5);
  const hashOf = (text: string) => hash32(KEY, Buffer.from(text), 0, text.length);
  const behind = elements(20_000, (i) => (hashOf(`m${i}`) > hashOf("CH") ? [i, `m${i}`] : [])).slice(0, 2200);
  expect(behind).toHaveLength(2200);
  const write = ["ZADD", "k", ...behind, "NX", "CH"];
  const error = "-ERR value is not a valid float\r\n";
  expect([await runWhole(shard, write), await node.run(0, ...write)]).toEqual([error, error]);
  expect(await node.run(0, "EXISTS", "k")).toBe(":0\r\n");
});
