import { expect, it } from "vitest";
import { generationRange, KIND_PAGE } from "../../../../node/engine/format/key-codec.ts";
import { StreamRunner } from "../../../support/commands/stream-runner.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { streamFamily } from "../../../support/random-commands/streams.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { longText, outcomeOf, runWhole, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const KEYS = ["a", "b", "capped", "timed"];

function start(cacheBytes: number, disk = new TestDisk(), wallMs?: number): Promise<TestDataPlane> {
  return new TestDataPlane(disk, { cacheBytes, segmentBytes: MIB }, wallMs).lead(1);
}

async function contentsOf(node: TestDataPlane): Promise<string[]> {
  const contents: string[] = [];
  for (const key of KEYS) contents.push(await node.run(0, "XINFO", "STREAM", key, "FULL", "COUNT", 0));
  return contents;
}

/** Starts another node, and installs a snapshot of `node` on it. */
async function copyOf(node: TestDataPlane): Promise<TestDataPlane> {
  const copy = await start(MIB);
  const replica = copy.replica(0);
  replica.becomeFollower(node.replica(0).term);
  const source = await node.replica(0).openSnapshot();
  const sink = await replica.installSnapshot(source);
  for (let chunk = await source.next(5000); chunk.length > 0; chunk = await source.next(5000)) await sink.write(chunk);
  await source.close();
  await sink.commit();
  await replica.becomeLeader(replica.term + 1);
  return copy;
}

it.each(seeds({ first: 1, count: 1 }))(
  "random stream commands give the same results with a small cache, after a crash and after a snapshot, seed %i",
  async (seed) => {
    const random = new RandomSource(seed);
    const model = new StreamRunner({ compareMisses: false });
    let node = await start(32 * 1024);
    for (let i = 1; i <= 1000; i++) {
      const drawn = i % 10 === 0 ? ["xadd", "timed", "maxlen", "~", "20", "*", "f", longText(500)] : undefined;
      // `TestDataPlane.run` encodes texts as UTF-8 and requires the right arity, so avoid \xff and skip arity errors.
      const parts = (drawn ?? streamFamily.generate(random)).map((part) => part.replaceAll("\xff", "y"));
      model.nowMs = node.replica(0).shard.nowMs();
      const wanted = model.runRaw(parts);
      if (!wanted.startsWith("-ERR wrong number")) expect(await node.run(0, ...parts), parts.join(" ")).toBe(wanted);
      if (i % 7 === 0) await node.endTurn();
      if (i % 21 === 0) await node.clock.advance(random.integer(0, 300));
      if (i % 280 !== 0) continue;
      const before = await contentsOf(node);
      node = await start(32 * 1024, await node.die(), node.clock.wallMs() + 5);
      expect(await contentsOf(node)).toEqual(before);
    }
    await node.endTurn();
    expect(await contentsOf(await copyOf(node))).toEqual(await contentsOf(node));
    expect(node.fatals).toEqual([]);
  },
  hangLimitMs(),
);

it("stream entries larger than the cache can be added, trimmed, and read after a restart", async () => {
  let node = await start(MIB);
  const value = (id: number) => longText(3 * MIB, `${id}`);
  for (const id of [1, 2, 3]) await node.run(0, "XADD", "s", "MAXLEN", "~", 2, id, "f", value(id));
  await node.run(0, "XGROUP", "CREATE", "s", "g", 2);
  await node.endTurn();
  node = await start(MIB, await node.die());
  const entry = (id: number) => `*2\r\n$3\r\n${id}-0\r\n*2\r\n$1\r\nf\r\n$${3 * MIB}\r\n${value(id)}\r\n`;
  expect((await node.run(0, "XREVRANGE", "s", "+", "-")) === `*2\r\n${entry(3)}${entry(2)}`).toBe(true);
  const delivered = await node.run(0, ..."XREADGROUP GROUP g c STREAMS s >".split(" "));
  expect(delivered === `*1\r\n*2\r\n$1\r\ns\r\n*1\r\n${entry(3)}`).toBe(true);
});

it.each(["XRANGE s (7 +", "XREVRANGE s 4900 - COUNT 4500"])(
  "a long stream read ignores writes that arrive between its steps: %s",
  async (line) => {
    const node = await start(MIB / 4);
    const { shard } = node.replica(0);
    for (let i = 1; i <= 5000; i++) await node.run(0, "XADD", "s", i, "f", i);
    await node.run(0, "XGROUP", "CREATE", "s", "g", 0);
    await node.endTurn();
    const parts = line.split(" ");
    expect(outcomeOf(shard, parts)).toBe("long");
    const wanted = await runWhole(shard, parts);
    const run = new TestRun(shard, parts);
    for (const write of ["XDEL s 2500 2501", "XTRIM s MAXLEN 3000", "DEL s"]) {
      await run.step();
      await node.run(0, ...write.split(" "));
      await node.endTurn();
      await node.plane.save();
      await node.plane.engine.garbage.runRound();
    }
    expect(run.isOver).toBe(false);
    expect((await run.finish()) === wanted).toBe(true);
  },
);

it("garbage collection removes the pages of both the entries and the groups of an expired stream", async () => {
  const node = await start(MIB);
  const { engine } = node.plane;
  const countPages = async () => {
    await node.plane.save();
    while (!(await engine.garbage.runRound()));
    const all = { gte: generationRange(1).gte, lt: generationRange(1000).lt };
    return (await node.disk.store.iterate(all).next(1000)).filter(({ key }) => key[8] === KIND_PAGE).length;
  };
  for (const line of ["XADD s 1 f v", "XGROUP CREATE s g 0", "PEXPIRE s 10"]) await node.run(0, ...line.split(" "));
  await node.endTurn();
  expect(await countPages()).toBe(2);
  await node.clock.advance(20);
  await node.run(0, "SET", "later", 1);
  await node.endTurn();
  await engine.expirer.runRound();
  expect(await countPages()).toBe(0);
});
