/**
 * A fake Transaction on two Maps, for testing trees, data types and commands without an engine.
 * The fake is stricter than the engine, so that a misuse of the interface fails a test:
 * - A read returns a copy, which is overwritten when the transaction ends or writes that item. This exposes a View kept too long.
 * - The commit asserts that the `head` buffer of each written record is unchanged since the write.
 * With `missEverything`, the first read of each record or page throws MISS, and `runToEnd` then loads the item and retries.
 */

import { assert } from "../../../node/base/assert.ts";
import { type HashKey, hash32 } from "../../../node/base/bytes/hash.ts";
import { Prng } from "../../../node/base/prng.ts";
import { type KeySpan, spanAfter } from "../../../node/engine/format/key-span.ts";
import {
  hasRecordExpiry,
  isRecordTree,
  MAX_HEADER_BYTES,
  recordEndMs,
  recordTreeIds,
  recordType,
} from "../../../node/engine/format/record-format.ts";
import {
  type KeyVisitor,
  MISS,
  type PageChange,
  type PageNumber,
  type Transaction,
  type TreeId,
  View,
} from "../../../node/engine/transaction.ts";
import { Loads } from "../../../node/engine/transactions/loads.ts";
import { ALL_DATABASES } from "../../../node/meta/tables/databases.ts";

const POISON = 0xaa;
/** An edited page has this many padding bytes before and after it in its buffer. */
const SPARE_BYTES = 8;
/**
 * The limit on retries after a MISS. A command that reaches it reads something new on every attempt, and so would never finish.
 */
const MAX_ATTEMPTS = 100_000;

/** Changed pages by `tree:page`, or changed records by `recordName`. The value undefined marks a deletion. */
type Changes = Map<string, Buffer | undefined>;

/**
 * Returns a record's name in the maps, which is its key as latin1.
 * Outside database 0, the name begins with the character 256 + database, which cannot occur in a key.
 */
function recordName(database: number, key: string): string {
  return database === 0 ? key : `${String.fromCharCode(256 + database)}${key}`;
}

function databaseOf(name: string): number {
  return name.charCodeAt(0) > 256 ? name.charCodeAt(0) - 256 : 0;
}

function keyOf(name: string): string {
  return databaseOf(name) === 0 ? name : name.slice(1);
}

/** A random number generator that counts its draws since it was last seeded. */
class CountingPrng extends Prng {
  drawCount = 0;

  override reseed(seed: number): void {
    super.reseed(seed);
    this.drawCount = 0;
  }

  override nextUint32(): number {
    this.drawCount++;
    return super.nextUint32();
  }
}

interface GivenHead {
  readonly head: Buffer;
  readonly copy: Buffer;
}

export interface MapTransactionOptions {
  readonly missEverything?: boolean;
  readonly hashKey?: HashKey;
  readonly isIndexed?: boolean;
}

export class MapTransaction implements Transaction {
  nowMs = 1_700_000_000_000;
  seed = 1;
  database = 0;
  replaced = { flushed: 0, swapped: 0 };
  readonly random = new CountingPrng(1);
  readonly loads = new Loads();
  readonly hashKey: HashKey;
  readonly missEverything: boolean;
  /** The result of `hasKeyIndex`. */
  isIndexed: boolean;
  /** The committed records, by `recordName`. `pages` has the committed pages, by `tree:page`. */
  readonly records = new Map<string, Buffer>();
  readonly pages = new Map<string, Buffer>();
  /** The changes of the last commit, keyed by `record:KEY` or `page:TREE:PAGE`. The value undefined marks a deletion. */
  lastChanges: Changes = new Map();
  /** How many reads missed since the last `runToEnd` began. */
  missCount = 0;
  /** The number of distinct pages and records read since `begin`. Tests use it to check how much data an operation touches. */
  readCount = 0;

  #nextTreeId = 1;
  #treeIdAtBegin = 1;
  #records: Changes = new Map();
  #pages: Changes = new Map();
  #discarded = new Set<TreeId>();
  #isFlushed = false;
  /** Maps the bytes of an edited page to the padded buffer that contains them, which `editPage` returns. */
  readonly #edited = new WeakMap<Buffer, Buffer>();
  /** The copies that this transaction's reads have returned, by the name of the record or page. */
  #given = new Map<string, Buffer>();
  #heads = new Map<string, GivenHead>();
  #loaded = new Set<string>();
  #missing = "";

  constructor(options: MapTransactionOptions = {}) {
    this.missEverything = options.missEverything ?? false;
    this.isIndexed = options.isIndexed ?? false;
    this.hashKey = options.hashKey ?? { k0: 0x01234567, k1: 0x89abcdef | 0 };
  }

  /** Starts a transaction. The previous one must have been committed or rolled back. */
  begin(): void {
    assert(!this.hasChanges(), "the transaction before must be committed or rolled back");
    this.random.reseed(this.seed);
    this.#treeIdAtBegin = this.#nextTreeId;
    this.readCount = 0;
    this.database = 0;
  }

  /** Whether the transaction has any uncommitted change. */
  hasChanges(): boolean {
    return this.#records.size + this.#pages.size + this.#discarded.size > 0 || this.isFlushed;
  }

  /** Whether the transaction has flushed or swapped a database. */
  get isFlushed(): boolean {
    return (this.replaced.flushed | this.replaced.swapped) !== 0;
  }

  commit(): void {
    this.lastChanges = new Map();
    if (!this.hasChanges()) this.#nextTreeId = this.#treeIdAtBegin;
    if (this.#isFlushed) this.#dropAll();
    for (const [name, value] of this.#records) {
      const given = this.#heads.get(name);
      if (given) assert(given.head.equals(given.copy), "a record's head must not change before commit");
      this.#store("record", name, value);
    }
    for (const [name, value] of this.#pages) this.#store("page", name, value);
    for (const tree of this.#discarded) {
      for (const name of [...this.pages.keys()]) {
        if (name.startsWith(`${tree}:`)) this.#store("page", name, undefined);
      }
    }
    this.#end();
  }

  rollback(): void {
    this.#nextTreeId = this.#treeIdAtBegin;
    this.#end();
  }

  /**
   * Runs `body` in a transaction and commits it. With `missEverything`, nothing is loaded at first.
   * After each MISS, this rolls back, loads the missing item, and runs `body` again from the start.
   */
  runToEnd<T>(body: (tx: MapTransaction) => T): T {
    this.#loaded.clear();
    this.missCount = 0;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      this.begin();
      try {
        const result = body(this);
        this.commit();
        return result;
      } catch (thrown) {
        this.rollback();
        if (thrown !== MISS) throw thrown;
        this.#loaded.add(this.#missing);
        this.missCount++;
      }
    }
    throw new Error("the body never ends: each attempt misses something else");
  }

  readRecord(buf: Buffer, start: number, end: number, out: View): boolean {
    const key = recordName(this.database, buf.toString("latin1", start, end));
    const name = `record:${key}`;
    const changed = this.#records.has(key);
    if (!changed) this.#touch(name);
    const value = changed || this.#isFlushed ? this.#records.get(key) : this.records.get(key);
    if (value === undefined) return false;
    this.#give(name, value, out);
    if (out.need !== "value" && !isRecordTree(value, 0)) out.end = Math.min(out.end, out.start + MAX_HEADER_BYTES);
    return true;
  }

  writeRecord(
    key: { readonly buf: Buffer; readonly start: number; readonly end: number },
    head: Buffer,
    body: Buffer,
    bodyStart: number,
    bodyEnd: number,
  ): void {
    assert(bodyStart >= 0 && bodyStart <= bodyEnd && bodyEnd <= body.length, "a record's body lies in its buffer");
    const name = recordName(this.database, key.buf.toString("latin1", key.start, key.end));
    const value = Buffer.concat([head, body.subarray(bodyStart, bodyEnd)]);
    assert(value.length > 0, "a record's value has at least its header");
    this.#heads.set(name, { head, copy: Buffer.from(head) });
    this.#takeBack(`record:${name}`);
    this.#records.set(name, value);
  }

  deleteRecord(buf: Buffer, start: number, end: number): void {
    this.#remove(recordName(this.database, buf.toString("latin1", start, end)));
  }

  #remove(name: string): void {
    this.#takeBack(`record:${name}`);
    this.#heads.delete(name);
    if (this.records.has(name) && !this.#isFlushed) this.#records.set(name, undefined);
    else this.#records.delete(name);
  }

  newTreeId(): TreeId {
    return this.#nextTreeId++;
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    const name = `${tree}:${page}`;
    this.#give(`page:${name}`, this.#page(name), out);
  }

  writePage(tree: TreeId, page: PageNumber, bytes: Buffer): void {
    assert(tree > 0 && page > 0, "trees and pages count from 1");
    const name = `${tree}:${page}`;
    this.#takeBack(`page:${name}`);
    this.#pages.set(name, bytes);
  }

  editPage(tree: TreeId, page: PageNumber, change: PageChange): View {
    const bytes = this.#editable(`${tree}:${page}`, change.capacity);
    const edited = new View();
    edited.buf = this.#edited.get(bytes) ?? bytes;
    edited.start = edited.buf === bytes ? 0 : SPARE_BYTES;
    edited.end = edited.start + bytes.length;
    return edited;
  }

  /** Returns the transaction's own writable copy of the page, which has at least `capacity` bytes. */
  #editable(name: string, capacity: number): Buffer {
    const current = this.#page(name);
    const isOwn = this.#pages.get(name) === current;
    if (isOwn && current.length >= capacity) {
      this.#takeBack(`page:${name}`);
      return current;
    }
    const length = Math.max(capacity, current.length);
    // Put the page in the middle of a larger buffer, as the engine's cache does.
    const copy = Buffer.alloc(length + 2 * SPARE_BYTES, POISON);
    const bytes = copy.subarray(SPARE_BYTES, SPARE_BYTES + length);
    bytes.fill(0);
    current.copy(bytes);
    this.#takeBack(`page:${name}`);
    if (isOwn) current.fill(POISON);
    this.#pages.set(name, bytes);
    this.#edited.set(bytes, copy);
    return bytes;
  }

  deletePage(tree: TreeId, page: PageNumber): void {
    const name = `${tree}:${page}`;
    assert(this.#pages.get(name) !== undefined || this.pages.has(name), "a page that is deleted exists");
    this.#takeBack(`page:${name}`);
    if (this.pages.has(name)) this.#pages.set(name, undefined);
    else this.#pages.delete(name);
  }

  discardTree(tree: TreeId): void {
    assert(!this.#discarded.has(tree), "a tree is discarded once");
    for (const name of [...this.#pages.keys()]) if (name.startsWith(`${tree}:`)) this.#pages.delete(name);
    this.#discarded.add(tree);
  }

  scanRecords(fromHash: number, visit: (key: View, value: View) => boolean): number {
    this.#touch(`scan:${fromHash}`);
    let stopped = -1;
    for (const { hash, name } of this.#recordsByHash()) {
      if (hash < fromHash) continue;
      if (stopped >= 0 && hash > stopped) return hash;
      if (!visit(this.#keyView(name), this.#valueView(name))) stopped = hash;
    }
    return -1;
  }

  hasKeyIndex(): boolean {
    return this.isIndexed;
  }

  /** Stops after `span.expectedCount` keys even if the visitor wants more, because the engine may do so too. */
  scanKeys(span: KeySpan, visit: KeyVisitor): KeySpan | undefined {
    assert(this.isIndexed, "keys are scanned in order only where the index is complete");
    const [gte, lt] = [span.gte.toString("latin1"), span.lt?.toString("latin1")];
    this.#touch(`keys:${JSON.stringify([gte, lt, span.isReverse])}`);
    const names = this.#recordNames().filter((name) => keyOf(name) >= gte && (lt === undefined || keyOf(name) < lt));
    names.sort();
    if (span.isReverse) names.reverse();
    for (const [i, name] of names.entries()) {
      const value = (this.#records.get(name) ?? this.records.get(name)) as Buffer;
      const key = this.#keyView(name);
      const rest = spanAfter(span, key.buf);
      const wantsMore = visit(key, recordType(value, 0), recordEndMs(value, 0));
      key.buf.fill(POISON);
      if (!wantsMore || i + 1 >= span.expectedCount) return rest;
    }
    return undefined;
  }

  recordCount(): number {
    return this.#recordNames().length;
  }

  expiringCount(): number {
    const values = this.#recordNames().map((name) => this.#records.get(name) ?? this.records.get(name));
    return values.filter((value) => value !== undefined && hasRecordExpiry(value, 0)).length;
  }

  flushDatabase(): void {
    this.#flush(1 << this.database);
  }

  flushAll(): void {
    this.#flush(ALL_DATABASES);
  }

  swapDatabases(one: number, other: number): void {
    if (one === other) return;
    this.replaced.swapped |= (1 << one) | (1 << other);
    const moved = this.#take((1 << one) | (1 << other));
    for (const [name, value] of moved) {
      this.#records.set(recordName(one + other - databaseOf(name), keyOf(name)), value);
    }
  }

  /** Removes the records of the databases in the bit mask, and returns these records. */
  #take(databases: number): (readonly [string, Buffer])[] {
    const names = this.#allNames().filter((name) => databases & (1 << databaseOf(name)));
    const taken = names.map((name) => [name, (this.#records.get(name) ?? this.records.get(name)) as Buffer] as const);
    for (const name of names) this.#remove(name);
    return taken;
  }

  #flush(databases: number): void {
    this.replaced.flushed |= databases;
    if (databases % 2 === 0 || this.#allNames().some((name) => (databases & (1 << databaseOf(name))) === 0)) {
      for (const [, value] of this.#take(databases)) {
        for (const tree of recordTreeIds(value, 0, value.length)) this.discardTree(tree);
      }
      return;
    }
    this.#isFlushed = true;
    this.#records.clear();
    this.#pages.clear();
    this.#discarded.clear();
  }

  #page(name: string): Buffer {
    const isOwn = this.#pages.has(name);
    if (!isOwn) this.#touch(`page:${name}`);
    assert(!this.#discarded.has(Number.parseInt(name, 10)), "no page of a discarded tree is read");
    const bytes = isOwn || this.#isFlushed ? this.#pages.get(name) : this.pages.get(name);
    assert(bytes !== undefined, `page ${name} that is read exists`);
    return bytes;
  }

  /** Counts a read of committed data. With `missEverything`, throws MISS unless that data has been loaded. */
  #touch(name: string): void {
    if (!this.#given.has(name)) this.readCount++;
    if (!this.missEverything || this.#loaded.has(name)) return;
    this.#missing = name;
    throw MISS;
  }

  #give(name: string, value: Buffer, out: View): void {
    let copy = this.#given.get(name);
    if (copy === undefined) {
      copy = Buffer.from(value);
      this.#given.set(name, copy);
    }
    out.buf = copy;
    out.start = 0;
    out.end = copy.length;
  }

  /** Overwrites the copy that an earlier read returned, because a write to the record or page invalidates its Views. */
  #takeBack(name: string): void {
    this.#given.get(name)?.fill(POISON);
    this.#given.delete(name);
  }

  #store(kind: "record" | "page", name: string, value: Buffer | undefined): void {
    const into = kind === "record" ? this.records : this.pages;
    this.lastChanges.set(`${kind}:${name}`, value);
    if (value === undefined) into.delete(name);
    else into.set(name, value);
  }

  #dropAll(): void {
    for (const name of [...this.records.keys()]) this.#store("record", name, undefined);
    for (const name of [...this.pages.keys()]) this.#store("page", name, undefined);
  }

  #end(): void {
    for (const copy of this.#given.values()) copy.fill(POISON);
    this.#given.clear();
    this.#heads.clear();
    this.#records = new Map();
    this.#pages = new Map();
    this.#discarded = new Set();
    this.#isFlushed = false;
    this.replaced = { flushed: 0, swapped: 0 };
  }

  #recordNames(): string[] {
    return this.#allNames().filter((name) => databaseOf(name) === this.database);
  }

  #allNames(): string[] {
    const committed = this.#isFlushed ? [] : [...this.records.keys()].filter((name) => !this.#records.has(name));
    const changed = [...this.#records].filter(([, value]) => value !== undefined).map(([name]) => name);
    return [...committed, ...changed];
  }

  #recordsByHash(): { readonly hash: number; readonly name: string }[] {
    return this.#recordNames()
      .map((name) => {
        const key = Buffer.from(keyOf(name), "latin1");
        return { hash: hash32(this.hashKey, key, 0, key.length), name };
      })
      .sort((a, b) => a.hash - b.hash || (a.name < b.name ? -1 : 1));
  }

  #keyView(name: string): View {
    const buf = Buffer.from(keyOf(name), "latin1");
    return { buf, start: 0, end: buf.length, accessBeforeEnd: 0, need: "value" as const };
  }

  #valueView(name: string): View {
    const value = this.#records.get(name) ?? this.records.get(name);
    assert(value !== undefined, "a scanned record has a value");
    const view = { buf: value, start: 0, end: 0, accessBeforeEnd: 0, need: "value" as const };
    this.#give(`record:${name}`, value, view);
    return view;
  }
}
