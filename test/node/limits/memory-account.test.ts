import { expect, test } from "vitest";
import { MemoryAccount } from "../../../node/limits/memory-account.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

const FLOOR_BYTES = 500;

/**
 * Creates a `MemoryAccount` with a buffer limit of 12,000 bytes, which gives a slack of 1,000 bytes.
 * The cache holds 8,000 bytes, and other buffers hold 2,000.
 */
function setUp({ collectionMs = 0 } = {}) {
  const clock = new VirtualClock();
  const state = {
    cacheBytes: 8000,
    usedBytes: 2000,
    garbageBytes: 0,
    otherBytes: 0,
    stubBytes: 0,
    spareBytes: 0,
    collections: 0,
  };
  const bufferBytes = () => state.cacheBytes + state.stubBytes + state.usedBytes + state.garbageBytes;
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
          return state.cacheBytes + state.stubBytes;
        },
        get stubBytes() {
          return state.stubBytes;
        },
        freeStubs: (sizeBytes) => {
          state.stubBytes = Math.max(0, state.stubBytes - sizeBytes);
        },
        get evictableBytes() {
          return state.cacheBytes - FLOOR_BYTES;
        },
        keptBytes: FLOOR_BYTES,
        allow: (spareBytes) => {
          state.spareBytes = spareBytes;
        },
        shrinkTo: (sizeBytes) => {
          const cacheBytes = Math.max(FLOOR_BYTES, sizeBytes - state.stubBytes);
          state.garbageBytes += state.cacheBytes - cacheBytes;
          state.cacheBytes = cacheBytes;
        },
      },
    },
  );
  return { clock, state, account };
}

test("the cache shrinks under constant garbage so that fewer GCs are needed, and grows back afterwards", () => {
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
  // If the cache did not shrink, 90,000 bytes of garbage and a slack of 1,000 bytes would need over 90 collections.
  expect(state.collections).toBeLessThan(50);
  expect(state.cacheBytes).toBeGreaterThanOrEqual(6000);
  state.garbageBytes = 0;
  run(600, 0);
  expect(state.cacheBytes).toBeGreaterThan(9900);
});

test("a memory request triggers a GC only if it does not fit, and does so before shrinking the cache", () => {
  const { state, account } = setUp();
  state.garbageBytes = 1500;
  expect([account.tryMakeRoom(500), state.collections]).toEqual([true, 0]);
  expect([account.tryMakeRoom(900), state.collections]).toEqual([true, 1]);
  expect(state.cacheBytes).toBe(8000);
});

test("the cache shrinks by the missing amount plus a margin, even for requests in quick succession", () => {
  const { state, account } = setUp();
  expect([account.tryMakeRoom(4000), state.cacheBytes]).toEqual([true, 5000]);
  expect([account.tryMakeRoom(7000), state.cacheBytes]).toEqual([true, 2000]);
  expect([account.tryMakeRoom(9500), state.cacheBytes]).toEqual([true, FLOOR_BYTES]);
  state.garbageBytes = 9000;
  expect(account.tryMakeRoom(9500)).toBe(true);
});

test("memory outside buffers also counts against the limit", () => {
  const { state, account } = setUp();
  state.otherBytes = 9500;
  expect([account.tryMakeRoom(1500), state.cacheBytes]).toEqual([true, 6000]);
});

test("a memory request that can never fit does not shrink the cache", () => {
  const { state, account } = setUp();
  expect([account.tryMakeRoom(12_001), state.cacheBytes, state.collections]).toEqual([false, 8000, 0]);
});

test("the capacity for requests excludes the minimum cache size and the memory that is always in use", () => {
  const { state, account } = setUp();
  expect([account.tryMakeRoom(9501), account.tryMakeRoom(9501), account.capacityBytes]).toEqual([false, false, 9500]);
  account.balance();
  expect(state).toMatchObject({ cacheBytes: 8000, spareBytes: 2000, collections: 1 });
});

test("garbage from startup does not lower the capacity for requests", () => {
  const { state, account } = setUp();
  Object.assign(state, { usedBytes: 1000, garbageBytes: 1000 });
  expect(account.tryMakeRoom(10_500)).toBe(true);
});

test("a request for memory that is temporarily in use fails without shrinking the cache, and succeeds later", () => {
  const { clock, state, account } = setUp();
  state.usedBytes = 3000;
  expect([account.tryMakeRoom(9500), account.tryMakeRoom(9500), account.capacityBytes]).toEqual([false, false, 9500]);
  expect(state).toMatchObject({ cacheBytes: 8000, collections: 1 });
  Object.assign(state, { usedBytes: 2000, garbageBytes: 1000 });
  clock.advance(250);
  expect(account.tryMakeRoom(9500)).toBe(true);
});

test("makeRoom, which a binlog replay uses, shrinks the cache to its minimum even if that is not enough", () => {
  const { state, account } = setUp();
  account.makeRoom(50_000);
  expect(state.cacheBytes).toBe(FLOOR_BYTES);
});

test("repeated requests that do not fit yet do not each trigger a GC", () => {
  const { clock, state, account } = setUp();
  Object.assign(state, { cacheBytes: FLOOR_BYTES, usedBytes: 11_000 });
  expect([account.tryMakeRoom(3000), account.tryMakeRoom(3000), state.collections]).toEqual([false, false, 1]);
  Object.assign(state, { usedBytes: 2000, garbageBytes: 9000 });
  clock.advance(250);
  expect([account.tryMakeRoom(3000), state.collections]).toEqual([true, 2]);
});

test("after the cache has shrunk to make room for a request, it grows again only after a delay", () => {
  const { clock, state, account } = setUp();
  account.tryMakeRoom(7000);
  account.balance();
  expect(state.spareBytes).toBe(0);
  clock.advance(30_000);
  account.balance();
  expect(state.spareBytes).toBeGreaterThan(7990);
});

test("the cache shrinks when memory use grows without a request, and GCs stop if the node stays above its limit", () => {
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

test("stubs are freed only if the records' memory is not enough for a request, or the process is far above its limit", () => {
  const { clock, state, account } = setUp();
  Object.assign(state, { cacheBytes: 3000, stubBytes: 5000 });
  expect([account.tryMakeRoom(3000), state.cacheBytes < 3000, state.stubBytes]).toEqual([true, true, 5000]);
  expect([account.tryMakeRoom(11_000), state.stubBytes]).toEqual([false, 5000]);
  expect([account.tryMakeRoom(6000), state.stubBytes > 0 && state.stubBytes < 5000]).toEqual([true, true]);
  const { stubBytes } = state;
  const exceedBy = (sizeBytes: number) => {
    state.usedBytes = 12_000 - state.cacheBytes - stubBytes + sizeBytes;
    clock.advance(1000);
    account.balance();
    return state.stubBytes < stubBytes;
  };
  expect([exceedBy(500), exceedBy(1500)]).toEqual([false, true]);
});
