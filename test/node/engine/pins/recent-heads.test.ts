import { describe, expect, test, vi } from "vitest";
import { lookUp, replace, SIZES, SweptSlot, sizeOf } from "../../../support/storage/swept-slot.ts";
import { waitFor } from "../../../support/wait-for.ts";

const COUNT = 20;

describe.each(["fast", "slow"])("on a %s disk", (disk) => {
  /** Opens a slot with `COUNT` uncached long records. `countBodyReads` returns how often a record's body was read since. */
  async function openCold() {
    const slot = await SweptSlot.open();
    const expireAtMs = slot.harness.nowMs + 1000;
    await slot.fill("k", COUNT, { sizeBytes: SIZES.long, expireAtMs });
    await slot.restart();
    if (disk === "slow") await slot.slowDown();
    const { store } = slot.harness;
    const [single, many] = [vi.spyOn(store, "getSync"), vi.spyOn(store, "getMany")];
    const countBodyReads = () =>
      [...single.mock.calls.map(([key]) => key), ...many.mock.calls.flatMap(([keys]) => keys)].filter(
        (key) => key[8] === 0,
      ).length;
    return { slot, expireAtMs, countBodyReads };
  }

  test("the header of a long record is read and the record deleted without its body", async () => {
    const { slot, expireAtMs, countBodyReads } = await openCold();
    for (let i = 0; i < COUNT; i++) {
      expect(await slot.harness.run((tx) => lookUp(tx, `k${i}`, "header").expireAtMs)).toBe(expireAtMs);
      await slot.harness.run((tx) => lookUp(tx, `k${i}`, "header").delete(tx));
    }
    await slot.engine.flusher.flushAll();
    expect([countBodyReads(), slot.space.sizeBytes, slot.engine.stats.pins]).toEqual([0, 0, 0]);
    expect(await slot.countStored()).toMatchObject({ records: 0, bodies: 0, expiries: 0 });
  });

  test("the expirer removes long records without their bodies", async () => {
    const { slot, countBodyReads } = await openCold();
    slot.pass(1000);
    await slot.settle();
    expect([slot.engine.expirer.expiredCount, countBodyReads(), slot.space.sizeBytes]).toEqual([COUNT, 0, 0]);
    expect(await slot.countStored()).toMatchObject({ records: 0, bodies: 0, expiries: 0 });
  });

  test("a kept header is never served as a value, and follows a write that has been evicted again", async () => {
    const { slot } = await openCold();
    const { harness } = slot;
    for (const key of ["k0", "k1"]) await harness.run((tx) => lookUp(tx, key, "header"));
    expect(await harness.run((tx) => sizeOf(tx, "k0"))).toBe(SIZES.long);
    await harness.run((tx) => replace(tx, "k1", { sizeBytes: SIZES.long + 1 }));
    await slot.engine.flusher.flushAll();
    const { evictions } = slot.engine.stats;
    await slot.fill("other", 200, { sizeBytes: SIZES.long });
    expect(slot.engine.stats.evictions).toBeGreaterThan(evictions);
    expect(await harness.run((tx) => lookUp(tx, "k1", "header").expireAtMs)).toBe(0);
    expect(await harness.run((tx) => sizeOf(tx, "k1"))).toBe(SIZES.long + 1);
  });

  test("a key whose header is asked for again and again is read once more, into the cache", async () => {
    const { slot } = await openCold();
    const { diskReadCount } = slot.engine;
    const { cacheEntries } = slot.engine.stats;
    for (let i = 0; i < 100; i++) await slot.harness.run((tx) => lookUp(tx, "k0", "header"));
    await waitFor(() => slot.engine.stats.cacheEntries > cacheEntries);
    expect(slot.engine.diskReadCount).toBe(diskReadCount + 2);
  });
});
