import { expect, test } from "vitest";
import { MemoryAccount } from "../../../node/limits/memory-account.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

const FLOOR_BYTES = 500;

/** Buffers may take 12,000 bytes, so the slack is 1,000. The cache has 8,000, and 2,000 are in use beside it. */
function setUp({ collectionMs = 0 } = {}) {
  const clock = new VirtualClock();
  const state = { cacheBytes: 8000, usedBytes: 2000, garbageBytes: 0, otherBytes: 0, spareBytes: 0, collections: 0 };
  const bufferBytes = () => state.cacheBytes + state.usedBytes + state.garbageBytes;
  const account = new MemoryAccount(
    { bufferBytes: 12_000, processBytes: 20_000 },
    {
      clock,
      bufferBytes,
      processBytes: () => bufferBytes() + state.otherBytes,
      collect: () => {
        state.collections++;
        if (collectionMs > 0) clock.advance(collectionMs);
        state.garbageBytes = 0;
      },
      cache: {
        get sizeBytes() {
          return state.cacheBytes;
        },
        get evictableBytes() {
          return state.cacheBytes - FLOOR_BYTES;
        },
        keptBytes: FLOOR_BYTES,
        allow: (spareBytes) => {
          state.spareBytes = spareBytes;
        },
        shrinkTo: (sizeBytes) => {
          const cacheBytes = Math.max(FLOOR_BYTES, sizeBytes);
          state.garbageBytes += state.cacheBytes - cacheBytes;
          state.cacheBytes = cacheBytes;
        },
      },
    },
  );
  return { clock, state, account };
}

test("under a stream of garbage, the cache leaves room for fewer collections, and gets it back afterwards", () => {
  const { clock, state, account } = setUp({ collectionMs: 100 });
  const run = (stepCount: number, garbageBytes: number) => {
    for (let step = 0; step < stepCount; step++) {
      clock.advance(100);
      state.garbageBytes += garbageBytes;
      account.balance();
      state.cacheBytes += Math.min(100, Math.max(0, state.spareBytes));
    }
  };
  run(300, 300);
  // With the slack alone, the 90,000 bytes of garbage take more than 90 collections.
  expect(state.collections).toBeLessThan(50);
  expect(state.cacheBytes).toBeGreaterThanOrEqual(6000);
  state.garbageBytes = 0;
  run(600, 0);
  expect(state.cacheBytes).toBeGreaterThan(9900);
});

test("a request that fits costs no collection, and garbage goes before the cache", () => {
  const { state, account } = setUp();
  state.garbageBytes = 1500;
  expect([account.tryMakeRoom(500), state.collections]).toEqual([true, 0]);
  expect([account.tryMakeRoom(900), state.collections]).toEqual([true, 1]);
  expect(state.cacheBytes).toBe(8000);
});

test("the cache gives up what is missing and the slack, however quickly requests follow each other", () => {
  const { state, account } = setUp();
  expect([account.tryMakeRoom(4000), state.cacheBytes]).toEqual([true, 5000]);
  expect([account.tryMakeRoom(7000), state.cacheBytes]).toEqual([true, 2000]);
  expect([account.tryMakeRoom(9500), state.cacheBytes]).toEqual([true, FLOOR_BYTES]);
  state.garbageBytes = 9000;
  expect(account.tryMakeRoom(9500)).toBe(true);
});

test("memory outside the buffers counts too", () => {
  const { state, account } = setUp();
  state.otherBytes = 9500;
  expect([account.tryMakeRoom(1500), state.cacheBytes]).toEqual([true, 6000]);
});

test("a request that can never fit leaves the cache alone", () => {
  const { state, account } = setUp();
  expect([account.tryMakeRoom(12_001), state.cacheBytes, state.collections]).toEqual([false, 8000, 0]);
});

test("the floor of the cache and the memory that is always in use are not part of the capacity", () => {
  const { state, account } = setUp();
  expect([account.tryMakeRoom(9501), account.tryMakeRoom(9501), account.capacityBytes]).toEqual([false, false, 9500]);
  account.balance();
  expect(state).toMatchObject({ cacheBytes: 8000, spareBytes: 2000, collections: 1 });
});

test("garbage from the start does not lower the capacity", () => {
  const { state, account } = setUp();
  Object.assign(state, { usedBytes: 1000, garbageBytes: 1000 });
  expect(account.tryMakeRoom(10_500)).toBe(true);
});

test("while others hold the memory that a request needs, the cache stays, and the request may still fit later", () => {
  const { clock, state, account } = setUp();
  state.usedBytes = 3000;
  expect([account.tryMakeRoom(9500), account.tryMakeRoom(9500), account.capacityBytes]).toEqual([false, false, 9500]);
  expect(state).toMatchObject({ cacheBytes: 8000, collections: 1 });
  Object.assign(state, { usedBytes: 2000, garbageBytes: 1000 });
  clock.advance(250);
  expect(account.tryMakeRoom(9500)).toBe(true);
});

test("a replay gets the memory of the cache, even if that is not enough", () => {
  const { state, account } = setUp();
  account.makeRoom(50_000);
  expect(state.cacheBytes).toBe(FLOOR_BYTES);
});

test("requests that must wait for others do not collect each time", () => {
  const { clock, state, account } = setUp();
  Object.assign(state, { cacheBytes: FLOOR_BYTES, usedBytes: 11_000 });
  expect([account.tryMakeRoom(3000), account.tryMakeRoom(3000), state.collections]).toEqual([false, false, 1]);
  Object.assign(state, { usedBytes: 2000, garbageBytes: 9000 });
  clock.advance(250);
  expect([account.tryMakeRoom(3000), state.collections]).toEqual([true, 2]);
});

test("the cache grows back, but not at once into what was requested", () => {
  const { clock, state, account } = setUp();
  account.tryMakeRoom(7000);
  account.balance();
  expect(state.spareBytes).toBe(0);
  clock.advance(30_000);
  account.balance();
  expect(state.spareBytes).toBeGreaterThan(7990);
});

test("the cache gives way to memory that nobody asked for, and a node that stays over its limit stops collecting", () => {
  const { clock, state, account } = setUp();
  state.usedBytes = 6000;
  account.balance();
  expect(state.cacheBytes).toBe(5000);
  state.usedBytes = 13_000;
  account.balance();
  const { collections } = state;
  clock.advance(1000);
  account.balance();
  expect([state.cacheBytes, state.collections]).toEqual([FLOOR_BYTES, collections]);
});
