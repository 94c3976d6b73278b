/**
 * The contract tests that every Transaction must pass.
 * `create` must return a harness for an empty slot, whose `run` retries the transaction after a cache miss.
 * The random operations and the model are exported, because the engine's model test mixes them with
 * flushes, evictions and crashes.
 */

import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { hash32 } from "../../node/base/bytes/hash.ts";
import { MAX_USER_KEY_BYTES } from "../../node/engine/format/key-codec.ts";
import type { KeySpan } from "../../node/engine/format/key-span.ts";
import {
  hasRecordExpiry,
  RECORD_HASH,
  RECORD_STRING,
  type RecordHeader,
  recordHeaderBytes,
  recordPayloadStart,
  SCANNED_VALUE_BYTES,
  writeRecordHeader,
} from "../../node/engine/format/record-format.ts";
import { type Transaction, View } from "../../node/engine/transaction.ts";
import { HEADER_BYTES } from "../../node/engine/trees/page.ts";
import { DATABASE_COUNT, INTERNAL_DATABASE } from "../../node/meta/tables/databases.ts";
import { budget } from "../support/random-budget.ts";

export interface TransactionHarness {
  /** Runs `body` to its end in a transaction that is committed, or rolled back if `keeps` is false. */
  run<T>(body: (tx: Transaction) => T, keeps?: boolean): Promise<T>;
  close(): Promise<void>;
}

const HEAD = Buffer.from([RECORD_STRING]);
const FAR_EXPIRY_MS = 5_000_000_000_000;
export const ALL_KEYS: KeySpan = { gte: Buffer.alloc(0), lt: undefined, isReverse: false, expectedCount: 100 };

export function readText(tx: Transaction, key: string): string | undefined {
  const buf = Buffer.from(`[${key}]`);
  const view = new View();
  if (!tx.readRecord(buf, 1, buf.length - 1, view)) return undefined;
  return view.buf.toString("latin1", recordPayloadStart(view.buf, view.start), view.end);
}

export function writeText(tx: Transaction, key: string, value: string): void {
  const buf = Buffer.from(`[${key}]`);
  const body = Buffer.from(`<${value}>`, "latin1");
  tx.writeRecord({ buf, start: 1, end: buf.length - 1 }, HEAD, body, 1, body.length - 1);
}

/**
 * Returns the header of a record with an expiry. Each call allocates a buffer, because a header must not change until the commit.
 */
function expiringHead(): Buffer {
  const head = Buffer.alloc(9);
  writeRecordHeader(head, 0, { type: RECORD_STRING, isTree: false, expireAtMs: FAR_EXPIRY_MS });
  return head;
}

function writeExpiringText(tx: Transaction, key: string, value: string): void {
  const buf = Buffer.from(key);
  const body = Buffer.from(value, "latin1");
  tx.writeRecord({ buf, start: 0, end: buf.length }, expiringHead(), body, 0, body.length);
}

export function deleteText(tx: Transaction, key: string): void {
  const buf = Buffer.from(key);
  tx.deleteRecord(buf, 0, buf.length);
}

/** Returns the key and the first value bytes of every record, in hash order. The scan stops and resumes every `count` records. */
export function scanAll(tx: Transaction, count = Number.POSITIVE_INFINITY): [string, string][] {
  const found: [string, string][] = [];
  for (let from = 0; from >= 0;) {
    let left = count;
    from = tx.scanRecords(from, (key, value) => {
      found.push([
        key.buf.toString("utf8", key.start, key.end),
        value.buf.toString(
          "latin1",
          recordPayloadStart(value.buf, value.start),
          Math.min(value.end, value.start + SCANNED_VALUE_BYTES),
        ),
      ]);
      return --left > 0;
    });
  }
  return found;
}

/**
 * Returns the expected result of `scanAll` for a model.
 * The keys in `expiring` get an empty value, because their header fills all the bytes that a scan is sure to provide.
 */
export function inHashOrder(
  tx: Transaction,
  model: ReadonlyMap<string, string>,
  expiring: ReadonlySet<string> = new Set(),
): [string, string][] {
  const hashOf = (key: string) => hash32(tx.hashKey, Buffer.from(key), 0, Buffer.byteLength(key));
  const seen = [...model].map(([key, value]): [string, string] => [
    key,
    expiring.has(key) ? "" : value.slice(0, SCANNED_VALUE_BYTES - 1),
  ]);
  return seen.sort(([a], [b]) => hashOf(a) - hashOf(b) || (a < b ? -1 : 1));
}

/** Returns a line `key type expiry` for each key in the span, in key order. The scan stops and resumes every `count` keys. */
export function scanInOrder(tx: Transaction, span = ALL_KEYS, count = Number.POSITIVE_INFINITY): string[] {
  const found: string[] = [];
  for (let rest: KeySpan | undefined = span; rest !== undefined;) {
    let left = count;
    rest = tx.scanKeys(rest, (key, type, endMs) => {
      expect(left).toBeGreaterThan(0);
      found.push(`${key.buf.toString("utf8", key.start, key.end)} ${type} ${endMs}`);
      return --left > 0;
    });
  }
  return found;
}

/** Returns the expected result of `scanInOrder` for a model. */
function inKeyOrder({ records, expiring }: DatabaseModel, { gte, lt, isReverse }: KeySpan): string[] {
  const keys = [...records.keys()].map((name) => Buffer.from(name)).sort(Buffer.compare);
  const within = keys.filter((name) => name.compare(gte) >= 0 && (lt === undefined || name.compare(lt) < 0));
  const lines = within.map((name) => `${name} ${RECORD_STRING} ${expiring.has(`${name}`) ? FAR_EXPIRY_MS : 0}`);
  return isReverse ? lines.reverse() : lines;
}

const COMPARED_SPANS = [ALL_KEYS, { ...ALL_KEYS, gte: Buffer.from("ab"), lt: Buffer.from("d"), isReverse: true }];

export type Operation =
  | { readonly kind: "write"; readonly key: string; readonly value: string }
  | { readonly kind: "writeExpiring"; readonly key: string; readonly value: string }
  | { readonly kind: "delete"; readonly key: string }
  | { readonly kind: "rename"; readonly key: string; readonly to: string }
  | { readonly kind: "writePage"; readonly page: number; readonly fill: number; readonly length: number }
  | {
      readonly kind: "editPage";
      readonly page: number;
      readonly fill: number;
      readonly capacity: number;
      readonly from: number;
      readonly size: number;
    }
  | { readonly kind: "deletePage"; readonly page: number }
  | { readonly kind: "discardTree" }
  | { readonly kind: "select"; readonly database: number }
  | { readonly kind: "swap"; readonly one: number; readonly other: number }
  | { readonly kind: "flushDatabase" }
  | { readonly kind: "flushAll" };

const key = fc.string({ unit: fc.constantFrom("a", "b", "c", "d", "é"), minLength: 0, maxLength: 2 });
const value = fc.oneof(
  { weight: 4, arbitrary: fc.string({ maxLength: 20 }).map((text) => text.replaceAll(/[^\x20-\x7e]/g, "?")) },
  {
    weight: 1,
    arbitrary: fc.tuple(fc.constantFrom("x", "y"), fc.nat(3000)).map(([byte, count]) => byte.repeat(count)),
  },
);
const page = fc.integer({ min: 1, max: 4 });
const fill = fc.nat(255);
const DATABASES = [0, 1, DATABASE_COUNT - 1, INTERNAL_DATABASE];
const visible = fc.constantFrom(...DATABASES.slice(0, -1));

export const operation: fc.Arbitrary<Operation> = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constant("write" as const), key, value }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("writeExpiring" as const), key, value }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("delete" as const), key }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("rename" as const), key, to: key }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant("writePage" as const),
      page,
      fill,
      length: fc.integer({ min: 1, max: 5000 }),
    }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("editPage" as const),
      page,
      fill,
      capacity: fc.nat(5000),
      from: fc.nat(5000),
      size: fc.oneof(fc.nat(40), fc.nat(5000)),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("deletePage" as const), page }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("discardTree" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("flushAll" as const) }) },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant("select" as const), database: fc.constantFrom(0, ...DATABASES) }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("swap" as const), one: visible, other: visible }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("flushDatabase" as const) }) },
);

class DatabaseModel {
  readonly records: Map<string, string>;
  /** Keys of the records that have an expiry. */
  readonly expiring: Set<string>;

  constructor(copied?: DatabaseModel) {
    this.records = new Map(copied?.records);
    this.expiring = new Set(copied?.expiring);
  }
}

/** The expected state of a slot after some operations: the records of each database, and the pages of one tree. */
export class SlotModel {
  databases = new Map(DATABASES.map((database) => [database, new DatabaseModel()]));
  database = 0;
  pages = new Map<number, Buffer>();
  tree = 0;

  get records(): Map<string, string> {
    return this.of(this.database).records;
  }

  get expiring(): Set<string> {
    return this.of(this.database).expiring;
  }

  of(database: number): DatabaseModel {
    return this.databases.get(database) as DatabaseModel;
  }

  /**
   * Empties the databases. The model also forgets its tree: no record refers to the tree, so a flush may or may not delete it.
   */
  flush(databases: readonly number[]): void {
    for (const database of databases) this.databases.set(database, new DatabaseModel());
    this.pages.clear();
    this.tree = 0;
  }

  clone(): SlotModel {
    const copy = new SlotModel();
    copy.databases = new Map(DATABASES.map((database) => [database, new DatabaseModel(this.of(database))]));
    copy.database = this.database;
    copy.pages = new Map(this.pages);
    copy.tree = this.tree;
    return copy;
  }
}

/** Applies an operation to both the transaction and the model, and checks that the transaction's reads agree with the model. */
export function applyOperation(tx: Transaction, model: SlotModel, each: Operation): void {
  tx.database = model.database;
  const isInternal = model.database === INTERNAL_DATABASE;
  if (isInternal && (each.kind === "writeExpiring" || each.kind === "flushDatabase")) return;
  switch (each.kind) {
    case "write":
      writeText(tx, each.key, each.value);
      model.records.set(each.key, each.value);
      model.expiring.delete(each.key);
      break;
    case "writeExpiring":
      writeExpiringText(tx, each.key, each.value);
      model.records.set(each.key, each.value);
      model.expiring.add(each.key);
      break;
    case "delete":
      deleteText(tx, each.key);
      model.records.delete(each.key);
      model.expiring.delete(each.key);
      break;
    case "rename":
      applyRename(tx, model, each.key, each.to);
      break;
    case "discardTree":
      if (model.tree !== 0) tx.discardTree(model.tree);
      model.tree = 0;
      model.pages.clear();
      break;
    case "flushAll":
      tx.flushAll();
      model.flush(DATABASES.slice(0, -1));
      break;
    case "flushDatabase":
      tx.flushDatabase();
      model.flush([model.database]);
      break;
    case "select":
      tx.database = each.database;
      model.database = each.database;
      break;
    case "swap": {
      tx.swapDatabases(each.one, each.other);
      const first = model.of(each.one);
      model.databases.set(each.one, model.of(each.other)).set(each.other, first);
      break;
    }
    default:
      applyPageOperation(tx, model, each);
  }
  expect(tx.recordCount()).toBe(model.records.size);
  expect(tx.expiringCount()).toBe(model.expiring.size);
}

function applyRename(tx: Transaction, model: SlotModel, from: string, to: string): void {
  const view = new View();
  const buf = Buffer.from(from);
  const isThere = tx.readRecord(buf, 0, buf.length, view);
  const text = model.records.get(from);
  expect(isThere).toBe(text !== undefined);
  if (text === undefined || from === to) return;
  const target = Buffer.from(to);
  // The new value is a View of the source record, so `writeRecord` must copy it before that memory is reused.
  const expires = hasRecordExpiry(view.buf, view.start);
  const start = recordPayloadStart(view.buf, view.start);
  const head = expires ? expiringHead() : HEAD;
  tx.writeRecord({ buf: target, start: 0, end: target.length }, head, view.buf, start, view.end);
  tx.deleteRecord(buf, 0, buf.length);
  model.records.set(to, text);
  model.records.delete(from);
  if (expires) model.expiring.add(to);
  else model.expiring.delete(to);
  model.expiring.delete(from);
}

type PageOperation = Extract<Operation, { readonly page: number }>;

function applyPageOperation(tx: Transaction, model: SlotModel, each: PageOperation): void {
  const known = model.pages.get(each.page);
  if (each.kind === "writePage") {
    if (model.tree === 0) model.tree = tx.newTreeId();
    tx.writePage(model.tree, each.page, Buffer.alloc(each.length, each.fill));
    model.pages.set(each.page, Buffer.alloc(each.length, each.fill));
  } else if (known === undefined) {
    return;
  } else if (each.kind === "deletePage") {
    tx.deletePage(model.tree, each.page);
    model.pages.delete(each.page);
  } else {
    const change = { capacity: each.capacity, from: each.from, to: each.from + each.size };
    const { buf, start, end } = tx.editPage(model.tree, each.page, change);
    const length = Math.max(known.length, each.capacity);
    expect(end - start).toBe(length);
    const changed = Buffer.alloc(length);
    known.copy(changed);
    // Write the bytes that `editPage` lets a caller change: the declared range, the added bytes, and usually the page header.
    const isHeaderKept = each.fill % 3 === 0;
    for (let i = 0; i < length; i++) {
      const isNamed = i >= change.from && i < change.to;
      if (isNamed || i >= known.length || (i < HEADER_BYTES && !isHeaderKept)) changed[i] = each.fill;
      buf[start + i] = changed[i] as number;
    }
    const again = tx.editPage(model.tree, each.page, { capacity: 1, from: 0, to: 0 });
    expect([again.buf === buf, again.start, again.end]).toEqual([true, start, end]);
    model.pages.set(each.page, changed);
  }
}

/** Checks that the transaction's counts, records, scans and pages all match the model. */
export function compareWithModel(tx: Transaction, model: SlotModel): void {
  for (const [database, { records, expiring }] of model.databases) {
    tx.database = database;
    const names = ["", "a", "b", "ab", "é", "cc", ...records.keys()];
    expect([tx.recordCount(), tx.expiringCount(), names.map((name) => readText(tx, name)), scanAll(tx)]).toEqual([
      records.size,
      expiring.size,
      names.map((name) => records.get(name)),
      inHashOrder(tx, records, expiring),
    ]);
    if (database === INTERNAL_DATABASE || !tx.hasKeyIndex()) continue;
    const ordered = COMPARED_SPANS.map((span) => scanInOrder(tx, span));
    expect(ordered).toEqual(COMPARED_SPANS.map((span) => inKeyOrder(model.of(database), span)));
  }
  const view = new View();
  for (const [number, bytes] of model.pages) {
    tx.readPage(model.tree, number, view);
    expect(view.buf.subarray(view.start, view.end).equals(bytes)).toBe(true);
  }
}

export function describeTransaction(name: string, create: () => Promise<TransactionHarness>): void {
  describe(`${name} is a Transaction`, () => {
    let slot: TransactionHarness;

    beforeEach(async () => {
      slot = await create();
    });

    afterEach(async () => {
      await slot.close();
    });

    test("a transaction reads its own writes, and later transactions see them only if it commits", async () => {
      await slot.run((tx) => {
        expect(readText(tx, "k")).toBeUndefined();
        writeText(tx, "k", "one");
        expect(readText(tx, "k")).toBe("one");
        writeText(tx, "k", "two");
        expect(readText(tx, "k")).toBe("two");
      }, false);
      expect(await slot.run((tx) => readText(tx, "k"))).toBeUndefined();
      await slot.run((tx) => writeText(tx, "k", "three"));
      expect(await slot.run((tx) => readText(tx, "k"))).toBe("three");
      await slot.run((tx) => deleteText(tx, "k"), false);
      expect(await slot.run((tx) => [readText(tx, "k"), tx.recordCount()])).toEqual(["three", 1]);
      await slot.run((tx) => deleteText(tx, "k"));
      expect(await slot.run((tx) => [readText(tx, "k"), tx.recordCount()])).toEqual([undefined, 0]);
    });

    test("a View of a record stays valid while other records are written", async () => {
      await slot.run((tx) => {
        for (let i = 0; i < 20; i++) writeText(tx, `k${i}`, `value ${i}`);
      });
      await slot.run((tx) => {
        const view = new View();
        const buf = Buffer.from("k7");
        tx.readRecord(buf, 0, 2, view);
        for (let i = 0; i < 20; i++) if (i !== 7) writeText(tx, `k${i}`, "other".repeat(i));
        expect(view.buf.toString("latin1", view.start + 1, view.end)).toBe("value 7");
      });
    });

    test("a record can be overwritten with a slice of its own old value", async () => {
      await slot.run((tx) => writeText(tx, "k", "abcdefghijklmnopqrstuvwxyz"));
      const head = Buffer.alloc(9);
      writeRecordHeader(head, 0, { type: RECORD_STRING, isTree: false, expireAtMs: 5 });
      await slot.run((tx) => {
        const view = new View();
        const buf = Buffer.from("k");
        tx.readRecord(buf, 0, 1, view);
        tx.writeRecord({ buf, start: 0, end: 1 }, head, view.buf, view.start + 1, view.end - 1);
      });
      expect(await slot.run((tx) => readText(tx, "k"))).toBe("abcdefghijklmnopqrstuvwxy");
    });

    test("a tree id is used up only by a committed write, so that a replay allocates the same ids", async () => {
      const takeOne = (tx: Transaction) => tx.newTreeId();
      const first = await slot.run(takeOne, false);
      expect(await slot.run(takeOne)).toBe(first);
      const writeOne = (tx: Transaction) => {
        const tree = tx.newTreeId();
        tx.writePage(tree, 1, Buffer.from("page"));
        return tree;
      };
      expect(await slot.run(writeOne)).toBe(first);
      expect(await slot.run(writeOne)).toBeGreaterThan(first);
    });

    test("reading a missing page throws", async () => {
      await expect(slot.run((tx) => tx.readPage(tx.newTreeId(), 1, new View()))).rejects.toThrow();
    });

    test("a scan can stop and resume, and includes the transaction's uncommitted changes", async () => {
      const model = new Map(Array.from({ length: 300 }, (_, i) => [`key ${i}`, `${i}`]));
      await slot.run((tx) => {
        for (const [name, text] of model) writeText(tx, name, text);
      });
      await slot.run((tx) => {
        expect(scanAll(tx, 7)).toEqual(inHashOrder(tx, model));
        deleteText(tx, "key 7");
        writeText(tx, "key new", "new");
        model.delete("key 7");
        model.set("key new", "new");
        expect(scanAll(tx, 50)).toEqual(inHashOrder(tx, model));
      });
    });

    test("random transactions, committed or rolled back, give the same state as a model", async () => {
      const runs = fc.array(fc.record({ operations: fc.array(operation, { maxLength: 12 }), keeps: fc.nat(4) }));
      await fc.assert(
        fc.property(runs, async (list) => {
          let model = new SlotModel();
          await slot.run((tx) => {
            tx.database = INTERNAL_DATABASE;
            for (const [name] of scanAll(tx)) deleteText(tx, name);
            tx.flushAll();
          });
          for (const { operations, keeps } of list) {
            const after = await slot.run((tx) => {
              const next = model.clone();
              for (const each of operations) applyOperation(tx, next, each);
              compareWithModel(tx, next);
              return next;
            }, keeps > 0);
            if (keeps > 0) model = after;
            // Forget a tree that has no pages. If its transaction wrote nothing else, the tree's id may be allocated again.
            if (model.pages.size === 0) model.tree = 0;
            await slot.run((tx) => compareWithModel(tx, model));
          }
        }),
        { numRuns: budget(60) },
      );
    });
  });
}

/**
 * Tests ordered scans. `create` must return an empty slot with an ordered index.
 * When `describeTransaction` runs on such a slot, it also compares the index with its model.
 */
export function describeOrderedKeys(name: string, create: () => Promise<TransactionHarness>): void {
  describe(`the ordered scan of ${name}`, () => {
    let slot: TransactionHarness;

    beforeEach(async () => {
      slot = await create();
    });

    afterEach(async () => {
      await slot.close();
    });

    test("returns the keys within any bounds, in both directions, including uncommitted changes", async () => {
      const text = fc.string({ unit: fc.constantFrom("\0", "a", "b", "é"), maxLength: 5 });
      const bound = text.map((each) => Buffer.from(each));
      const span = fc.record({
        gte: bound,
        lt: fc.option(bound, { nil: undefined }),
        isReverse: fc.boolean(),
        expectedCount: fc.integer({ min: 1, max: 50 }),
      });
      const change = fc.record({ kind: fc.constantFrom("write", "writeExpiring", "delete"), key: text, value: text });
      const changes = fc.array(change, { maxLength: 20 });
      let model = new SlotModel();
      const property = fc.property(fc.tuple(changes, changes, span, fc.nat(9)), async ([kept, open, asked, count]) => {
        model = await slot.run((tx) => {
          const next = model.clone();
          for (const each of kept) applyOperation(tx, next, each);
          return next;
        });
        await slot.run((tx) => {
          const next = model.clone();
          expect(scanInOrder(tx, asked, count + 1)).toEqual(inKeyOrder(next.of(0), asked));
          for (const each of open) applyOperation(tx, next, each);
          expect(scanInOrder(tx, asked, count + 1)).toEqual(inKeyOrder(next.of(0), asked));
        }, false);
      });
      await fc.assert(property, { numRuns: budget(25) });
    });

    test("returns each key's type, and the time at which the key or its last hash field expires", async () => {
      const hash = { type: RECORD_HASH, isTree: false, firstFieldExpiryMs: 10 } as const;
      const write = (name: string, header: RecordHeader) =>
        slot.run((tx) => {
          const head = Buffer.alloc(recordHeaderBytes(header));
          writeRecordHeader(head, 0, header);
          tx.writeRecord({ buf: Buffer.from(name), start: 0, end: 1 }, head, HEAD, 0, 1);
        });
      await write("a", { ...hash, expireAtMs: 0, lastFieldExpiryMs: 20 });
      await write("b", { ...hash, expireAtMs: 15, lastFieldExpiryMs: 20 });
      await write("c", { ...hash, expireAtMs: 0, lastFieldExpiryMs: 0 });
      await write("d", { type: RECORD_STRING, isTree: false, expireAtMs: 0 });
      expect(await slot.run((tx) => scanInOrder(tx))).toEqual(["a 3 20", "b 3 15", "c 3 0", "d 1 0"]);
      await write("a", { ...hash, expireAtMs: 0, lastFieldExpiryMs: 0 });
      await write("c", { ...hash, expireAtMs: 0, lastFieldExpiryMs: 30 });
      await write("d", { type: RECORD_HASH, isTree: false, expireAtMs: 0 });
      expect(await slot.run((tx) => scanInOrder(tx))).toEqual(["a 3 0", "b 3 15", "c 3 30", "d 3 0"]);
    });

    test("handles keys of the maximum length, and bounds that are longer than any key", async () => {
      const stem = "k".repeat(MAX_USER_KEY_BYTES - 1);
      for (const last of ["c", "", "a", "d", "b"]) await slot.run((tx) => writeText(tx, stem + last, "v"));
      const [gte, lt] = ["a", "c"].map((last) => Buffer.from(stem + last.padEnd(200_000, "\0"))) as [Buffer, Buffer];
      const tails = async (span: KeySpan) =>
        (await slot.run((tx) => scanInOrder(tx, span, 1))).map((line) => line.slice(stem.length, -4));
      expect(await tails(ALL_KEYS)).toEqual(["", "a", "b", "c", "d"]);
      expect(await tails({ ...ALL_KEYS, gte, lt })).toEqual(["b", "c"]);
      expect(await tails({ ...ALL_KEYS, gte, lt, isReverse: true })).toEqual(["c", "b"]);
    });
  });
}
