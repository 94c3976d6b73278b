import { expect, test } from "vitest";
import { SLOT } from "../../../support/storage/engine-harness.ts";
import { replace, SIZES, SweptSlot, sizeOf } from "../../../support/storage/swept-slot.ts";

const LIVE_COUNT = 1000;

/** Opens a slot with exact key counts and an empty cache. Its `dueCount` keys with the prefix `due` have just expired. */
async function openBehind(dueCount: number, sizeBytes: number = SIZES.short, engine = {}): Promise<SweptSlot> {
  const slot = await SweptSlot.open({ engine });
  await slot.fill("live", LIVE_COUNT);
  await slot.fill("due", dueCount, { sizeBytes, expireAtMs: slot.harness.nowMs + 1000 });
  await slot.restart();
  slot.space.advanceTime(slot.harness.nowMs);
  await slot.engine.expirer.runRound();
  slot.pass(1000);
  return slot;
}

test.each([SIZES.short, SIZES.long])(
  "a slot whose expiry is 10 s behind is swept, and reads none of its records of %i bytes by key",
  async (sizeBytes) => {
    const slot = await openBehind(300, sizeBytes);
    const { sweeper, expirer } = slot.engine;
    await slot.sweep(9000);
    expect([sweeper.readCount, sweeper.lag.measureMs(slot.space)]).toEqual([0, 9000]);
    await slot.sweep(2000);
    expect([sweeper.readCount, expirer.expiredCount, slot.engine.diskReadCount]).toEqual([LIVE_COUNT + 300, 300, 0]);
    await slot.settle();
    expect(await slot.countStored()).toMatchObject({ records: LIVE_COUNT, bodies: 0, expiries: 0 });
    expect([slot.space.keyCount, sweeper.readCount, sweeper.lag.measureMs(slot.space)]).toEqual([LIVE_COUNT, 1300, 0]);
  },
);

test("a few due keys are left to the expirer, however late they are", async () => {
  const slot = await openBehind(5);
  await slot.sweep(60_000);
  expect(slot.engine.sweeper.readCount).toBe(0);
});

test("the lag of an idle slot grows although its time stands still", async () => {
  const slot = await openBehind(300);
  await slot.engine.sweeper.runRound();
  slot.harness.clock.advance(11_000);
  expect(slot.engine.sweeper.lag.measureMs(slot.space)).toBe(11_000);
});

async function writeAndEvict({ harness, engine }: SweptSlot, key: string): Promise<void> {
  await harness.run((tx) => replace(tx, key));
  await engine.flusher.flushAll();
  for (let i = 0; i < 40_000; i++) await harness.run((tx) => sizeOf(tx, `absent${i >> 1}`));
}

test("a key that is written and flushed while its expired record is being read stays", async () => {
  const slot = await openBehind(300);
  await slot.sweep(9900);
  const { store } = slot.harness;
  const iterate = store.iterate.bind(store);
  store.iterate = (range) => {
    store.iterate = iterate;
    const stale = iterate(range);
    const written = writeAndEvict(slot, "due7");
    return { close: () => stale.close(), next: (count) => written.then(() => stale.next(10 * count)) };
  };
  await slot.sweep(2000);
  const readCount = slot.engine.diskReadCount;
  expect([slot.engine.expirer.expiredCount, await slot.harness.run((tx) => sizeOf(tx, "due7"))]).toEqual([
    299,
    SIZES.short,
  ]);
  expect(slot.engine.diskReadCount, "the key was not cached").toBe(readCount + 1);
});

test.each([
  { reads: "could not keep up", readsPerMs: 0.001, removedCount: 0 },
  { reads: "can keep up", readsPerMs: 1, removedCount: 5 },
])(
  "after a sweep, the expirer removes $removedCount due keys if its reads $reads",
  async ({ readsPerMs, removedCount }) => {
    const slot = await openBehind(300);
    const { expirer } = slot.engine;
    await slot.fill("later", 5, { expireAtMs: slot.harness.nowMs + 12_000 });
    await slot.engine.flusher.flushAll();
    expirer.readsPerMs = readsPerMs;
    await slot.sweep(13_000);
    await expirer.runRound();
    expect(expirer.expiredCount).toBe(300 + removedCount);
    // The sweeper's next check finds too few expired keys for a sweep, so it leaves them to the expirer.
    await slot.sweep(11_000);
    await expirer.runRound();
    expect([expirer.expiredCount, slot.engine.sweeper.readCount]).toEqual([305, LIVE_COUNT + 305]);
  },
);

test("an overloaded table gets no point reads in a slot that is not late yet, until that slot proves to be light", async () => {
  const slot = await SweptSlot.open();
  await slot.fill("due", 300, { expireAtMs: slot.harness.nowMs + 1000 });
  const openOther = () => slot.engine.openSlot({ ...SLOT, slot: 1 }, 1);
  const written = openOther();
  for (const [i, afterMs] of [12_000, 26_000, ...Array(300).fill(1e6)].entries())
    await slot.harness.runOn(written, (tx) => replace(tx, `key${i}`, { expireAtMs: slot.harness.nowMs + afterMs }));
  await slot.restart();
  const [{ harness, engine }, other] = [slot, openOther()];
  for (const space of [slot.space, other]) space.advanceTime(harness.nowMs);
  await engine.expirer.runRound();
  engine.expirer.readsPerMs = 0.001;
  const countExpiredAfter = async (ms: number) => {
    await slot.sweep(ms);
    other.advanceTime(harness.nowMs);
    await engine.sweeper.runRound();
    await engine.expirer.runRound();
    return engine.expirer.expiredCount;
  };
  expect(await countExpiredAfter(13_000)).toBe(300);
  expect(await countExpiredAfter(11_000)).toBe(301);
  expect(await countExpiredAfter(3000)).toBe(302);
});

test.each([
  { writes: "new keys", prefix: "new", outcome: "goes on", earlyCount: 1000 },
  { writes: "overwrites", prefix: "live", outcome: "waits", earlyCount: 0 },
])("while the flusher is behind with $writes, a sweep $outcome", async ({ prefix, outcome, earlyCount }) => {
  const slot = await openBehind(1000, SIZES.short, { cacheBytes: 2 ** 23, dirtyLimitBytes: 2 ** 21 });
  const { sweeper, expirer, flusher } = slot.engine;
  await slot.sweep(9900);
  slot.pass(1000);
  await sweeper.runRound(1);
  const [disk, waited] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
  slot.harness.store.faults.beforeWrite = () => disk.promise;
  await slot.fill(prefix, 1000, { sizeBytes: 1200 });
  expect(flusher.writeDelayMs()).toBeGreaterThan(0);
  const relief = flusher.relief.bind(flusher);
  flusher.relief = () => {
    waited.resolve("waits");
    return relief();
  };
  const swept = slot.sweep(1000).then(() => "goes on");
  const early = [await Promise.race([swept, waited.promise]), expirer.expiredCount];
  disk.resolve();
  await swept;
  expect([...early, expirer.expiredCount]).toEqual([outcome, earlyCount, 1000]);
});

test("DEBUG SET-ACTIVE-EXPIRE 0 stops sweeps too", async () => {
  const slot = await openBehind(300);
  slot.engine.expirer.isEnabled = false;
  await slot.sweep(15_000);
  expect(slot.engine.expirer.expiredCount).toBe(0);
});
