/** Compares a slot's tracked size with a recount of the database, through random writes, flushes and crashes. */

import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { DeadBytes } from "../../../../node/engine/cleanup/dead-bytes.ts";
import { EngineCommands } from "../../../support/commands/engine-commands.ts";
import { seeds } from "../../../support/random-budget.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

const engine = { cacheBytes: 128 * 1024 };
const NEVER = new AbortController().signal;
const elements = (count: number, width: number) =>
  Array.from({ length: count }, (_, i) => [...(width === 2 ? [i] : []), `${i}`.padEnd(100, "v")]).flat();

function drawCommand(random: Prng): [string, ...(string | number)[]] {
  const key = random.nextBelow(3);
  const count = 1 + random.nextBelow(400);
  const commands: [string, ...(string | number)[]][] = [
    ["HSET", `h${key}`, ...elements(count, 2)],
    ["ZADD", `z${key}`, ...elements(count, 2)],
    ["RPUSH", `l${key}`, ...elements(count, 1)],
    ["SET", `s${key}`, "v".repeat(100 * count)],
    ["LTRIM", `l${key}`, count, -1],
    ["ZREMRANGEBYRANK", `z${key}`, 0, count],
    ["DEL", `${"hzls"[count % 4]}${key}`],
    ["RENAME", `h${key}`, `h${count % 3}`],
    count < 60 ? ["FLUSHDB"] : ["EXPIRE", `s${key}`, 1000],
  ];
  return commands[random.nextBelow(commands.length)] as [string];
}

/** Recounts the slot's size, and returns the error of the tracked size, in bytes. */
async function countError({ engine, space }: EngineHarness): Promise<number> {
  const before = space.sizeBytes;
  space.isSizeVerified = false;
  await engine.verifySize(space, NEVER);
  expect(space.isSizeVerified).toBe(true);
  return before - space.sizeBytes;
}

async function collect({ engine }: EngineHarness): Promise<void> {
  for (let round = 0; round < 3; round++) {
    await engine.flusher.flushAll();
    while (!(await engine.keyspaces.runRound()) || !(await engine.garbage.runRound()));
  }
}

test.each(seeds({ first: 1, count: 3 }))(
  "the stored size is exact after every flush and crash (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const commands = new EngineCommands(await EngineHarness.open({ engine }), dataCommands);
    await commands.call("SET", "first", 1);
    for (let round = 0; round < 12; round++) {
      for (let step = 0; step < 12; step++) {
        commands.database = random.nextBelow(2);
        await commands.call(...drawCommand(random));
      }
      await commands.harness.engine.flusher.flushAll();
      if (round % 4 === 1) await collect(commands.harness);
      if (round % 2 === 0) commands.harness = await commands.harness.crash({ engine });
      expect(await countError(commands.harness), `round ${round}`).toBe(0);
    }
    for (commands.database = 0; commands.database < 2; commands.database++) await commands.call("FLUSHDB");
    await collect(commands.harness);
    expect(commands.harness.space.sizeBytes).toBe(0);
  },
);

test("a corrected slot size survives a restart, and includes writes that were unflushed during the check", async () => {
  const commands = new EngineCommands(await EngineHarness.open({ engine }), dataCommands);
  await commands.call("SET", "a", "12345678");
  commands.harness.space.sizeBytes += 5000;
  await commands.harness.engine.flusher.flushAll();
  await commands.call("SET", "b", "12345678");
  expect(await countError(commands.harness)).toBe(5000);
  await commands.harness.engine.flusher.flushAll();
  expect((await commands.harness.crash()).space).toMatchObject({ sizeBytes: 20, isSizeVerified: true });
});

test("a size check shows its progress within the slot, also if it is aborted", async () => {
  const commands = new EngineCommands(await EngineHarness.open({ engine }), dataCommands);
  for (let i = 1000; i < 2200; i++) await commands.call("SET", i, "12345");
  const { engine: own, space } = commands.harness;
  await own.flusher.flushAll();
  const seen: number[] = [];
  const abortAtEnd = () => {
    if (seen.push(space.checkedBytes) === 4) throw new Error("aborted");
  };
  await expect(own.verifySize(space, { throwIfAborted: abortAtEnd } as AbortSignal)).rejects.toThrow("aborted");
  expect([...seen, space.checkedBytes]).toEqual([0, 5120, 10_240, space.sizeBytes, 0]);
});

test.each([
  ["HSET", 2],
  ["ZADD", 2],
  ["SADD", 1],
  ["RPUSH", 1],
])(
  "deleting a large collection immediately lowers usedBytes by its size, within 10 percent: %s",
  async (name, width) => {
    const commands = new EngineCommands(await EngineHarness.open({ engine }), dataCommands);
    await commands.call("SET", "kept", "v".repeat(300_000));
    const keptBytes = commands.harness.space.sizeBytes;
    await commands.call(name, "big", ...elements(2000, width));
    // Restart, so that the deletion reads the record from the database instead of the cache.
    await commands.harness.engine.flusher.flushAll();
    commands.harness = await commands.harness.crash({ engine });
    const { space } = commands.harness;
    const bigBytes = space.sizeBytes - keptBytes;
    space.deadBytes = new DeadBytes();
    await commands.call("DEL", "big");
    expect(Math.abs(space.usedBytes - keptBytes) / bigBytes).toBeLessThan(0.1);
    await collect(commands.harness);
    expect(space.usedBytes).toBe(keptBytes);
  },
);

test("after FLUSHDB of many small keys, the size estimate still reflects a large value in another database", async () => {
  const commands = new EngineCommands(await EngineHarness.open({ engine }), dataCommands);
  await commands.call("SET", "kept", "v".repeat(300_000));
  const { space } = commands.harness;
  const keptBytes = space.sizeBytes;
  space.deadBytes = new DeadBytes();
  commands.database = 1;
  for (let i = 0; i < 100; i++) await commands.call("SET", i, "v");
  await commands.call("FLUSHDB");
  expect(space.usedBytes).toBeGreaterThanOrEqual(keptBytes / 8);
  await collect(commands.harness);
  expect(space.usedBytes).toBe(keptBytes);
});
