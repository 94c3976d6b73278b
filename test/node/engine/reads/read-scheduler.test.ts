/** Tests the read path in virtual time, on a simulated disk with the limits of a cloud volume. */

import { expect, test } from "vitest";
import { delay, nextTurn } from "../../../../node/base/clock.ts";
import type { WorkKind } from "../../../../node/base/time/work-kinds.ts";
import { DirtyTracker } from "../../../../node/engine/cache/dirty-tracker.ts";
import { RecordCache } from "../../../../node/engine/cache/record-cache.ts";
import { Slab } from "../../../../node/engine/cache/slab.ts";
import { engineOptions } from "../../../../node/engine/engine-options.ts";
import { recordKey } from "../../../../node/engine/format/key-codec.ts";
import { ReadPath } from "../../../../node/engine/reads/read-path.ts";
import type { SlotSpace } from "../../../../node/engine/slot-space.ts";
import { missedRecord } from "../../../../node/engine/transactions/misses.ts";
import { EngineHarness, SLOT } from "../../../support/storage/engine-harness.ts";

const SMALL = { iops: 500, latencyMs: 2 };

async function openDisk(limits = SMALL, system?: { readonly deviceMs: number; readonly coreWaitShare: number }) {
  const { store, clock, engine } = await EngineHarness.open();
  const { account } = engine;
  const disk = { ...limits, freeAtMs: 0, largestJob: 0, readCount: 0 };
  const measureSystem = () =>
    system && {
      readCount: disk.readCount,
      readMs: disk.readCount * system.deviceMs,
      coreWaitMs: clock.monotonicMs() * system.coreWaitShare,
    };
  const reserveMs = () => {
    disk.readCount++;
    disk.freeAtMs = Math.max(disk.freeAtMs, clock.monotonicMs()) + 1000 / disk.iops;
    return disk.freeAtMs + disk.latencyMs - clock.monotonicMs();
  };
  const operate = () => delay(clock, reserveMs());
  store.faults.onReadSync = () => clock.stall(reserveMs());
  store.getMany = async (keys) => {
    disk.largestJob = Math.max(disk.largestJob, keys.length);
    for (const _ of keys) await operate();
    return keys.map(() => undefined);
  };
  const slab = new Slab(64 * 1024);
  const options = engineOptions(16 * 1024 * 1024, 32);
  const cache = new RecordCache(options, { slab, dirty: new DirtyTracker(slab), spaces: new Map() });
  const reads = new ReadPath(options, {
    store,
    clock,
    account,
    cache,
    measureSystem,
    fatal: () => expect.unreachable(),
  });
  const [one, other] = [1, 2].map((table) =>
    Object.assign(engine.openSlot({ ...SLOT, table }, 1), { isComplete: false, isTracked: false }),
  ) as [SlotSpace, SlotSpace];
  let keyCount = 0;
  const newKey = () => ({ buf: Buffer.from(String(++keyCount).padStart(8)), start: 0, end: 8 });
  const newEntry = (space: SlotSpace) => {
    const key = newKey();
    return missedRecord(space, {
      hash: keyCount,
      databaseKey: recordKey({ generation: space.generation, keyspace: 0 }, keyCount, key),
      need: "value",
    });
  };
  const get = async (space: SlotSpace) => {
    if (reads.shouldMiss(false)) await reads.load(newEntry(space), "command");
    else reads.readSync(newEntry(space), "command");
  };
  const loadMany = (space: SlotSpace, length: number, kind: WorkKind = "command") =>
    reads.loadAll(
      Array.from({ length }, () => newEntry(space)),
      kind,
    );
  const readAhead = (space: SlotSpace, length: number, kind: WorkKind = "command") =>
    Array.from({ length }).filter(() => reads.readAhead({ space, database: 0, key: newKey(), need: "value" }, kind))
      .length;
  /** Moves the clock until the work is done, and returns how long that took. */
  const time = async (work: Promise<unknown>) => {
    const startMs = clock.monotonicMs();
    let endMs: number | undefined;
    void work.then(() => {
      endMs = clock.monotonicMs();
    });
    for (;;) {
      for (let i = 0; i < 4; i++) await nextTurn();
      if (endMs !== undefined) return endMs - startMs;
      clock.step();
    }
  };
  /** Runs each function in a loop for `durationMs`, all concurrently, and returns how often each one completed. */
  const race = async (durationMs: number, works: (() => Promise<unknown>)[]) => {
    const endMs = clock.monotonicMs() + durationMs;
    const counts = works.map(async (work) => {
      let count = 0;
      for (; clock.monotonicMs() < endMs; count++) await work();
      return count;
    });
    await time(Promise.all(counts));
    return await Promise.all(counts);
  };
  while (!reads.mode.isAsynchronous) reads.readSync(newEntry(one), "command");
  return { disk, clock, account, reads, one, other, operate, newEntry, get, loadMany, readAhead, time, race };
}

test("a cold read overtakes the pipelines of another table and of its own", async () => {
  const { one, other, get, readAhead, time } = await openDisk();
  for (let client = 0; client < 20; client++, await nextTurn()) readAhead(one, 50);
  for (const space of [other, one, other, one]) expect(await time(get(space))).toBeLessThan(70);
});

test("a command with ten reads does not wait for one with thousands in the same table", async () => {
  const { one, loadMany, time } = await openDisk();
  void loadMany(one, 5000);
  expect(await time(loadMany(one, 10))).toBeLessThan(70);
  expect(await time(loadMany(one, 10))).toBeLessThan(110);
});

test("a table that has used up its read-ahead leaves some to other tables and to its own replay", async () => {
  const { one, other, readAhead, time, clock } = await openDisk();
  const counts = [readAhead(one, 5000), readAhead(other, 64), readAhead(one, 64, "replay")];
  expect(counts).toEqual([4096, 64, 64]);
  await time(delay(clock, 500));
  expect(readAhead(one, 64)).toBe(64);
});

test.each([
  { kind: "command", weight: 1, share: 1 / 2 },
  { kind: "command", weight: 4, share: 4 / 5 },
  { kind: "command", weight: 1 / 4, share: 1 / 5 },
  { kind: "replay", weight: 1, share: 8 / 9 },
  { kind: "eviction", weight: 1, share: 8 / 9 },
  { kind: "expiry", weight: 1, share: 1 / 8 },
] as const)("$kind reads of a table of weight $weight get $share of the disk", async ({ kind, weight, share }) => {
  const { one, other, account, loadMany, time } = await openDisk();
  account.shares.of(other.table).weight = weight;
  void loadMany(one, 2000);
  const elapsedMs = await time(loadMany(other, 100, kind));
  expect(100 / (elapsedMs / 1000) / SMALL.iops).toBeCloseTo(share, 1);
});

test("expiry gets a tenth of a saturated disk, more while it stays behind, and less again after a break", async () => {
  const { one, clock, loadMany, time, race } = await openDisk({ iops: 100, latencyMs: 2 });
  void loadMany(one, 8000);
  const expire = () => loadMany(one, 32, "expiry");
  const measureShare = async () => 320 / (await time(expire()));
  expect(await measureShare()).toBeGreaterThan(0.1);
  await race(60_000, [expire]);
  expect(await measureShare()).toBeGreaterThan(0.3);
  await time(delay(clock, 100));
  expect(await measureShare()).toBeLessThan(0.15);
});

test("a background read is promoted when a client needs the same record, and is read once", async () => {
  const { one, reads, newEntry, time } = await openDisk();
  const entry = newEntry(one);
  const entries = [...Array.from({ length: 200 }, () => newEntry(one)), entry];
  const all = Promise.all(entries.map((each) => reads.load(each, "expiry")));
  await nextTurn();
  expect(await time(reads.load(entry, "command"))).toBeLessThan(70);
  await time(all);
  expect(reads.asyncReadCount).toBe(201);
});

test.each([
  { kind: "verify", share: 0.1 },
  { kind: "copy", share: 0.2 },
] as const)("the range reads of $kind get $share of a saturated disk", async ({ kind, share }) => {
  const { one, reads, operate, loadMany, race } = await openDisk();
  void loadMany(one, 3000);
  const [count = 0] = await race(5000, [() => reads.awaitRange(kind, operate())]);
  expect(count).toBeGreaterThan(share * 2500);
  expect(count + reads.asyncReadCount).toBeGreaterThan(2450);
});

test.each([
  { iops: 500, latencyMs: 2, mostMs: 18 },
  { iops: 200, latencyMs: 2, mostMs: 30 },
  { iops: 50, latencyMs: 50, mostMs: 120 },
])("a sync's operations wait little at a saturated disk of $iops IOPS", async ({ mostMs, ...limits }) => {
  const { one, reads, operate, loadMany, race } = await openDisk(limits);
  void loadMany(one, 16 * limits.iops);
  const [count = 0] = await race(15_000, [operate]);
  expect(15_000 / count).toBeLessThan(mostMs);
  expect(count + reads.asyncReadCount).toBeGreaterThan(0.97 * 15 * limits.iops);
});

test.each([false, true])("a distant disk keeps its rate, with a copy beside: %s", async (hasCopy) => {
  const { one, reads, operate, loadMany, race } = await openDisk({ iops: 100_000, latencyMs: 50 });
  void loadMany(one, 17_000);
  await race(30_000, [() => (hasCopy ? reads.awaitRange("copy", operate()) : operate())]);
  expect(reads.asyncReadCount).toBeGreaterThan(0.94 * 28 * 600);
});

test("a distant disk gets all jobs again after its IOPS were raised", async () => {
  const { one, disk, reads, clock, loadMany, time } = await openDisk({ iops: 50, latencyMs: 50 });
  void loadMany(one, 10_000);
  await time(delay(clock, 3000));
  disk.iops = 100_000;
  await time(delay(clock, 11_000));
  const before = reads.asyncReadCount;
  await time(delay(clock, 5000));
  expect(reads.asyncReadCount - before).toBeGreaterThan(0.8 * 28 * 100);
});

test("a flush repeats only the reads that are at the disk", async () => {
  const { one, reads, clock, loadMany, time } = await openDisk();
  for (const atMs of [100, 250, 400]) clock.after(atMs, () => one.settleCount++);
  await time(loadMany(one, 1000));
  expect(reads.asyncReadCount).toBe(1000 + 3 * 28);
});

test.each([
  { name: "gp3", iops: 3000, latencyMs: 0.7, clientCount: 50, mostBlocking: 8 },
  { name: "an idle gp3", iops: 3000, latencyMs: 0.7, clientCount: 1, mostBlocking: 10 },
  { name: "a degraded volume", iops: 50, latencyMs: 50, clientCount: 50, mostBlocking: 2 },
])("on $name, jobs have one key and few reads block", async ({ clientCount, mostBlocking, ...limits }) => {
  const { one, disk, reads, get, race } = await openDisk(limits);
  await race(
    3_000_000 / limits.iops,
    Array(clientCount).fill(() => get(one)),
  );
  expect(reads.syncReadCount).toBeLessThanOrEqual(mostBlocking);
  expect(disk.largestJob).toBe(1);
});

test("reads return to the command thread when the disk is fast again", async () => {
  const { one, disk, clock, reads, get, time } = await openDisk({ iops: 50, latencyMs: 50 });
  Object.assign(disk, { iops: 1e6, latencyMs: 0.01 });
  clock.advance(2000);
  for (let i = 0; i < 5000 && reads.mode.isAsynchronous; i++) await time(get(one));
  expect(reads.mode.isAsynchronous).toBe(false);
});

test("a busy command thread is not taken for a congested disk", async () => {
  const { one, disk, clock, reads, loadMany } = await openDisk();
  Object.assign(disk, { iops: 1e6, latencyMs: 0 });
  void loadMany(one, 2000);
  for (let i = 0; i < 10; i++, await nextTurn()) clock.advance(10);
  expect(disk.largestJob).toBeGreaterThan(1);
  expect(reads.syncReadCount).toBeLessThan(5);
});

test.each([
  { cause: "a lack of CPU", deviceMs: 0.1, coreWaitShare: 0.5, largestJob: 16 },
  { cause: "the device, on a busy machine", deviceMs: 9, coreWaitShare: 0.5, largestJob: 1 },
  { cause: "a limit above the device", deviceMs: 0.1, coreWaitShare: 0, largestJob: 1 },
])("reads that are slow because of $cause run in jobs of $largestJob", async ({ largestJob, ...system }) => {
  const { one, disk, loadMany, time } = await openDisk({ iops: 3000, latencyMs: 3 }, system);
  await time(loadMany(one, 3000));
  expect(disk.largestJob).toBe(largestJob);
});
