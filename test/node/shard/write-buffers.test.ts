/** Tests that write buffers change no reply and no content, and that every way of running a command produces the same pages. */

import { createHash } from "node:crypto";
import { expect, test, vi } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { BUFFER } from "../../../node/engine/trees/buffer-page.ts";
import { REPLAY_RULES } from "../../../node/meta/replay-rules.ts";
import { hangLimitMs, seeds } from "../../support/random-budget.ts";
import { RandomSource } from "../../support/random-commands/family.ts";
import { LargeCollections } from "../../support/random-commands/large-collections.ts";
import { countBuffers, readPages } from "../../support/storage/stored-pages.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";
import { TABLE } from "../../support/storage/test-log.ts";
import { runWhole, TestRun } from "../../support/storage/test-run.ts";

const MIB = 2 ** 20;

function start(level: () => number, cacheBytes = 512 * MIB): Promise<TestDataPlane> {
  return new TestDataPlane(new TestDisk(), { level, cacheBytes, segmentBytes: 8 * MIB }).lead(1);
}

const spaceOf = (node: TestDataPlane) => present(node.plane.engine.slot(TABLE, 0), "the slot");

async function pagesOf(node: TestDataPlane) {
  await node.endTurn();
  await node.plane.save();
  while (!(await node.plane.engine.garbage.runRound()));
  return await readPages(node.disk.store, spaceOf(node).generation);
}

async function stateOf(node: TestDataPlane) {
  const pages = await pagesOf(node);
  const layout = createHash("sha1");
  for (const { key, value } of pages) layout.update(key.subarray(8)).update(`${value[0]} ${value.length}`);
  expect([node.fatals, node.failures]).toEqual([[], []]);
  return { digest: await node.replica(0).digest(), layout: layout.digest("hex"), bufferCount: countBuffers(pages) };
}

async function fill(node: TestDataPlane, commands: readonly string[][]): Promise<void> {
  for (const words of commands) await node.run(0, ...words);
  await node.endTurn();
}

/** Returns a random scan or sampling command. Redis does not specify its reply, but ours depends only on the elements' order. */
function drawOrdered(random: RandomSource): string[] {
  const cursor = random.integer(0, 2 ** 31 - 1);
  const lines = ["hscan hash", "sscan set", "zscan zset"].map((scan) => `${scan} ${cursor} count 40`);
  lines.push("hrandfield hash -20 withvalues", "srandmember set 20", "spop set", "spop set 20");
  return random.pick(lines).split(" ");
}

test.each(seeds({ first: 1, count: 2 }))(
  "commands have the same results with and without write buffers, in steps, at once or replayed: seed %i",
  { timeout: hangLimitMs() },
  async (seed) => {
    const random = new RandomSource(seed, "7.4");
    const commands = new LargeCollections(random);
    // With an even seed, the collections are created at the feature level before write buffers.
    let level = seed % 2 === 0 ? REPLAY_RULES.writeBuffers - 1 : REPLAY_RULES.writeBuffers;
    const [stepped, whole] = [await start(() => level, MIB / 2), await start(() => level)];
    const plain = await start(() => REPLAY_RULES.writeBuffers - 1);
    // Give all nodes the same seed for each command. They draw one per attempt, and need different numbers of attempts.
    let commandSeed = 0;
    for (const node of [stepped, whole, plain]) {
      vi.spyOn(node.seeds, "nextUint32").mockImplementation(() => commandSeed);
    }
    const first = commands.fill();
    for (const node of [stepped, whole, plain]) await fill(node, first);
    level = REPLAY_RULES.writeBuffers;
    const mixed = Array.from({ length: 500 }, () => (random.chance(0.1) ? [drawOrdered(random)] : commands.draw()));
    const last = ["dump hash", "spop set 3000", "zpopmax zset 2500", "smembers set"].map((line) => line.split(" "));
    for (const words of [...mixed.flat(), ...last].filter(([name]) => name !== "eval")) {
      commandSeed++;
      // Run random commands outside EXEC, because an EXEC derives different seeds for its commands.
      const inOneGo = /rand|spop/.test(`${words[0]}`) ? whole.run(0, ...words) : runWhole(whole.shard(0), words);
      const replies = [await inOneGo, await stepped.run(0, ...words)];
      expect(new Set([...replies, await plain.run(0, ...words)]).size, words.join(" ").slice(0, 60)).toBe(1);
      for (const node of [stepped, whole, plain]) await node.endTurn();
      if (random.chance(0.05)) await stepped.plane.save();
    }
    const state = await stateOf(stepped);
    expect(state.bufferCount).toBeGreaterThan(10);
    expect(await stateOf(await (await whole.restart()).leadAll())).toEqual(state);
    expect(await stateOf(plain)).toMatchObject({ digest: state.digest, bufferCount: 0 });
  },
);

test("a slot's size matches its stored pages exactly as a buffered hash is filled and emptied", async () => {
  const node = await start(() => REPLAY_RULES.writeBuffers, MIB / 2);
  const commands = new LargeCollections(new RandomSource(1), 24_000).fill().filter(([name]) => name === "hset");
  const restBytes = new Set<number>();
  for (let from = 0; from < commands.length; from += 20) {
    await fill(node, commands.slice(from, from + 20));
    const pageBytes = (await pagesOf(node)).reduce((sum, { key, value }) => sum + key.length - 9 + value.length, 0);
    restBytes.add(spaceOf(node).sizeBytes - pageBytes);
  }
  expect(restBytes.size).toBe(1);
  expect(countBuffers(await pagesOf(node))).toBeGreaterThan(5);
  await fill(
    node,
    commands.map((words) => ["hdel", ...words.slice(1)]),
  );
  expect(await pagesOf(node)).toEqual([]);
  expect(spaceOf(node).sizeBytes).toBe(0);
});

test.each(["hset", "zadd"])("same-length overwrites in a 17 MiB collection use write buffers: %s", async (name) => {
  const nodes = [
    await start(() => REPLAY_RULES.writeBuffers, 4 * MIB),
    await start(() => REPLAY_RULES.writeBuffers - 1),
  ];
  const pairsOf = (numbers: number[], value: number) =>
    numbers.flatMap((n) => [`${n}`.padEnd(340, "-"), `${value}`][name === "zadd" ? "reverse" : "slice"]());
  const range = (length: number, from: number) => Array.from({ length }, (_, i) => from + i);
  const states = [];
  for (const node of nodes) {
    await fill(
      node,
      range(5, 0).map((i) => [name, "k", ...pairsOf(range(10_000, 10_000 * i), 100)]),
    );
    expect(countBuffers(await pagesOf(node))).toBe(0);
    await fill(
      node,
      range(100, 101).map((i) => [name, "k", ...pairsOf(range(100, 70 * i), i)]),
    );
    states.push(await stateOf(node));
  }
  expect(states[0]?.bufferCount).toBeGreaterThan(10);
  expect(states[0]?.digest).toBe(states[1]?.digest);
});

test("a long read sees a consistent snapshot while merges reuse the pages of write buffers", async () => {
  const node = await start(() => REPLAY_RULES.writeBuffers, MIB / 2);
  const commands = new LargeCollections(new RandomSource(1), 50_000).fill().filter(([name]) => name === "hset");
  await fill(node, commands.splice(0, 400));
  const wanted = await runWhole(node.shard(0), ["HGETALL", "hash"]);
  const run = new TestRun(node.shard(0), ["HGETALL", "hash"]);
  while (run.parts.join("") === "") await run.step();
  while ((await run.step()) !== "done" && commands.length > 0) {
    await fill(node, commands.splice(0, 50));
    await node.plane.save();
  }
  expect(commands).toEqual([]);
  expect((await run.finish()) === wanted).toBe(true);
});

test("a corrupt or missing page of a write buffer is reported as damage", async () => {
  const node = await start(() => REPLAY_RULES.writeBuffers);
  await fill(node, new LargeCollections(new RandomSource(1)).fill());
  const pages = await pagesOf(node);
  const [buffer, spill] = [BUFFER, 0x20].map((kind) => pages.find(({ value }) => value[0] === kind));
  if (buffer === undefined || spill === undefined) throw new Error("the collections have no buffer with a spill");
  const store = async (key: Buffer, value: Buffer | undefined) => {
    const batch = node.disk.store.newBatch();
    if (value === undefined) batch.delete(key);
    else batch.put(key, value);
    await node.disk.store.write(batch, { sync: true });
  };
  for (const { key, value } of [buffer, spill]) {
    for (const damaged of [undefined, value.subarray(0, 3), Buffer.from(value).fill(0xff, 21)]) {
      await store(key, damaged);
      await expect(node.replica(0).digest()).rejects.toMatchObject({ code: "StoreCorrupt" });
    }
    await store(key, value);
  }
});
