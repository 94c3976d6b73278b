/** Tests, on each store, the three ways to read the long records that `putRecord` has stored: whole, head only, and raw. */

import assert from "node:assert/strict";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { bodyKey, generationRange, pageKey, recordKey, recordRange } from "../../../../node/engine/format/key-codec.ts";
import { encodeHead, wholeRecordBytes } from "../../../../node/engine/long-records/head.ts";
import { readWhole, readWholeSync, TORN } from "../../../../node/engine/long-records/point-reads.ts";
import { putRecord } from "../../../../node/engine/long-records/record-writer.ts";
import { WholeIterator } from "../../../../node/engine/long-records/whole-iterator.ts";
import type { Store, StoreEntry, StoreRange } from "../../../../node/engine/store/store.ts";
import { budget } from "../../../support/random-budget.ts";
import { createDiskStore } from "../../../support/storage/disk-stores.ts";
import { MemoryStore } from "../../../support/storage/memory-store.ts";
import { countLongRecords } from "../../../support/storage/stored-halves.ts";
import { makeSuiteFolder } from "../../../support/temporary-folder.ts";

const NAME = { buf: Buffer.from("a"), start: 0, end: 1 };

test("a long record's head and the key of its body are encoded as documented", () => {
  const record = Buffer.concat([Buffer.of(1), Buffer.alloc(8000, "x")]);
  expect(encodeHead(record).toString("hex")).toBe("81787878787878787800001f41");
  const key = recordKey({ generation: 7, keyspace: 0 }, 0x9d3c01f2, NAME);
  expect(bodyKey(key).toString("hex")).toBe("000000000000000700019d3c01f261");
});

describe.each(["memory", "RocksDB"] as const)("long records in the %s store", (engine) => {
  const folder = makeSuiteFolder();
  const store: Store = engine === "memory" ? new MemoryStore() : createDiskStore(folder);
  let generation = 0;
  beforeAll(() => store.open());
  afterAll(() => store.close());

  async function readAll(range: StoreRange, { count = 100, maxBytes = 1e9, onDamage = () => {} } = {}) {
    const snapshot = store.snapshot();
    const iterator = new WholeIterator(store, range, { snapshot, onDamage });
    await snapshot.close();
    const all: StoreEntry[] = [];
    try {
      for (let isShort = false; ;) {
        const slice = await iterator.next(count, maxBytes);
        if (slice.length === 0) return all;
        const bytesOf = (entries: readonly StoreEntry[]) => entries.reduce((sum, { value }) => sum + value.length, 0);
        assert.ok(!isShort && slice.length <= count && bytesOf(slice.slice(0, -1)) < maxBytes);
        isShort = slice.length < count && bytesOf(slice) < maxBytes;
        all.push(...slice.map(({ key, value }) => ({ key, value })));
      }
    } finally {
      await iterator.close();
    }
  }

  async function storeStrings(sizes: readonly number[]): Promise<Buffer[]> {
    const place = { generation: ++generation, keyspace: 0 };
    const keys = sizes.map((_, i) => recordKey(place, i, NAME));
    const batch = store.newBatch();
    for (const [i, key] of keys.entries()) putRecord(batch, key, Buffer.alloc(sizes[i] as number, 1));
    await store.write(batch, { sync: false });
    return keys;
  }

  test("point reads and iterators reassemble split records that lie among pages and unsplit records", async () => {
    const row = fc.record({
      form: fc.constantFrom("record", "record", "record", "earlier", "page", "absent"),
      keyspace: fc.nat(2),
      kind: fc.constantFrom(0x01, 0x11, 0x43, 0x53),
      sizeBytes: fc.constantFrom(30, 2047, 2048, 16_405),
    });
    const limits = fc.record({ count: fc.integer({ min: 1, max: 40 }), maxBytes: fc.constantFrom(1, 5000, 1e9) });
    const property = fc.property(fc.array(row, { maxLength: 80, size: "max" }), limits, async (drawn, limit) => {
      generation++;
      const batch = store.newBatch();
      const rows = drawn.map(({ form, keyspace, kind, sizeBytes }, i) => {
        const key = form === "page" ? pageKey(generation, 1, i) : recordKey({ generation, keyspace }, i, NAME);
        const value = Buffer.alloc(sizeBytes, i).fill(form === "page" ? 0xff : kind, 0, 1);
        if (form === "record") putRecord(batch, key, value);
        else if (form !== "absent") batch.put(key, value);
        return { key, value: form === "absent" ? undefined : value, form };
      });
      await store.write(batch, { sync: false });
      for (const { key, value, form } of rows) {
        assert.deepEqual(readWholeSync(store, key).value, value);
        if (form !== "record") continue;
        const stored = store.getSync(key) as Buffer;
        assert.ok(stored.length < 2048);
        assert.equal(wholeRecordBytes(stored, 0, stored.length), value?.length);
      }
      for (const longReadShare of [0, 0.5, 1]) {
        const values = await readWhole(
          store,
          rows.map(({ key }) => ({ databaseKey: key, space: { longReadShare } })),
        );
        assert.deepEqual(
          values.map(({ value }) => value),
          rows.map(({ value }) => value),
        );
      }
      const entries = rows
        .flatMap(({ key, value }) => (value ? [{ key, value }] : []))
        .sort((a, b) => a.key.compare(b.key));
      const parts = [0, 1].map((keyspace) => recordRange({ generation, keyspace }, 10));
      for (const range of [generationRange(generation), ...parts]) {
        const inRange = entries.filter(({ key }) => key.compare(range.gte) >= 0 && key.compare(range.lt) < 0);
        assert.deepEqual(await readAll(range, limit), inRange);
      }
      const longRows = drawn.filter(({ form, sizeBytes }) => form === "record" && sizeBytes >= 2048);
      assert.equal(await countLongRecords(store, generation), longRows.length);
    });
    await fc.assert(property, { numRuns: budget(15) });
  });

  test("an iterator with valueBytes returns at least that prefix of each value", async () => {
    await storeStrings([5, 500]);
    const iterator = store.iterate({ ...generationRange(generation), valueBytes: 21 });
    const values = (await iterator.next(9).finally(() => iterator.close())).map(({ value }) => value);
    expect(values).toEqual([Buffer.alloc(5, 1), Buffer.alloc(engine === "RocksDB" ? 21 : 500, 1)]);
  });

  test("an iterator throws StoreCorrupt for a record whose body is missing", async () => {
    for (const position of [0, 2]) {
      const key = (await storeStrings([3000, 3000, 3000]))[position] as Buffer;
      const batch = store.newBatch();
      batch.delete(bodyKey(key));
      await store.write(batch, { sync: false });
      const onDamage = vi.fn();
      await expect(readAll(generationRange(generation), { onDamage })).rejects.toMatchObject({ code: "StoreCorrupt" });
      expect(onDamage).toHaveBeenCalledOnce();
      expect(readWholeSync(store, key)).toBe(TORN);
    }
  });

  test.each([
    ["only long records", (_: number) => 3000, { jobs: 100, keys: 200 }],
    ["one long record in a hundred", (i: number) => (i === 50 ? 3000 : 500), { jobs: 101, keys: 102 }],
    ["as many long records as short ones", (i: number) => (i % 2 ? 3000 : 500), { jobs: 100, keys: 200 }],
  ])(
    "reads fetch head and body together only in a slot where long records are common: %s",
    async (_, sizeOf, expected) => {
      const keys = await storeStrings(Array.from({ length: 100 }, (_, i) => sizeOf(i)));
      const space = { longReadShare: 0 };
      for (const databaseKey of keys) await readWhole(store, [{ databaseKey, space }]);
      const getMany = vi.fn(store.getMany.bind(store));
      for (const databaseKey of keys) await readWhole({ getMany }, [{ databaseKey, space }]);
      expect({ jobs: getMany.mock.calls.length, keys: getMany.mock.calls.flat(2).length }).toEqual(expected);
    },
  );
});
