import { expect, onTestFinished, test, vi } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { ReadPath } from "../../../../node/engine/reads/read-path.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { elements, longText, outcomeOf, type Parts, runWhole, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const TEXT = longText(1_200_000);
const members = (from: number) => elements(2100, (i) => [`member${from + i}`]);
const pairs = (from: number) => elements(1100, (i) => [from + i, `member${(from + i) % 1500}`]);

async function start(cacheBytes = 32 * MIB, disk = new TestDisk()) {
  const node = await new TestDataPlane(disk, { cacheBytes, segmentBytes: MIB }).lead(1);
  return { node, shard: node.replica(0).shard, engine: node.plane.engine };
}

/** Returns the slot's digest and counters, which must be the same whether or not a write ran in steps. */
async function stateOf({ node, shard, engine }: Awaited<ReturnType<typeof start>>) {
  await node.endTurn();
  const digest = await node.replica(0).digest();
  while (!(await engine.garbage.runRound()));
  const { nextTreeId, keyCount, expiringCount, sizeBytes } = engine.slot(TABLE, 0) ?? {};
  const { openValues, dirtyBytes } = engine.stats;
  return {
    ...shard.state,
    digest,
    nextTreeId,
    keyCount,
    expiringCount,
    sizeBytes,
    openValues,
    dirtyBytes,
    fatals: node.fatals,
  };
}

const FAMILIES: Record<string, (from: number) => readonly Parts[]> = {
  string: (n) => [
    ["SET", "k", n + TEXT],
    ["SET", "k", TEXT, "XX", "GET", "KEEPTTL"],
    ["SETNX", "k", TEXT],
    ["SETEX", "k", 99, TEXT],
    ["PSETEX", "k", 0, TEXT],
    ["GETSET", "k", TEXT],
  ],
  list: (n) => ["RPUSH", "LPUSH", "RPUSHX", "LPUSHX"].map((name) => [name, "k", ...members(n)]),
  hash: (n) => [
    ["HSET", "k", ...pairs(n)],
    ["HMSET", "k", ...pairs(n)],
    ["HDEL", "k", ...pairs(n)],
  ],
  set: (n) => [
    ["SADD", "k", ...members(n)],
    ["SREM", "k", ...members(n)],
    ["SADD", "k", ...elements(2100, (i) => [i % 3])],
  ],
  zset: (n) => [
    ["ZADD", "k", ...pairs(n)],
    ["ZADD", "k", "GT", "CH", ...pairs(n)],
    ["ZREM", "k", ...members(n)],
    ["ZADD", "k", ...pairs(n), "no score", "m"],
  ],
};
const OTHERS: readonly Parts[] = [
  ["SET", "other", longText(20_000)],
  ["RPUSH", "list", ...elements(600, (i) => [i])],
  ["TYPE", "k"],
];
const CONFLICTS = ["DEL k", "FLUSHDB", "RENAME k other", "EXPIRE k 99", "LPOP k", "SPOP k", "ZPOPMIN k", "HSET k 1 x"];

test.each(
  Object.entries(FAMILIES).flatMap(([type, make], at) =>
    seeds({ first: 1, count: 3 }).map((seed) => ({ type, make, at, seed })),
  ),
)(
  "a long write acts as if it ran atomically at its last step, in a replay too: $type, seed $seed",
  { timeout: hangLimitMs() },
  async ({ make, at, seed }) => {
    const random = new Prng(5 * seed + at);
    const pick = <T>(list: readonly T[]) => list[random.nextBelow(list.length)] as T;
    const cacheBytes = pick([MIB / 16, 32 * MIB]);
    const [stepped, whole] = [await start(cacheBytes), await start()];
    for (let round = 0; round < 7; round++) {
      const write = pick(make(pick([0, 700])));
      expect(outcomeOf(stepped.shard, write)).toBe("long");
      const run = new TestRun(stepped.shard, write);
      while ((await run.step()) !== "done") {
        const other = random.nextBelow(8) === 0 ? pick(CONFLICTS).split(" ") : pick(OTHERS);
        expect(await stepped.node.run(0, ...other)).toBe(await whole.node.run(0, ...other));
        await stepped.node.endTurn();
        if (round < 5 && random.nextBelow(4) === 0) void stepped.node.plane.save();
      }
      expect((await run.finish()) === (await runWhole(whole.shard, write))).toBe(true);
      await stepped.node.endTurn();
      await whole.node.endTurn();
    }
    const replayed = await start(cacheBytes, await whole.node.die());
    const state = await stateOf(stepped);
    expect(state).toMatchObject({ ...whole.shard.state, openValues: 0, dirtyBytes: 0, fatals: [] });
    expect(state.nextTreeId).toBe(whole.engine.slot(TABLE, 0)?.nextTreeId);
    expect(await stateOf(replayed)).toEqual({ ...state, sizeBytes: expect.any(Number) });
  },
);

test.each(Object.entries(FAMILIES))(
  "a value written in steps has the same content and size as one written at once: %s",
  async (_, make) => {
    const [stepped, whole] = [await start(), await start()];
    for (const write of [...make(700), ...make(0)]) {
      await stepped.node.run(0, ...write);
      await runWhole(whole.shard, write);
      expect(await stateOf(stepped)).toEqual(await stateOf(whole));
    }
  },
);

test("long pushes to the same list run one after the other, and commit without rereading its pages", async () => {
  const { node, shard, engine } = await start();
  await node.run(0, "RPUSH", "k", ...members(0));
  const runs = [1, 2, 3].map((n) => new TestRun(shard, ["RPUSH", "k", ...members(n)]));
  for (const run of runs) await run.step();
  expect(runs.slice(1).map(({ outcome }) => outcome)).toEqual(["miss", "miss"]);
  runs.splice(1, 1)[0]?.run.cancel();
  for (const run of runs) {
    let { hits } = engine.stats;
    while ((await run.step()) !== "done") hits = engine.stats.hits;
    expect(engine.stats.hits - hits).toBe(1);
  }
  expect(await node.run(0, "LLEN", "k")).toBe(":6300\r\n");
});

test("a long push creates a new list if the old list expires while it runs", async () => {
  const { node, shard } = await start();
  await runWhole(shard, ["RPUSH", "k", ...members(0)]);
  await node.run(0, "PEXPIRE", "k", 5);
  const run = new TestRun(shard, ["RPUSH", "k", ...members(0)]);
  expect(await run.step()).toBe("more");
  await node.endTurn();
  await node.clock.advance(6);
  expect([await run.finish(), await node.run(0, "TTL", "k")]).toEqual([":2100\r\n", ":-1\r\n"]);
});

test("a long ZADD rejects an option in place of a score, even at a step boundary", async () => {
  const { node } = await start();
  const reply = await node.run(0, "ZADD", "k", ...pairs(0).slice(0, 128), "NX", "CH", ...pairs(64));
  expect([reply, await node.run(0, "EXISTS", "k")]).toEqual(["-ERR value is not a valid float\r\n", ":0\r\n"]);
});

test.each(["cancelled", "refused"])("a long write that is %s leaves no data behind", async (how) => {
  const machine = await start();
  const before = await stateOf(machine);
  const run = new TestRun(machine.shard, ["SET", "k", TEXT]);
  await run.step();
  await run.step();
  expect(machine.engine.stats.dirtyBytes).toBeGreaterThan(0);
  if (how === "cancelled") run.run.cancel();
  else {
    machine.node.replica(0).becomeFollower(9);
    await expect(run.finish()).rejects.toThrow("notLeader");
  }
  expect(await stateOf(machine)).toEqual(before);
});

test("a follower applies a large entry over several ticks", async () => {
  const [leader, follower] = [await start(), await start()];
  await leader.node.run(0, "RPUSH", "k", ...elements(10_000, (i) => [i]));
  await leader.node.endTurn();
  follower.node.replica(0).becomeFollower(1);
  follower.node.replica(0).appendFromLeader(leader.node.replica(0).entriesFrom(1, MIB) ?? []);
  let turnCount = 0;
  for (; follower.shard.state.index === 0; await nextTurn()) turnCount += follower.engine.stats.openValues;
  expect(turnCount).toBeGreaterThan(5);
  expect(await stateOf(follower)).toEqual(await stateOf(leader));
});

test("on a remote disk, a long write waits for uncached pages and then completes", async () => {
  const first = await start();
  await first.node.run(0, "SADD", "k", ...members(0));
  await first.node.plane.stop();
  const { node, shard } = await start(MIB, first.node.disk);
  const shouldMiss = vi.spyOn(ReadPath.prototype, "shouldMiss").mockImplementation((isForcedSync) => !isForcedSync);
  onTestFinished(() => shouldMiss.mockRestore());
  const run = new TestRun(shard, ["SADD", "k", ...members(700)]);
  let missCount = 0;
  while (!run.isOver) if ((await run.step()) === "miss") missCount++;
  expect([await run.finish(), await node.run(0, "SCARD", "k")]).toEqual([":700\r\n", ":2800\r\n"]);
  // There is at least one miss each for the key's record, the tree's root and the leaves.
  expect(missCount).toBeGreaterThanOrEqual(3);
});

const SIX_STEPS = longText(6_000_000);
const AT_ONCE: Record<string, readonly Parts[]> = {
  nothing: [],
  "a read of its end": [["GETRANGE", "k", -20, -1]],
  "a change of its end": [["SETRANGE", "k", 5_999_990, "changed"]],
  "its deletion": [["DEL", "k"]],
  "a copy": [["COPY", "k", "other"]],
  "FLUSHDB and a new SET": [["FLUSHDB"], ["SET", "k", longText(20_000)]],
  "other trees": OTHERS,
};

test.each(Object.entries(AT_ONCE))(
  "a large value is complete right after its commit, while its pages are still entering the cache: %s",
  async (_, commands) => {
    const [stepped, whole] = [await start(), await start()];
    const set = ["SET", "k", SIX_STEPS];
    expect(await new TestRun(stepped.shard, set).finish()).toEqual(await runWhole(whole.shard, set));
    expect(stepped.engine.slot(TABLE, 0)?.arriving).toBeDefined();
    const [got, expected] = [stepped, whole].map(({ shard }) =>
      Promise.all(commands.map((one) => runWhole(shard, one))),
    );
    expect(await got).toEqual(await expected);
    expect(await stateOf(stepped)).toEqual(await stateOf(whole));
  },
);

test("a large value's pages enter the cache over several ticks, and a long read works meanwhile", async () => {
  const { shard, engine } = await start();
  const space = engine.slot(TABLE, 0);
  await new TestRun(shard, ["SET", "k", SIX_STEPS]).finish();
  let turnCount = 0;
  for (; space?.arriving !== undefined; turnCount++) await nextTurn();
  expect([turnCount >= 4, engine.stats.openValues]).toEqual([true, 0]);
  await new TestRun(shard, ["SET", "other", SIX_STEPS]).finish();
  expect(await new TestRun(shard, ["GET", "other"]).finish()).toEqual(await runWhole(shard, ["GET", "k"]));
});

test("rolling a slot back to its last flush discards pages that were still entering the cache", async () => {
  const { shard, engine } = await start();
  const space = present(engine.slot(TABLE, 0), "the slot");
  await new TestRun(shard, ["SET", "k", SIX_STEPS]).finish();
  await engine.revert(space);
  await nextTurn();
  expect(engine.stats).toMatchObject({ dirtyBytes: 0, cacheEntries: 0, openValues: 0 });
});
