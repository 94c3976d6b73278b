/** The contract tests that every Store must pass. `create` must return an empty store that is not open yet. */

import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type {
  RangeRead,
  RangeSlice,
  Store,
  StoreEntry,
  StoreRange,
  StoreSnapshot,
} from "../../node/engine/store/store.ts";
import { budget } from "../support/random-budget.ts";

const bytes = (text: string) => Buffer.from(text, "latin1");

async function readAll(store: Store, range: StoreRange, snapshot?: StoreSnapshot): Promise<readonly StoreEntry[]> {
  const iterator = store.iterate(range, snapshot);
  const all: StoreEntry[] = [];
  for (;;) {
    const slice = await iterator.next(3);
    if (slice.length === 0) break;
    all.push(...slice);
  }
  await iterator.close();
  return all;
}

async function put(store: Store, entries: Record<string, string | undefined>, sync = false): Promise<void> {
  const batch = store.newBatch();
  for (const [key, value] of Object.entries(entries)) {
    if (value === undefined) batch.delete(bytes(key));
    else batch.put(bytes(key), bytes(value));
  }
  await store.write(batch, { sync });
}

const text = (entries: readonly StoreEntry[]) =>
  entries.map(({ key, value }) => `${key.toString("latin1")}=${value.toString("latin1")}`);

function sliceText({ buf, bounds, count, isEnd }: RangeSlice): { entries: string[]; isEnd: boolean } {
  const part = (at: number) => buf.toString("latin1", bounds[at], bounds[at + 1]);
  return { entries: Array.from({ length: count }, (_, i) => `${part(2 * i)}=${part(2 * i + 1)}`), isEnd };
}

function expectedSlice(model: ReadonlyMap<string, string | undefined>, read: RangeRead): ReturnType<typeof sliceText> {
  const [gte, lt] = [read.gte.toString("latin1"), read.lt.toString("latin1")];
  const keys = [...model.keys()].filter((key) => key >= gte && key < lt && model.get(key) !== undefined).sort();
  const entries: string[] = [];
  let sizeBytes = 0;
  for (const key of read.isReverse ? keys.toReversed() : keys) {
    entries.push(`${key}=${model.get(key)}`);
    sizeBytes += key.length + (model.get(key)?.length ?? 0);
    if (entries.length === read.limit || sizeBytes >= read.maxBytes) return { entries, isEnd: false };
  }
  return { entries, isEnd: true };
}

export function describeStore(name: string, create: () => Promise<Store>): void {
  describe(`${name} is a Store`, () => {
    let store: Store;

    beforeEach(async () => {
      store = await create();
      await store.open();
    });

    afterEach(async () => {
      await store.close();
    });

    test("getSync and getMany return what was written", async () => {
      await put(store, { a: "1", b: "" });
      await put(store, { a: "2", c: "3" }, true);
      expect(store.getSync(bytes("a"))).toEqual(bytes("2"));
      expect(store.getSync(bytes("b"))).toEqual(bytes(""));
      expect(store.getSync(bytes("x"))).toBeUndefined();
      expect(await store.getMany([bytes("c"), bytes("x"), bytes("a")])).toEqual([bytes("3"), undefined, bytes("2")]);
      expect(await store.getMany([])).toEqual([]);
    });

    test("a bulk write keeps its order, also against other writes, and outlasts a reopening", async () => {
      let later: Promise<void> | undefined;
      async function* batches() {
        for (const value of ["1", "2", "3"]) {
          const batch = store.newBatch();
          for (const key of ["a", "b", value]) batch.put(bytes(key), bytes(value));
          later ??= put(store, { b: "later" }, true);
          yield batch;
        }
      }
      await put(store, { a: "earlier" });
      await store.writeBulk(batches());
      await later;
      await store.close();
      await store.open();
      const found = await readAll(store, { gte: bytes("0"), lt: bytes("z") });
      expect(text(found)).toEqual(["1=1", "2=2", "3=3", "a=3", "b=later"]);
    });

    test("later reads do not overwrite the buffer of a returned value, whatever its size", async () => {
      const values = [0, 1, 4096, 16_383, 16_384, 16_385, 100_000].map((size, i) => Buffer.alloc(size, i + 1));
      const keys = values.map((_, i) => bytes("k".repeat(i + 1)));
      const batch = store.newBatch();
      for (const [i, key] of keys.entries()) batch.put(key, values[i] as Buffer);
      await store.write(batch, { sync: false });
      const pooled = Promise.all(keys.map((_, from) => store.getMany(keys.slice(from))));
      const areFrom = (from: number, read: readonly (Buffer | undefined)[]) =>
        values.slice(from).every((value, i) => read[i]?.equals(value));
      const direct = keys.map((key) => store.getSync(key));
      expect([areFrom(0, direct), (await pooled).every((read, from) => areFrom(from, read))]).toEqual([true, true]);
    });

    test("a batch copies its keys and values, tracks its size, and applies the last operation on each key", async () => {
      const batch = store.newBatch();
      const key = bytes("k");
      const value = bytes("v");
      batch.put(key, value);
      key.fill(0x78);
      value.fill(0x78);
      batch.delete(bytes("gone"));
      batch.put(bytes("gone"), bytes("back"));
      expect(batch.operationCount).toBe(3);
      expect(batch.sizeBytes).toBe(14);
      await store.write(batch, { sync: true });
      expect(store.getSync(bytes("k"))).toEqual(bytes("v"));
      expect(store.getSync(bytes("gone"))).toEqual(bytes("back"));
      expect(store.getSync(bytes("x"))).toBeUndefined();
    });

    test("a batch with mayBeSplit is fully applied when write resolves", async () => {
      const keys = Array.from({ length: 1500 }, (_, i) => bytes(`${i}`.padEnd(i, "k")));
      const batch = store.newBatch();
      for (const [i, key] of keys.entries()) batch.put(key, Buffer.alloc(i, i));
      await store.write(batch, { sync: true, mayBeSplit: true });
      expect(keys.findIndex((key, i) => !store.getSync(key)?.equals(Buffer.alloc(i, i)))).toBe(-1);
    });

    test("concurrent batches are applied in the order of their write calls, and close waits for them", async () => {
      const keys = Array.from({ length: 1500 }, (_, i) => bytes(`k${i}`));
      const writes = [1, 2, 3, 4].map((number) => {
        const batch = store.newBatch();
        for (const key of keys.slice(number)) batch.put(key, Buffer.alloc(200, number));
        return store.write(batch, { sync: true, mayBeSplit: number !== 3 });
      });
      await writes[2];
      await Promise.all([store.close(), ...writes]);
      await store.open();
      const found = (await store.getMany(keys)).map((value) => value?.[0] ?? 0);
      expect(found).toEqual(keys.map((_, i) => Math.min(i, 4)));
    });

    test("keys of the maximum length can be written, read and used as range bounds", async () => {
      const [a, b, c] = ["a", "b", "c"].map((last) => "k".repeat(65_555) + last) as [string, string, string];
      await put(store, { [a]: "1", [b]: "2", [c]: "3" });
      expect(store.getSync(bytes(b))).toEqual(bytes("2"));
      expect(await store.getMany([bytes(c), bytes(a)])).toEqual([bytes("3"), bytes("1")]);
      expect(text(await readAll(store, { gte: bytes(`${a}\0`), lt: bytes(c) }))).toEqual([`${b}=2`]);
    });

    test("writing an empty batch succeeds", async () => {
      await store.write(store.newBatch(), { sync: true });
    });

    test("a range read returns keys in byte order, excludes its upper bound, and obeys its limit", async () => {
      await put(store, { "\xff": "e", b: "b", a: "a", "a\0": "a0", c: "c" });
      const keysOf = async (range: StoreRange) =>
        (await readAll(store, range)).map(({ key }) => key.toString("latin1"));
      expect(await keysOf({ gte: bytes("a"), lt: bytes("c") })).toEqual(["a", "a\0", "b"]);
      expect(await keysOf({ gte: bytes("a"), lt: bytes("c"), limit: 2 })).toEqual(["a", "a\0"]);
      expect(await keysOf({ gte: bytes("d"), lt: bytes("e") })).toEqual([]);
      expect(await keysOf({ gte: bytes("c"), lt: bytes("\xff\xff") })).toEqual(["c", "\xff"]);
    });

    test("readRanges reads several ranges at once, forwards or backwards, up to a count or size limit", async () => {
      const key = fc.string({ unit: fc.constantFrom("\0", "a", "\xff"), minLength: 1, maxLength: 3 });
      const limits = { limit: fc.integer({ min: 1, max: 9 }), maxBytes: fc.integer({ min: 1, max: 40 }) };
      const read = fc.record({ bounds: fc.tuple(key, key), isReverse: fc.boolean(), ...limits });
      const change = fc.tuple(key, fc.constantFrom(undefined, "", "v", "value"));
      const model = new Map<string, string | undefined>();
      const property = fc.property(fc.array(change), fc.array(read), async (changes, reads) => {
        await put(store, Object.fromEntries(changes));
        for (const [name, value] of changes) model.set(name, value);
        const asked = reads.map(({ bounds, ...rest }) => {
          const [gte, lt] = bounds.toSorted().map(bytes) as [Buffer, Buffer];
          return { ...rest, gte, lt };
        });
        expect((await store.readRanges(asked)).map(sliceText)).toEqual(asked.map((one) => expectedSlice(model, one)));
      });
      await fc.assert(property, { numRuns: budget(30) });
    });

    test("readRanges counts keys towards maxBytes, and accepts a maximum-length key as the bound of a reverse read", async () => {
      const keys = ["a", "b", "c", "d"].map((last) => "k".repeat(65_555) + last);
      await put(store, Object.fromEntries(keys.map((key) => [key, "1"])));
      const read = { gte: bytes("k"), lt: bytes(keys[3] as string), limit: 9, maxBytes: 100_000, isReverse: true };
      const slices = await store.readRanges([read]);
      expect(slices.map(sliceText)).toEqual([{ entries: [`${keys[2]}=1`, `${keys[1]}=1`], isEnd: false }]);
    });

    test("an iterator returns the requested number of entries, however large their values are", async () => {
      const batch = store.newBatch();
      for (let i = 0; i < 40; i++) batch.put(Buffer.from([1, i]), Buffer.alloc(50_000, i));
      await store.write(batch, { sync: false });
      const iterator = store.iterate({ gte: Buffer.from([1]), lt: Buffer.from([2]) });
      expect((await iterator.next(30)).map(({ key }) => key[1])).toEqual(Array.from({ length: 30 }, (_, i) => i));
      expect((await iterator.next(30)).length).toBe(10);
      expect(await iterator.next(30)).toEqual([]);
      await iterator.close();
    });

    test("an iterator with a byte limit stops after the value that reaches the limit", async () => {
      const large = "x".repeat(300_000);
      await put(store, { a: large, b: large, c: large });
      const iterator = store.iterate({ gte: bytes("a"), lt: bytes("z") });
      expect((await iterator.next(10, 400_000)).length).toBe(2);
      expect((await iterator.next(10, 1)).length).toBe(1);
      await iterator.close();
    });

    test("snapshots, pins and iterators do not see later writes", async () => {
      await put(store, { a: "1", b: "1" });
      const snapshot = store.snapshot();
      const pin = store.pin();
      const range = { gte: bytes("a"), lt: bytes("z") };
      const iterator = store.iterate(range);
      await put(store, { a: "2", b: undefined, c: "2" });
      const laterPin = store.pin(snapshot);
      expect(await pin.getMany([bytes("b"), bytes("c")])).toEqual([bytes("1"), undefined]);
      expect(text(await readAll(store, range, snapshot))).toEqual(["a=1", "b=1"]);
      const outliving = store.iterate(range, snapshot);
      expect(text(await iterator.next(10))).toEqual(["a=1", "b=1"]);
      await iterator.close();
      await snapshot.close();
      await store.compact(range);
      expect(text(await outliving.next(10))).toEqual(["a=1", "b=1"]);
      await outliving.close();
      expect(await laterPin.getMany([bytes("a"), bytes("c")])).toEqual([bytes("1"), undefined]);
      await laterPin.close();
      expect(await pin.getMany(["z", "b", "aa", "a"].map(bytes))).toEqual([
        undefined,
        bytes("1"),
        undefined,
        bytes("1"),
      ]);
      await pin.close();
      expect(text(await readAll(store, range))).toEqual(["a=2", "c=2"]);
    });

    test("data survives closing and reopening the store", async () => {
      await put(store, { a: "1" }, true);
      await store.close();
      expect(() => store.getSync(bytes("a"))).toThrow("not open");
      await store.open();
      expect(store.getSync(bytes("a"))).toEqual(bytes("1"));
    });

    test("closing the store invalidates iterators and pins, but lets a read in flight finish", async () => {
      await put(store, { a: "1", b: "1" });
      const iterator = store.iterate({ gte: bytes("a"), lt: bytes("z") });
      const snapshot = store.snapshot();
      const pin = store.pin();
      expect(text(await iterator.next(1))).toEqual(["a=1"]);
      const reading = store.getMany([bytes("a")]);
      await store.close();
      expect(await reading).toEqual([bytes("1")]);
      for (const reopen of [async () => {}, () => store.open()]) {
        await reopen();
        await expect(iterator.next(1)).rejects.toMatchObject({ code: "StoreFailed" });
        await expect(pin.getMany([bytes("a")])).rejects.toMatchObject({ code: "StoreFailed" });
      }
      await iterator.close();
      await snapshot.close();
    });

    test("writing a batch fails with StoreFailed once the store is closed", async () => {
      const early = store.newBatch();
      early.put(bytes("a"), bytes("1"));
      await store.close();
      await expect(store.write(early, { sync: true })).rejects.toMatchObject({ code: "StoreFailed" });
      await store.open();
      await put(store, { b: "1" });
      expect(store.getSync(bytes("a"))).toBeUndefined();
    });

    test("a batch contains no operations of another batch, whether that one is open or discarded", async () => {
      await put(store, { a: "1" });
      const discarded = store.newBatch();
      discarded.put(bytes("x"), bytes("1"));
      discarded.discard();
      const first = store.newBatch();
      const second = store.newBatch();
      first.put(bytes("b"), bytes("1"));
      second.put(bytes("c"), bytes("1"));
      second.delete(bytes("a"));
      await store.write(second, { sync: false });
      expect(text(await readAll(store, { gte: bytes("a"), lt: bytes("z") }))).toEqual(["c=1"]);
      await store.write(first, { sync: false });
      expect(text(await readAll(store, { gte: bytes("a"), lt: bytes("z") }))).toEqual(["b=1", "c=1"]);
    });

    test("close is idempotent", async () => {
      await store.close();
      await store.close();
      await store.open();
    });

    test("random batches give the same contents as a Map", async () => {
      const key = fc.string({ unit: fc.constantFrom("a", "b", "\0", "\xff"), minLength: 1, maxLength: 3 });
      const batches = fc.array(fc.array(fc.tuple(key, fc.option(fc.string({ maxLength: 5 }), { nil: undefined }))));
      await fc.assert(
        fc.property(batches, async (list) => {
          const all = { gte: bytes("\0"), lt: bytes("\xff\xff\xff\xff") };
          const clear = store.newBatch();
          for (const entry of await readAll(store, all)) clear.delete(entry.key);
          await store.write(clear, { sync: false });
          const model = new Map<string, Buffer>();
          for (const operations of list) {
            const batch = store.newBatch();
            for (const [k, v] of operations) {
              if (v === undefined) batch.delete(bytes(k));
              else batch.put(bytes(k), Buffer.from(v));
              if (v === undefined) model.delete(k);
              else model.set(k, Buffer.from(v));
            }
            await store.write(batch, { sync: false });
          }
          const expected = [...model].map(([k, value]) => ({ key: bytes(k), value }));
          expected.sort((left, right) => Buffer.compare(left.key, right.key));
          expect(text(await readAll(store, all))).toEqual(text(expected));
        }),
        { numRuns: budget(30) },
      );
    });
  });
}
