import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { DAMAGE_PAUSE_MS } from "../../../../node/engine/background-rounds.ts";
import {
  RECORD_HASH,
  RECORD_SET,
  RECORD_STRING,
  type RecordType,
  writeRecordHeader,
} from "../../../../node/engine/format/record-format.ts";
import type { Transaction } from "../../../../node/engine/transaction.ts";
import { readText, scanAll } from "../../../contract/transaction.contract.ts";
import { budget } from "../../../support/random-budget.ts";
import { EngineHarness, SLOT, TINY_CACHE_BYTES } from "../../../support/storage/engine-harness.ts";

interface Expiring {
  readonly expireAtMs: number;
  readonly type?: RecordType;
  readonly trees?: readonly number[];
}

function writeExpiring(tx: Transaction, key: string, { expireAtMs, type = RECORD_STRING, trees = [] }: Expiring): void {
  const buf = Buffer.from(key);
  const head = Buffer.alloc(9);
  const end = writeRecordHeader(head, 0, { type, isTree: trees.length > 0, expireAtMs });
  const body = Buffer.alloc(32 * trees.length);
  for (const [i, tree] of trees.entries()) body.writeUIntBE(tree, 32 * i, 6);
  tx.writeRecord({ buf, start: 0, end: buf.length }, head.subarray(0, end), body, 0, body.length);
}

/** Returns the number of the slot's database keys of one kind: 1 for records, or 3 for entries of the expiry index. */
async function stored(harness: EngineHarness, kind: number): Promise<number> {
  const gte = Buffer.alloc(9);
  gte[7] = harness.space.generation;
  gte[8] = kind;
  const lt = Buffer.from(gte);
  lt[8] = kind + 1;
  const entries = await harness.store.iterate({ gte, lt }).next(1000);
  return entries.length;
}

async function expireAll(harness: EngineHarness): Promise<void> {
  await harness.engine.expirer.runRound();
  await harness.engine.flusher.flushAll();
}

for (const cacheBytes of [TINY_CACHE_BYTES, 1 << 26]) {
  test(`the expirer removes exactly the keys that have expired by the slot's clock: cache of ${cacheBytes} bytes`, async () => {
    const harness = await EngineHarness.open({ engine: { cacheBytes } });
    harness.slowReads(1000);
    await harness.run((tx) => {
      for (let i = 0; i < 300; i++) writeExpiring(tx, `k${i}`, { expireAtMs: 1000 + i });
    });
    await harness.engine.flusher.flushAll();
    await harness.engine.expirer.runRound();
    expect(harness.engine.expirer.expiredCount).toBe(0);
    harness.space.advanceTime(1099);
    await expireAll(harness);
    expect(harness.engine.expirer.expiredCount).toBe(100);
    expect(harness.space.keyCount).toBe(200);
    expect([await stored(harness, 1), await stored(harness, 3)]).toEqual([200, 200]);
    harness.space.advanceTime(1099 + 50);
    await expireAll(harness);
    expect([await stored(harness, 1), await stored(harness, 3)]).toEqual([150, 150]);
    const next = await harness.crash();
    expect(await next.run((tx) => scanAll(tx).length)).toBe(150);
    next.space.advanceTime(5000);
    await expireAll(next);
    expect([await stored(next, 1), await stored(next, 3), next.space.keyCount]).toEqual([0, 0, 0]);
    await next.close();
  });
}

test("the expiry index has one entry per expiring key, however often the key's TTL changes", async () => {
  const step = fc.record({
    key: fc.constantFrom("a", "b", "c"),
    /** 0 means no expiry, and `undefined` deletes the key. */
    expireAtMs: fc.constantFrom(0, 7000, 8000, 9000, undefined),
    after: fc.constantFrom("go on", "go on", "flush", "freeze", "crash"),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), async (steps) => {
      let ceiling = Number.POSITIVE_INFINITY;
      const options = { deps: { ceilingOf: () => ceiling } };
      let harness = await EngineHarness.open(options);
      const expiries = new Map<string, number>();
      for (const { key, expireAtMs, after } of steps) {
        if (expireAtMs === undefined) expiries.delete(key);
        else expiries.set(key, expireAtMs);
        await harness.run((tx) => {
          if (expireAtMs !== undefined) writeExpiring(tx, key, { expireAtMs });
          else tx.deleteRecord(Buffer.from(key), 0, key.length);
        });
        // With a ceiling of 0, the flush freezes the dirty records but cannot write them. A later flush writes that state.
        ceiling = after === "freeze" ? 0 : Number.POSITIVE_INFINITY;
        if (after === "freeze") await harness.clock.advanceAsync(5000);
        else if (after !== "go on") await harness.engine.flusher.flushAll();
        if (after === "crash") harness = await harness.crash(options);
      }
      await harness.engine.flusher.flushAll();
      const expiring = [...expiries.values()].filter((expireAtMs) => expireAtMs !== 0);
      expect([await stored(harness, 1), await stored(harness, 3)]).toEqual([expiries.size, expiring.length]);
      await harness.close();
    }),
    { numRuns: budget(200) },
  );
});

test("the expirer removes keys that are not flushed yet, including keys in a pending flush", async () => {
  let ceiling = Number.POSITIVE_INFINITY;
  const harness = await EngineHarness.open({ deps: { ceilingOf: () => ceiling } });
  await harness.run((tx) => {
    for (let i = 0; i < 300; i++) writeExpiring(tx, `k${i}`, { expireAtMs: 1000 + i });
    writeExpiring(tx, "stays", { expireAtMs: 0 });
  });
  harness.space.advanceTime(1099);
  await harness.engine.expirer.runRound();
  expect([harness.engine.expirer.expiredCount, harness.space.keyCount, harness.space.expiringCount]).toEqual([
    100, 201, 200,
  ]);
  expect(harness.space.dirtyExpiryMs).toBe(1100);
  ceiling = 0;
  harness.engine.flusher.start();
  for (let i = 0; i < 60; i++) await harness.clock.advanceAsync(100);
  expect(harness.space.frozen?.phase).toBe("held");
  await harness.run((tx) => writeExpiring(tx, "k150", { expireAtMs: 9000 }));
  harness.space.advanceTime(1199);
  await harness.engine.expirer.runRound();
  expect([harness.space.keyCount, await stored(harness, 1)]).toEqual([102, 0]);
  ceiling = Number.POSITIVE_INFINITY;
  harness.space.advanceTime(5000);
  await expireAll(harness);
  // Flush again, because the previous flush wrote only the records that were frozen earlier.
  await harness.engine.flusher.flushAll();
  expect(
    await harness.run((tx) =>
      scanAll(tx)
        .map(([key]) => key)
        .toSorted(),
    ),
  ).toEqual(["k150", "stays"]);
  const next = await harness.crash();
  expect([next.space.keyCount, next.space.expiringCount, await stored(next, 1)]).toEqual([2, 1, 2]);
  await next.close();
});

test("a stale entry in the expiry index does not remove a key whose TTL was extended or cleared", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => {
    for (const key of ["later", "never", "gone"]) writeExpiring(tx, key, { expireAtMs: 1000 });
  });
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => {
    writeExpiring(tx, "later", { expireAtMs: 3000 });
    writeExpiring(tx, "never", { expireAtMs: 0 });
    tx.deleteRecord(Buffer.from("gone"), 0, 4);
  });
  harness.space.advanceTime(2000);
  await expireAll(harness);
  expect(harness.engine.expirer.expiredCount).toBe(0);
  expect([await stored(harness, 1), await stored(harness, 3)]).toEqual([2, 1]);
  harness.space.advanceTime(3000);
  await expireAll(harness);
  expect(harness.engine.expirer.expiredCount).toBe(1);
  expect(await harness.run((tx) => [readText(tx, "later"), readText(tx, "never")])).toEqual([undefined, ""]);
  await harness.close();
});

test("an expired key is removed again after a crash if its removal was not flushed", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => writeExpiring(tx, "k", { expireAtMs: 1000 }));
  harness.space.advanceTime(2000);
  await harness.engine.flusher.flushAll();
  await harness.engine.expirer.runRound();
  expect(harness.space.keyCount).toBe(0);
  const next = await harness.crash();
  expect(next.space.keyCount).toBe(1);
  await expireAll(next);
  expect([next.space.keyCount, await stored(next, 1), await stored(next, 3)]).toEqual([0, 0, 0]);
  await next.close();
});

test("the pages of an expired collection are garbage-collected", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => {
    const trees = [tx.newTreeId(), tx.newTreeId()];
    for (const tree of trees) for (let page = 1; page <= 3; page++) tx.writePage(tree, page, Buffer.alloc(100));
    writeExpiring(tx, "k", { expireAtMs: 1000, type: RECORD_SET, trees });
  });
  await harness.engine.flusher.flushAll();
  expect(await stored(harness, 2)).toBe(6);
  harness.space.advanceTime(1000);
  await expireAll(harness);
  expect(await stored(harness, 4)).toBe(2);
  while (!(await harness.engine.garbage.runRound()));
  expect([await stored(harness, 2), await stored(harness, 4)]).toEqual([0, 0]);
  await harness.close();
});

test("a slot with many expired keys does not delay expiry in other slots", async () => {
  const harness = await EngineHarness.open();
  const { engine, space } = harness;
  const other = engine.openSlot({ ...SLOT, slot: 1 }, 2);
  await harness.run((tx) => {
    for (let i = 0; i < 2500; i++) writeExpiring(tx, `k${i}`, { expireAtMs: 1000 + (i >> 8) });
  });
  await harness.runOn(other, (tx) => writeExpiring(tx, "k", { expireAtMs: 1000 }));
  await engine.flusher.flushAll();
  for (const each of [space, other]) each.advanceTime(2000);
  expect(await engine.expirer.runRound(2)).toBe(false);
  expect(other.keyCount).toBe(0);
  expect(space.keyCount).toBeGreaterThan(0);
  engine.expirer.start();
  await harness.clock.advanceAsync(100);
  await harness.clock.advanceAsync(100);
  expect(space.keyCount).toBe(0);
  await harness.close();
});

for (const when of ["while the index is read", "between two rounds"]) {
  test(`the expirer finds a key that is flushed at a position that its cursor has passed: flushed ${when}`, async () => {
    const harness = await EngineHarness.open();
    const { engine, store, space } = harness;
    const isBetween = when === "between two rounds";
    // 600 keys take the expirer more than one turn, and 50 keys take it only one.
    const keyCount = isBetween ? 600 : 50;
    await harness.run((tx) => {
      for (let i = 0; i < keyCount; i++) writeExpiring(tx, `k${i}`, { expireAtMs: 2000 });
    });
    await engine.flusher.flushAll();
    space.advanceTime(2000);
    const writeLate = async () => {
      store.faults.delayRead = async () => {};
      await harness.run((tx) => writeExpiring(tx, "late", { expireAtMs: 2000 }));
      await engine.flusher.flushAll();
    };
    if (!isBetween) store.faults.delayRead = writeLate;
    expect(await engine.expirer.runRound(isBetween ? 1 : undefined)).toBe(!isBetween);
    if (isBetween) await writeLate();
    while (!(await engine.expirer.runRound()));
    expect(space.keyCount).toBe(0);
    await harness.close();
  });
}

/** Opens a slot with stored keys, where key i expires at 1000 + i ms. */
async function openWithKeys(keyCount: number): Promise<EngineHarness> {
  const harness = await EngineHarness.open();
  await harness.run((tx) => {
    for (let i = 0; i < keyCount; i++) writeExpiring(tx, `k${i}`, { expireAtMs: 1000 + i });
  });
  await harness.engine.flusher.flushAll();
  return harness;
}

test("expiring a key deletes an entry of the expiry index only if the key was flushed", async () => {
  const harness = await openWithKeys(40);
  await harness.run((tx) => writeExpiring(tx, "unflushed", { expireAtMs: 1000 }));
  harness.space.advanceTime(2000);
  await harness.engine.expirer.runRound();
  expect([harness.space.keyCount, harness.space.staleExpiryKeys.count]).toEqual([0, 40]);
  await harness.close();
});

test("an expiry round ends without chasing keys that expire while it runs", async () => {
  const harness = await openWithKeys(600);
  const { engine, space, store } = harness;
  const reads = vi.spyOn(store, "readRanges");
  store.faults.delayRead = async () => void space.advanceTime(space.nowMs + 1);
  space.advanceTime(1000);
  for (const expiredCount of [1, 2, 3]) {
    await engine.expirer.runRound();
    expect(engine.expirer.expiredCount).toBe(expiredCount);
  }
  expect(reads.mock.lastCall?.[0][0]?.limit).toBeLessThan(32);
  await harness.close();
});

test("the expirer revisits a slot while it is still working through another slot's expired keys", async () => {
  const harness = await openWithKeys(2500);
  const { engine, space, clock } = harness;
  const other = engine.openSlot({ ...SLOT, slot: 1 }, 2);
  await harness.runOn(other, (tx) => {
    for (const expireAtMs of [5000, 5001]) writeExpiring(tx, `k${expireAtMs}`, { expireAtMs });
  });
  for (const each of [space, other]) each.advanceTime(5000);
  await engine.expirer.runRound(1);
  other.advanceTime(5001);
  clock.advance(100);
  await engine.expirer.runRound(2);
  expect([other.keyCount, space.keyCount > 0]).toEqual([0, true]);
  await harness.close();
});

test("flushing a key with a later expiry time does not reset the expirer's cursor", async () => {
  const harness = await openWithKeys(3);
  harness.space.advanceTime(2000);
  await harness.run((tx) => writeExpiring(tx, "later", { expireAtMs: 3000 }));
  await expireAll(harness);
  expect([harness.space.expiryCursor, harness.space.nextExpiryMs]).toEqual([expect.any(Buffer), 3000]);
  await harness.close();
});

test("an expired key that could not be read is removed once the disk has recovered", async () => {
  const harness = await (await openWithKeys(1)).crash();
  harness.store.faults.onReadSync = () => {
    throw new OperatingError("StoreUnreadable", "I/O error");
  };
  harness.space.advanceTime(2000);
  await expireAll(harness);
  expect(harness.space.keyCount).toBe(1);
  harness.slowReads(0);
  harness.clock.advance(DAMAGE_PAUSE_MS);
  await expireAll(harness);
  expect([harness.space.keyCount, await stored(harness, 3)]).toEqual([0, 0]);
  await harness.close();
});

test("each expired key is reported exactly once, even with writes and flushes during the expirer's reads", async () => {
  const step = fc.record({
    keys: fc.uniqueArray(fc.nat(79), { maxLength: 60, size: "max" }),
    database: fc.nat(1),
    lifeMs: fc.nat(3),
    passedMs: fc.nat(2),
    isFlushed: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), async (drawn) => {
      const harness = await (await openWithKeys(80)).restartOnRemoteDisk();
      const { engine, space, store } = harness;
      const model = new Map(Array.from({ length: 80 }, (_, i) => [`0 k${i}`, 1000 + i]));
      engine.expirer.listeners.push((_space, database, key) => {
        expect(model.get(`${database} ${key}`)).toBeLessThanOrEqual(space.nowMs);
        model.delete(`${database} ${key}`);
      });
      const steps = [...drawn];
      const takeStep = async (): Promise<void> => {
        const next = steps.shift();
        if (next === undefined) return;
        const expireAtMs = space.nowMs + next.lifeMs;
        await harness.run((tx) => {
          tx.database = next.database;
          for (const key of next.keys) {
            writeExpiring(tx, `k${key}`, { expireAtMs });
            model.set(`${next.database} k${key}`, expireAtMs);
          }
        });
        space.advanceTime(space.nowMs + next.passedMs);
        if (next.isFlushed) await engine.flusher.flushAll();
      };
      harness.readsSynchronously = true;
      space.advanceTime(1040);
      store.faults.delayRead = takeStep;
      while (steps.length > 0) await engine.expirer.runRound().then(takeStep);
      space.advanceTime(9000);
      await expireAll(harness);
      expect([model.size, space.keyCount, space.expiringCount, space.sizeBytes, await stored(harness, 3)]).toEqual([
        0, 0, 0, 0, 0,
      ]);
      await harness.close();
    }),
    { numRuns: budget(40) },
  );
});

test("a postponed removal of expired hash fields is retried even while other keys expire constantly", async () => {
  const harness = await EngineHarness.open();
  const { engine, space, clock, nowMs } = harness;
  await harness.run((tx) => {
    const head = Buffer.alloc(13);
    writeRecordHeader(head, 0, { type: RECORD_HASH, isTree: false, expireAtMs: 0, firstFieldExpiryMs: nowMs + 1 });
    tx.writeRecord({ buf: Buffer.from("h"), start: 0, end: 1 }, head, Buffer.of(0), 0, 1);
    for (let i = 1; i < 1000; i++) writeExpiring(tx, `k${i}`, { expireAtMs: nowMs + 4 * i });
  });
  await engine.flusher.flushAll();
  const pass = (ms: number) => {
    clock.advance(ms);
    space.advanceTime(Math.max(nowMs, space.nowMs) + ms);
  };
  const removeSome = vi.fn().mockResolvedValueOnce("follows").mockResolvedValue(0);
  engine.expirer.fields = { removeSome, noteEmptied: () => {}, countStored: () => 0 };
  // Advance the time as keys are removed, so that more keys expire during each search.
  engine.expirer.listeners.push(() => pass(engine.expirer.expiredCount % 5 === 0 ? 1 : 0));
  for (let i = 0; i < 20; i++) {
    pass(100);
    await engine.expirer.runRound();
  }
  expect(removeSome).toHaveBeenCalledTimes(2);
});
