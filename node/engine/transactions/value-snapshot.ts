/**
 * ValueSnapshot: one key's record and pages as they were at one moment, for a read that takes many event-loop iterations.
 * Writes continue meanwhile, and never wait for the snapshot.
 *
 * Invariants
 * 1. Every page that has changed since that moment is listed in `#kept`.
 *    Unlisted pages can be read from the cache or the database, until the collector deletes the value.
 * 2. A page is preserved as a copy only if it was dirty when the snapshot opened.
 *    Other pages are preserved by a StorePin, which is taken before the database overwrites or deletes them.
 * 3. The snapshot reads the disk off the main thread, except for the seeks of a StorePin.
 *    It keeps its own references to the pages that it loads for a step. So even a small cache cannot make the step miss forever.
 */

import { OperatingError } from "../../base/errors.ts";
import { FLAG_DIRTY, FLAG_PAGE, PageKey } from "../cache/cache-entry.ts";
import type { PageReader } from "../cache/page-readers.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import { type Generation, pageKey } from "../format/key-codec.ts";
import { recordTreeIds } from "../format/record-format.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { SlotSpace } from "../slot-space.ts";
import { isStoreDamage, type Store, type StorePin } from "../store/store.ts";
import { MISS, type PageNumber, type TreeId, View } from "../transaction.ts";
import { lostPage } from "./misses.ts";
import { ReadOnlyTransaction } from "./read-only-transaction.ts";

/** The most pages that one load reads. They total half a MiB, which is copied into the cache without yielding. */
const MAX_LOADED_PAGES = 128;

export interface ValueSnapshotDeps {
  readonly cache: RecordCache;
  readonly store: Store;
  readonly reads: Pick<ReadPath, "fetchPages">;
  /** The page loads in flight for all of the node's snapshots, by generation, tree and page. */
  readonly loads: Map<string, Promise<void>>;
  readonly fatal: (error: unknown) => void;
}

/** A private copy of a record's value, and the time at which it was read. */
export interface RecordCopy {
  /** The record's bytes, or undefined if the key does not exist. */
  readonly value: Buffer | undefined;
  readonly nowMs: number;
}

/**
 * Identifies a page within a value: its number times two, plus the index of its tree.
 * A value such as a sorted set or a stream has two trees.
 */
type PageName = number;

export class ValueSnapshot extends ReadOnlyTransaction implements PageReader {
  readonly generation: Generation;
  readonly trees: readonly TreeId[];
  /**
   * Set if the snapshot's pages can no longer be read, for example after the database was reopened.
   * The command must then start over.
   */
  isLost = false;
  /** Grows with the pages that were loaded, so that a short range does not read far beyond its end. */
  walkPages = 0;
  /** The error if a load has hit damaged data. A retry would not help, so the next miss throws this error. */
  #damage: unknown;
  readonly #deps: ValueSnapshotDeps;
  readonly #space: SlotSpace;
  readonly #value: Buffer | undefined;
  /**
   * Point-in-time views of the database, from which the old versions of changed pages are read.
   * The first is taken when the value first changes, and another after each later flush of the value's pages.
   * An element is undefined if the database was closed at that time.
   */
  readonly #stored: (StorePin | undefined)[] = [];
  #settleCount = 0;
  #isCollected = false;
  /** The preserved pages. Each is a copy of its bytes, or the index of the pin in `#stored` that has it. */
  readonly #kept = new Map<PageName, Buffer | number>();
  readonly #loaded = new Map<PageName, Buffer>();
  /**
   * `#asked` has the pages that the command has requested since `beginStep`.
   * `#missed` has the pages among them that must be loaded.
   */
  readonly #asked = new Set<PageName>();
  #missed: PageName[] = [];
  #isClosed = false;
  readonly #key = new PageKey();
  readonly #view = new View();

  constructor(space: SlotSpace, record: RecordCopy, deps: ValueSnapshotDeps) {
    super(record.nowMs, space.hashKey);
    this.#deps = deps;
    this.#space = space;
    this.#value = record.value;
    this.generation = space.generation;
    this.trees = record.value ? recordTreeIds(record.value, 0, record.value.length) : [];
    for (const tree of this.trees) space.completeTree(tree);
    deps.cache.readers.add(this);
  }

  beginStep(): void {
    this.#asked.clear();
    this.#missed = [];
  }

  /** Reads the snapshot's only record, regardless of the given key. */
  readRecord(_buf: Buffer, _start: number, _end: number, out: View): boolean {
    return this.show(this.#value, out);
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    if (!this.#find(this.#nameOf(tree, page), out)) throw this.#damage ?? MISS;
  }

  missAlso(tree: TreeId, page: PageNumber): boolean {
    return !this.#find(this.#nameOf(tree, page), this.#view);
  }

  /** Loads the pages that the step has missed, or waits for another snapshot that is already loading them. Never rejects. */
  load(): Promise<void> {
    const { loads } = this.#deps;
    const ids = this.#missed.map((name) => `${this.generation}/${this.#treeOf(name)}/${pageOf(name)}`);
    const shared = loads.get(ids[0] ?? "");
    if (shared !== undefined) return shared;
    for (const name of this.#loaded.keys()) if (!this.#asked.has(name)) this.#loaded.delete(name);
    this.walkPages = Math.min(MAX_LOADED_PAGES, this.walkPages + ids.length);
    const loading = this.#read(this.#missed)
      .catch((error) => {
        if (isStoreDamage(error)) {
          this.#damage = error;
          this.#deps.fatal(error);
        } else this.isLost = true;
      })
      .finally(() => {
        for (const id of ids) loads.delete(id);
      });
    for (const id of ids) loads.set(id, loading);
    return loading;
  }

  close(): void {
    this.#isClosed = true;
    this.#deps.cache.readers.delete(this);
    this.#kept.clear();
    this.#loaded.clear();
    // Ignore errors, because a closed database has already released its pins.
    for (const stored of this.#stored.splice(0)) stored?.close().catch(() => undefined);
  }

  keepPage(tree: TreeId, page: PageNumber): void {
    const name = this.#nameOf(tree, page);
    if (this.#kept.has(name)) return;
    const { cache } = this.#deps;
    const view = this.#view;
    const ref = this.#findCached(name);
    const isDirty = ref !== 0 && (cache.flagsOf(ref) & FLAG_DIRTY) !== 0 && cache.view(ref, view);
    this.#kept.set(name, isDirty ? Buffer.from(view.buf.subarray(view.start, view.end)) : 0);
    if (!isDirty && this.#stored.length === 0) this.#pinStore();
  }

  keepAll(): void {
    this.#isCollected = true;
    if (this.#stored.length === 0) this.#pinStore();
  }

  noteFlushed(tree: TreeId, page: PageNumber): void {
    const name = this.#nameOf(tree, page);
    if (this.#kept.has(name) || this.#stored.length === 0) return;
    if (this.#settleCount !== this.#space.settleCount) this.#pinStore();
    this.#kept.set(name, this.#stored.length - 1);
  }

  #pinStore(): void {
    this.#settleCount = this.#space.settleCount;
    try {
      this.#stored.push(this.#deps.store.pin());
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      // No pin can be taken while the database is closed after a full disk. Carry on, because cached pages can still be read.
      this.#stored.push(undefined);
    }
  }

  /** If the page is in memory, points `out` at it and returns true. Otherwise queues the page for `load`, and returns false. */
  #find(name: PageName, out: View): boolean {
    const isNew = !this.#asked.has(name);
    this.#asked.add(name);
    const kept = this.#kept.get(name);
    if (this.show(typeof kept === "object" ? kept : this.#loaded.get(name), out)) return true;
    const ref = kept === undefined ? this.#findCached(name) : 0;
    if (ref !== 0 && this.#deps.cache.view(ref, out)) return true;
    if (isNew && this.#missed.length < MAX_LOADED_PAGES) this.#missed.push(name);
    return false;
  }

  #findCached(name: PageName): Ref {
    this.#key.set(this.#treeOf(name), pageOf(name));
    return this.#deps.cache.index.findPage(this.generation, this.#key, 0);
  }

  async #read(missed: readonly PageName[]): Promise<void> {
    const { reads, cache } = this.#deps;
    for (const [position, names] of Map.groupBy(missed, (name) => this.#pinOf(name))) {
      const stored = position === undefined ? undefined : this.#stored[position];
      if (position !== undefined && stored === undefined)
        throw new OperatingError("StoreFailed", "the database was closed when the value changed");
      const keys = names.map((name) => pageKey(this.generation, this.#treeOf(name), pageOf(name)));
      const values = await (stored?.getMany(keys) ?? reads.fetchPages(this.#space, keys, this.loads.kind));
      // A closed snapshot is not notified of changes, so these pages may be stale and must not be cached.
      if (this.#isClosed) return;
      // Ignore a page that a write has changed during the read, because the result may be too new.
      // The next attempt loads it from a pin.
      for (const [i, name] of names.entries()) if (this.#pinOf(name) === position) this.#takeIn(name, values[i]);
      cache.trim();
    }
  }

  /** Returns the index of the pin in `#stored` from which a page must be read, or undefined for the live database. */
  #pinOf(name: PageName): number | undefined {
    return (this.#kept.get(name) as number | undefined) ?? (this.#isCollected ? 0 : undefined);
  }

  #takeIn(name: PageName, value: Buffer | undefined): void {
    const tree = this.#treeOf(name);
    if (value === undefined) throw lostPage(this.#space, tree, pageOf(name));
    this.#loaded.set(name, value);
    if (this.#kept.has(name)) return;
    this.#key.set(tree, pageOf(name));
    const { hash, bytes: key } = this.#key;
    this.#deps.cache.insertRead({ generation: this.generation, pageFlag: FLAG_PAGE, hash, key, value });
  }

  #nameOf(tree: TreeId, page: PageNumber): PageName {
    return 2 * page + this.trees.indexOf(tree);
  }

  #treeOf(name: PageName): TreeId {
    return this.trees[name % 2] as TreeId;
  }
}

function pageOf(name: PageName): PageNumber {
  return Math.floor(name / 2);
}
