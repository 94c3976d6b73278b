import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { Pace } from "../../../../node/base/time/pace.ts";
import { TimeAccount } from "../../../../node/base/time/time-account.ts";
import { bodyKey, generationRange, pageKey, recordKey } from "../../../../node/engine/format/key-codec.ts";
import { WholeIterator } from "../../../../node/engine/long-records/whole-iterator.ts";
import { cutIntoRanges, describeRange } from "../../../../node/shard/copies/copy-ranges.ts";
import { IncomingCopy } from "../../../../node/shard/copies/incoming-copy.ts";
import type { SnapshotEntry } from "../../../../node/wire/replication/snapshot.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { budget } from "../../../support/random-budget.ts";
import { MemoryStore } from "../../../support/storage/memory-store.ts";
import { countLongRecords } from "../../../support/storage/stored-halves.ts";

const GENERATION = 5;

function pageOf(tree: number, value: Buffer): SnapshotEntry {
  return { key: pageKey(GENERATION, tree, 1).subarray(8), value };
}

const pace = new Pace(new TimeAccount(new VirtualClock()), "copy");

async function resume(left: readonly SnapshotEntry[], signal?: AbortSignal) {
  const store = new MemoryStore();
  await store.open();
  const deps = { store, write: store.write.bind(store), pace, signal };
  const first = new IncomingCopy(GENERATION, false, deps);
  await first.write(left);
  await first.close();
  return { store, copy: new IncomingCopy(GENERATION, true, deps) };
}

const anyRun = fc.record({
  fate: fc.constantFrom("same", "changed", "added", "deleted"),
  count: fc.constantFrom(1, 1, 2, 15, 16, 17, 40, 600),
  sizeBytes: fc.constantFrom(0, 1, 300, 1025, 4096),
});

test("a resumed copy ends up identical to the snapshot, whatever the earlier attempt left behind", async () => {
  const property = fc.property(fc.array(anyRun), fc.nat(300), async (runs, offeredCount) => {
    const left: SnapshotEntry[] = [];
    const snapshot: SnapshotEntry[] = [];
    let tree = 0;
    for (const { fate, count, sizeBytes } of runs) {
      const [old, value] = [Buffer.alloc(sizeBytes, fate === "changed" ? 1 : 0), Buffer.alloc(sizeBytes)];
      for (let i = 0; i < count; i++) {
        tree++;
        if (fate !== "added") left.push(pageOf(tree, old));
        if (fate !== "deleted") snapshot.push(pageOf(tree, value));
      }
    }
    const { store, copy } = await resume(left);
    const ranges = cutIntoRanges(snapshot);
    const { isWanted, keptCount } = await copy.compare(ranges.slice(0, offeredCount).map(describeRange));
    const sent = ranges.filter((_, at) => isWanted[at] !== false).flat();
    await copy.write(sent);
    await copy.finish();
    const stored = await store.iterate(generationRange(GENERATION)).next(tree + 1);
    assert.deepEqual(
      stored.map(({ key, value }) => ({ key: key.subarray(8), value })),
      snapshot,
    );
    assert.equal(keptCount + sent.length, snapshot.length);
    assert.equal(copy.nextTreeId, (snapshot.at(-1)?.key.readUIntBE(1, 6) ?? 0) + 1);
  });
  await fc.assert(property, { numRuns: budget(50) });
});

test("a resumed copy ends up identical to the snapshot, even if long records were left half written", async () => {
  const size = fc.constantFrom(0, 30, 2047, 2048, 9000);
  const row = fc.record({
    oldBytes: size,
    newBytes: fc.option(size, { freq: 2 }),
    lost: fc.constantFrom("nothing", "nothing", "head", "body"),
  });
  const rows = fc.array(row, { maxLength: 120, size: "max" });
  const property = fc.property(rows, fc.nat(40), async (drawn, offeredCount) => {
    const name = { buf: Buffer.from("k"), start: 0, end: 1 };
    const keyOf = (i: number) => recordKey({ generation: GENERATION, keyspace: Math.floor(i / 30) }, i, name);
    const entryOf = (i: number, bytes: number) =>
      bytes === 0 ? [] : [{ key: keyOf(i).subarray(8), value: Buffer.alloc(bytes, 1) }];
    const snapshot = drawn.flatMap(({ oldBytes, newBytes }, i) => entryOf(i, newBytes ?? oldBytes));
    const { store, copy } = await resume(drawn.flatMap(({ oldBytes }, i) => entryOf(i, oldBytes)));
    const losses = store.newBatch();
    for (const [i, { lost }] of drawn.entries()) {
      if (lost !== "nothing") losses.delete(lost === "head" ? keyOf(i) : bodyKey(keyOf(i)));
    }
    await store.write(losses, { sync: true });
    const ranges = cutIntoRanges(snapshot);
    const { isWanted } = await copy.compare(ranges.slice(0, offeredCount).map(describeRange));
    for (const [at, range] of ranges.entries()) if (isWanted[at] !== false) await copy.write(range);
    await copy.finish();
    const how = { snapshot: store.snapshot(), onDamage: () => {} };
    const whole = await new WholeIterator(store, generationRange(GENERATION), how).next(1000);
    assert.deepEqual(
      whole.map(({ key, value }) => ({ key: key.subarray(8), value })),
      snapshot,
    );
    assert.equal(
      await countLongRecords(store, GENERATION),
      snapshot.filter(({ value }) => value.length >= 2048).length,
    );
  });
  await fc.assert(property, { numRuns: budget(60) });
});

test("a resumed copy reuses most of its data if one entry in a hundred has changed", async () => {
  const left = Array.from({ length: 1600 }, (_, i) => pageOf(i + 1, Buffer.alloc(100)));
  const snapshot = left.map((entry, i) => (i % 100 === 0 ? { ...entry, value: Buffer.alloc(100, 1) } : entry));
  const { copy } = await resume(left);
  expect(await copy.compare(cutIntoRanges(snapshot).map(describeRange))).toMatchObject({
    keptCount: 1344,
    hasMore: false,
  });
});

test("a cancelled copy stops deleting leftover data", async () => {
  const { copy } = await resume([pageOf(1, Buffer.alloc(1))], AbortSignal.abort());
  await expect(copy.finish()).rejects.toMatchObject({ name: "AbortError" });
});

test("a failed background write fails the copy, and no further batch is written", async () => {
  const { store } = await resume([]);
  let writeCount = 0;
  const write = () => Promise.reject(new Error(`write ${++writeCount} failed`));
  const copy = new IncomingCopy(GENERATION, false, { store, write, pace, signal: undefined });
  await copy.write([pageOf(1, Buffer.alloc(1))]);
  await expect(copy.write([pageOf(2, Buffer.alloc(1))])).rejects.toThrow("write 1 failed");
  await expect(copy.finish()).rejects.toThrow("write 1 failed");
  expect([await copy.close(), writeCount]).toEqual([false, 1]);
});

/** Starts an incoming copy whose database writes complete only when the test resolves them. */
async function copyWithHeldWrites(left: readonly SnapshotEntry[]) {
  const { store } = await resume(left);
  const writes: PromiseWithResolvers<void>[] = [];
  const write = () => {
    const held = Promise.withResolvers<void>();
    writes.push(held);
    return held.promise;
  };
  return { writes, copy: new IncomingCopy(GENERATION, true, { store, write, pace, signal: undefined }) };
}

async function idleTurns(): Promise<void> {
  for (let i = 0; i < 20; i++) await nextTurn();
}

test("at most two batches are in flight, and the second batch's success does not hide the first one's failure", async () => {
  const { copy, writes } = await copyWithHeldWrites([]);
  await copy.write([pageOf(1, Buffer.alloc(1))]);
  await copy.write([pageOf(2, Buffer.alloc(1))]);
  const third = copy.write([pageOf(3, Buffer.alloc(1))]);
  writes[1]?.resolve();
  await idleTurns();
  writes[0]?.reject(new Error("the first failed"));
  await expect(third).rejects.toThrow("the first failed");
  await expect(copy.finish()).rejects.toThrow("the first failed");
  expect([await copy.close(), writes.length]).toEqual([false, 2]);
});

test("a batch with deletions is never written concurrently with another batch", async () => {
  const { copy, writes } = await copyWithHeldWrites([pageOf(2, Buffer.alloc(1))]);
  await copy.write([pageOf(1, Buffer.alloc(1))]);
  for (const tree of [2, 3]) {
    const next = copy.write([pageOf(tree, Buffer.alloc(2))]);
    await idleTurns();
    expect(writes).toHaveLength(tree - 1);
    writes.at(-1)?.resolve();
    await next;
  }
  expect(writes).toHaveLength(3);
});
