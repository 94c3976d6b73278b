import { expect, test, vi } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { elements, longText, outcomeOf, type Parts, runWhole, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const COUNT = 5000;
const name = (i: number) => `${i}`.padStart(6, "0").padEnd(100, "e");

async function start(cacheBytes: number, disk = new TestDisk()) {
  const node = await new TestDataPlane(disk, { cacheBytes, segmentBytes: MIB }).lead(1);
  return { node, shard: node.replica(0).shard, engine: node.plane.engine };
}

async function startCold(cacheBytes: number, fill: Parts) {
  const { node } = await start(cacheBytes);
  await node.run(0, ...fill);
  await node.plane.stop();
  return await start(cacheBytes, node.disk);
}

interface Kind {
  readonly fill: Parts;
  readonly reads: readonly string[];
  readonly writes: (i: number) => readonly string[];
}

const KINDS: Record<string, Kind> = {
  string: {
    fill: ["SET", "k", longText(300 * COUNT)],
    reads: ["GET k", "GETRANGE k 70001 -9"],
    writes: (i) => [`SETRANGE k ${300 * i} changed`, "APPEND k more"],
  },
  hash: {
    fill: ["HSET", "k", ...elements(COUNT, (i) => [name(i), i])],
    reads: ["HGETALL k", "HKEYS k", "HVALS k"],
    writes: (i) => [`HSET k ${name(i)} x new${i} y`, `HDEL k ${name(i)}`],
  },
  set: {
    fill: ["SADD", "k", ...elements(COUNT, (i) => [name(i)])],
    reads: ["SMEMBERS k"],
    writes: (i) => [`SADD k ${elements(2100, (j) => [i + j]).join(" ")}`, "SPOP k 20", `SREM k ${name(i)}`],
  },
  list: {
    fill: ["RPUSH", "k", ...elements(COUNT, (i) => [name(i)])],
    reads: ["LRANGE k 0 -1", "LRANGE k 77 -33"],
    writes: (i) => [`LSET k ${i} x`, "LTRIM k 100 -300", "LPUSH k a"],
  },
  zset: {
    fill: ["ZADD", "k", ...elements(COUNT, (i) => [i / 4, name(i)])],
    reads: ["ZRANGE k 0 -1 WITHSCORES", "ZREVRANGEBYSCORE k +inf 9 LIMIT 5 4500", "ZRANGEBYLEX k [00001 +"],
    writes: (i) => [`ZINCRBY k 500 ${name(i)}`, `ZREMRANGEBYRANK k ${i} ${i + 150}`],
  },
};
const ENDINGS = ["DEL k", "FLUSHDB", "RENAME k other", "PEXPIRE k 1", "SET k short"];

test.each(
  Object.entries(KINDS).flatMap(([type, kind], at) =>
    seeds({ first: 1, count: 5 }).map((seed) => ({ type, kind, at, seed })),
  ),
)(
  "a long read returns the value as of its first step, despite concurrent writes: $type, seed $seed",
  { timeout: hangLimitMs() },
  async ({ kind, at, seed }) => {
    const random = new Prng(5 * seed + at);
    const pick = <T>(list: readonly T[]) => list[random.nextBelow(list.length)] as T;
    const { node, shard, engine } = await start(pick([MIB / 4, 32 * MIB]));
    await node.run(0, ...kind.fill);
    for (const read of kind.reads) expect(outcomeOf(shard, read.split(" "))).toBe("long");
    const runs: { run: TestRun; wanted: string }[] = [];
    for (let round = 0; round < 3 || runs.some(({ run }) => !run.isOver); round++) {
      if (round < 3) {
        const [read, protocol] = [pick(kind.reads).split(" "), pick([2, 3] as const)];
        runs.push({ wanted: await runWhole(shard, read, protocol), run: new TestRun(shard, read, protocol) });
      }
      for (const { run } of runs) if (!run.isOver) await run.step();
      if (round === 2) await node.run(0, ...(ENDINGS.at(seed % ENDINGS.length) as string).split(" "));
      for (let i = 0; i < 3 && round < 4; i++)
        await node.run(0, ...pick(kind.writes(random.nextBelow(COUNT))).split(" "));
      await node.endTurn();
      await node.clock.advance(2);
      if (random.nextBelow(2) === 0) continue;
      await engine.expirer.runRound();
      await node.plane.save();
      await engine.garbage.runRound();
    }
    for (const { run, wanted } of runs) expect((await run.finish()) === wanted).toBe(true);
    expect([engine.stats.openValues, node.fatals]).toEqual([0, []]);
  },
);

test("a list twelve times the size of the cache is read once, in small parts, off the main thread", async () => {
  const { node, shard, engine } = await startCold(MIB / 4, [
    "RPUSH",
    "k",
    ...elements(3000, (i) => [name(i).repeat(10)]),
  ]);
  const [getSync, getMany] = [vi.spyOn(node.disk.store, "getSync"), vi.spyOn(node.disk.store, "getMany")];
  const run = new TestRun(shard, ["LRANGE", "k", 0, -1]);
  while ((await run.step()) !== "done") expect(engine.stats.cacheBytes).toBeLessThan(MIB);
  expect(getSync).toHaveBeenCalledTimes(1);
  expect(getMany.mock.calls.flatMap(([keys]) => keys).length).toBeLessThan(1.1 * 750);
  expect(Math.max(...run.parts.map((part) => part.length))).toBeLessThan(MIB / 2);
  expect((await run.finish()) === (await runWhole(shard, ["LRANGE", "k", 0, -1]))).toBe(true);
});

test("concurrent readers of an uncached string load each page only once", async () => {
  const { node, shard } = await startCold(32 * MIB, ["SET", "k", longText(2 * MIB)]);
  const getMany = vi.spyOn(node.disk.store, "getMany");
  await Promise.all([1, 2, 3, 4].map(() => new TestRun(shard, ["GET", "k"]).finish()));
  await node.run(0, "GET", "k");
  const keys = getMany.mock.calls.flatMap(([some]) => some.map((key) => key.toString("hex")));
  expect(keys.length).toBeGreaterThan(500);
  expect(new Set(keys).size).toBe(keys.length);
  expect(node.plane.executors.keyspace.hits).toBe(5);
});

test("an LRANGE of a few large elements runs in steps, even if the list's other elements are small", async () => {
  const { node, shard } = await start(32 * MIB);
  await node.run(0, "RPUSH", "k", ...elements(2000, (i) => [i < 20 ? longText(100_000) : i]));
  expect(outcomeOf(shard, ["LRANGE", "k", 0, 19])).toBe("long");
  const run = new TestRun(shard, ["LRANGE", "k", 0, 19]);
  expect((await run.finish()) === (await runWhole(shard, ["LRANGE", "k", 0, 19]))).toBe(true);
  expect(Math.max(...run.parts.map((part) => part.length))).toBeLessThan(MIB);
});

test("a long read replies correctly if the key turns out to be missing, small or of the wrong type", async () => {
  const { node, shard } = await start(MIB);
  expect(await new TestRun(shard, ["GET", "k"]).finish()).toBe("$-1\r\n");
  await node.run(0, "SADD", "k", "a");
  expect(await new TestRun(shard, ["GET", "k"]).finish()).toMatch(/^-WRONGTYPE/);
  expect(await new TestRun(shard, ["SMEMBERS", "k"]).finish()).toBe("*1\r\n$1\r\na\r\n");
});

test("for large values, MGET and SPOP run in steps, but GETEX and GETDEL do not", async () => {
  const { node, shard } = await start(32 * MIB);
  await node.run(0, "SET", "k", longText(MIB));
  await node.run(0, "SADD", "s", ...elements(COUNT, (i) => [i]));
  const outcomes = ["MGET k k", "GETEX k", "GETDEL k", "SPOP s 9999"].map((line) => outcomeOf(shard, line.split(" ")));
  expect(outcomes).toEqual(["long", "done", "done", "long"]);
});

test.each<[string, (node: TestDataPlane) => Promise<unknown>]>([
  [
    "the replica was briefly a follower",
    async (node) => {
      node.replica(0).becomeFollower(7);
      await node.replica(0).becomeLeader(8);
    },
  ],
  [
    "a write that it has read was undone",
    async (node) => {
      node.disk.files.failWriteWith = "ENOSPC";
      expect(await node.endTurn()).toMatch(/^MISCONF/);
    },
  ],
  [
    "its value has changed and the database was reopened",
    async (node) => {
      await node.run(0, "SETRANGE", "k", MIB - 1, "x");
      await node.disk.store.close();
      await node.disk.store.open();
    },
  ],
])("a long read is refused with a temporary error if %s", async (what, happen) => {
  const { node, shard, engine } = await startCold(MIB, ["SET", "k", longText(MIB)]);
  if (what.includes("undone")) await node.run(0, "APPEND", "k", "never logged");
  const run = new TestRun(shard, ["GET", "k"]);
  await run.step();
  await happen(node);
  await expect(run.finish()).rejects.toThrow("recovering");
  expect([engine.stats.openValues, node.fatals]).toEqual([0, []]);
});

test("pages that a cancelled long read was loading are not cached", async () => {
  const { node, shard, engine } = await startCold(MIB, ["SET", "k", longText(MIB)]);
  const { run } = new TestRun(shard, ["GET", "k"]);
  expect(run.step(new ReplyWriter(testMemory))).toBe("miss");
  const { cacheEntries } = engine.stats;
  run.cancel();
  run.cancel();
  await run.loaded();
  expect(engine.stats).toMatchObject({ cacheEntries, openValues: 0 });
  expect(node.fatals).toEqual([]);
});
