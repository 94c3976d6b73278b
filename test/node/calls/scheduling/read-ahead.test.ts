/** Tests how often commands wait for a remote disk. Reads that are in flight together count as one round of waiting. */

import { Redis } from "ioredis";
import { expect, onTestFinished, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { Dispatcher } from "../../../../node/clients/dispatch/dispatcher.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";
import { TestDisk } from "../../../support/storage/test-data-plane.ts";

const KEYS = Array.from({ length: 20 }, (_, i) => `{tag} ${i}`);
const still = new Int32Array(new SharedArrayBuffer(4));

/** Starts a node whose keys are on disk but not cached, and that has already detected that its disk is remote. */
async function startCold(slots: number) {
  const disk = new TestDisk();
  const node = await LiveNode.start({ slots, cacheBytes: 1024 * 1024, disk });
  const redis = new Redis({ host: "127.0.0.1", port: node.port });
  onTestFinished(() => {
    redis.disconnect();
    return node.stop();
  });
  for (const key of KEYS) await redis.set(key, key);
  await redis.save();
  for (let i = 0; i < 400; i++) {
    await redis.set(`filler ${i}`, "x".repeat(10_000));
    if (i % 20 === 0) await redis.save();
  }
  disk.store.faults.onReadSync = () => Atomics.wait(still, 0, 0, 2);
  // Read evicted keys until the node detects the remote disk. Missing keys would not do, because they need no disk read.
  for (let i = 0; !node.plane.engine.stats.isReadAsynchronous; i++) await redis.get(`filler ${i % 400}`);
  const rounds = { count: 0, inFlight: 0 };
  const { getMany } = disk.store;
  disk.store.getMany = async (keys) => {
    if (rounds.inFlight++ === 0) rounds.count++;
    for (let turn = 0; turn < 5; turn++) await nextTurn();
    rounds.inFlight--;
    return await getMany.call(disk.store, keys);
  };
  return { redis, rounds, disk };
}

const valuesOf = async (replies: Promise<[Error | null, unknown][] | null>) =>
  (await replies)?.map(([, value]) => value);

test.each<[string, (redis: Redis) => Promise<unknown>]>([
  ["a pipeline", (redis) => valuesOf(redis.pipeline(KEYS.map((key) => ["getset", key, "new"])).exec())],
  ["an MGET", (redis) => redis.mget(KEYS)],
  ["a transaction", (redis) => valuesOf(redis.multi(KEYS.map((key) => ["get", key])).exec())],
])("uncached keys are loaded from disk in one round for %s", async (_, read) => {
  const { redis, rounds } = await startCold(4);
  expect(await read(redis)).toEqual(KEYS);
  expect(rounds.count).toBe(1);
});

test("a value that was prefetched from disk does not overwrite a write of the same pipeline", async () => {
  const { redis } = await startCold(4);
  const commands = KEYS.flatMap((key) => [
    ["append", key, "!"],
    ["get", key],
    ["del", key],
    ["get", key],
  ]);
  expect(await valuesOf(redis.pipeline(commands).exec())).toEqual(
    KEYS.flatMap((key) => [key.length + 1, `${key}!`, 1, null]),
  );
});

test("slow commands that do not read the disk do not trigger prefetching for their pipeline", async () => {
  const node = await LiveNode.start({ slots: 1 });
  const redis = new Redis({ host: "127.0.0.1", port: node.port });
  const peek = vi.spyOn(Dispatcher.prototype, "peek");
  onTestFinished(() => {
    peek.mockRestore();
    redis.disconnect();
    return node.stop();
  });
  await redis.mset("a", "ab".repeat(1000), "b", "ba".repeat(1000));
  expect(await valuesOf(redis.pipeline(KEYS.map(() => ["lcs", "a", "b", "len"])).exec())).toEqual(KEYS.map(() => 1999));
  expect(peek).not.toHaveBeenCalled();
});

test("RANDOMKEY reads one slot, not all", async () => {
  const { redis, disk } = await startCold(16);
  const generations = new Set<string>();
  const { iterate } = disk.store;
  disk.store.iterate = (range, snapshot) => {
    // Byte 8 of a database key is its kind, and kind 1 is a record.
    if (range.gte[8] === 1) generations.add(range.gte.toString("hex", 0, 8));
    return iterate.call(disk.store, range, snapshot);
  };
  expect(await redis.randomkey()).toEqual(expect.any(String));
  expect(generations.size).toBe(1);
});
