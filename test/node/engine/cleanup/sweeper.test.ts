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

test("after a sweep, the expirer removes the next due keys without waiting for another sweep", async () => {
  const slot = await openBehind(300);
  const { expirer, sweeper } = slot.engine;
  await slot.fill("later", 5, { expireAtMs: slot.harness.nowMs + 12_000 });
  await slot.engine.flusher.flushAll();
  await slot.sweep(13_000);
  expect(expirer.expiredCount).toBe(300);
  await expirer.runRound();
  expect([expirer.expiredCount, sweeper.readCount]).toEqual([305, LIVE_COUNT + 305]);
});

test("a sweep is given up once the expirer has caught up", async () => {
  const slot = await openBehind(3000);
  const { expirer, sweeper } = slot.engine;
  slot.pass(11_000);
  await sweeper.runRound(2);
  expect(sweeper.readCount).toBe(1024);
  await expirer.runRound();
  await slot.sweep(5000);
  expect([expirer.expiredCount, sweeper.readCount]).toEqual([3000, 2048]);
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

test("an urgent sweep takes no pause, even while another slot's sweep has used up the budget", async () => {
  const slot = await SweptSlot.open({ isApproximate: true });
  await slot.fill("tree", 1, { sizeBytes: SIZES.tree });
  await slot.fill("live", 5 * LIVE_COUNT);
  await slot.restart();
  const { harness, engine, space } = slot;
  const other = engine.openSlot({ ...SLOT, slot: 1, isApproximate: true }, 2);
  const expireAtMs = harness.nowMs + 1;
  for (let i = 0; i < 5 * LIVE_COUNT; i++)
    await harness.runOn(other, (tx) => replace(tx, `key${i}`, { expireAtMs: i === 0 ? expireAtMs : 0 }));
  await engine.flusher.flushAll();
  other.advanceTime(expireAtMs);
  expect(space.approximation?.needsFilter).toBe(true);
  await engine.sweeper.runRound();
  expect(space.approximation?.needsFilter).toBe(false);
  expect(engine.sweeper.readCount - space.keyCount, "the other slot's records").toBe(4096);
});

test("DEBUG SET-ACTIVE-EXPIRE 0 stops sweeps too", async () => {
  const slot = await openBehind(300);
  slot.engine.expirer.isEnabled = false;
  await slot.sweep(15_000);
  expect(slot.engine.expirer.expiredCount).toBe(0);
});
