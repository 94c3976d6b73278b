/**
 * The overlay of a transaction: its entries, looked up by key. A small overlay is searched linearly, and a larger overlay uses a
 * hash table. `clear` keeps the entry objects for the next transaction.
 * Invariant: each record and each page has at most one entry.
 */

import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import { hashPage } from "../cache/cache-entry.ts";
import type { PageNumber, TreeId } from "../transaction.ts";
import { OVERLAY_DELETED, OVERLAY_LOADED, OVERLAY_VOID, OVERLAY_WRITTEN, OverlayEntry } from "./overlay-entry.ts";

/** An overlay with up to this many entries is searched linearly, which is faster than a hash table at that size. */
const LINEAR_ENTRIES = 8;
const FIRST_TABLE_PLACES = 64;
/**
 * The most entry objects that an overlay keeps for its next transaction. A larger pool is dropped.
 * Side transactions (`beside`) have a lower limit than other transactions (`first`), because the engine keeps dozens of them.
 */
const MAX_POOLED_ENTRIES = { first: 4096, beside: 64 };
const EMPTY = Buffer.alloc(0);

export type TouchedVisitor = (buf: Buffer, start: number, end: number, database: number) => void;

export class Overlay {
  count = 0;
  /** Whether any entry was loaded from the database. Such entries are added to the cache when the transaction ends. */
  hasLoaded = false;
  #pool: OverlayEntry[] = [];
  /**
   * An open-addressing hash table, used only above LINEAR_ENTRIES entries.
   * A bucket holds an entry's index in `#pool` plus one, or 0 if it is empty.
   */
  #table = new Int32Array(0);
  #isIndexed = false;
  /**
   * The overlay's pages, grouped by tree.
   * `discardTree` fills this map on demand, and it covers the first `#groupedCount` entries.
   */
  readonly #pagesOf = new Map<TreeId, OverlayEntry[]>();
  #groupedCount = 0;
  readonly #maxPooledCount: number;

  constructor({ isBeside = false } = {}) {
    this.#maxPooledCount = isBeside ? MAX_POOLED_ENTRIES.beside : MAX_POOLED_ENTRIES.first;
  }

  at(index: number): OverlayEntry {
    return this.#pool[index] as OverlayEntry;
  }

  /** Visits the keys of the written and deleted records, except in the internal database. The visitor must not write. */
  forEachTouched(visit: TouchedVisitor): void {
    for (let i = 0; i < this.count; i++) {
      const { state, pageFlag, database, keyBuf, keyStart, keyEnd } = this.at(i);
      const isChanged = state === OVERLAY_WRITTEN || state === OVERLAY_DELETED;
      if (isChanged && pageFlag === 0 && database < DATABASE_COUNT) visit(keyBuf, keyStart, keyEnd, database);
    }
  }

  findRecord(hash: number, buf: Buffer, start: number, end: number): OverlayEntry | undefined {
    if (!this.#isIndexed) {
      for (let i = 0; i < this.count; i++) {
        const entry = this.#pool[i] as OverlayEntry;
        if (entry.hash === hash && isRecord(entry, buf, start, end)) return entry;
      }
      return undefined;
    }
    const mask = this.#table.length - 1;
    for (let at = hash & mask; this.#table[at] !== 0; at = (at + 1) & mask) {
      const entry = this.#pool[(this.#table[at] as number) - 1] as OverlayEntry;
      if (entry.hash === hash && isRecord(entry, buf, start, end)) return entry;
    }
    return undefined;
  }

  findPage(tree: TreeId, page: PageNumber): OverlayEntry | undefined {
    if (!this.#isIndexed) {
      for (let i = 0; i < this.count; i++) {
        const entry = this.#pool[i] as OverlayEntry;
        if (entry.page === page && entry.tree === tree && entry.pageFlag !== 0) return entry;
      }
      return undefined;
    }
    const mask = this.#table.length - 1;
    for (let at = hashPage(tree, page) & mask; this.#table[at] !== 0; at = (at + 1) & mask) {
      const entry = this.#pool[(this.#table[at] as number) - 1] as OverlayEntry;
      if (entry.page === page && entry.tree === tree && entry.pageFlag !== 0) return entry;
    }
    return undefined;
  }

  /** Adds an entry for a record that is not in the overlay yet. */
  addRecord(hash: number, buf: Buffer, start: number, end: number): OverlayEntry {
    const entry = this.#take();
    entry.startRecord(hash, buf, start, end);
    if (this.count > LINEAR_ENTRIES) this.#index();
    return entry;
  }

  addPage(tree: TreeId, page: PageNumber): OverlayEntry {
    const entry = this.#take();
    entry.startPage(tree, page);
    if (this.count > LINEAR_ENTRIES) this.#index();
    return entry;
  }

  /** Fills an entry with a value from the database. An undefined value means that the key does not exist. */
  setLoaded(entry: OverlayEntry, value: Buffer | undefined): void {
    this.hasLoaded = true;
    entry.state = OVERLAY_LOADED;
    entry.setWhole(value ?? EMPTY);
    entry.setPrevious(0, value !== undefined, value === undefined ? 0 : entry.keyEnd - entry.keyStart + value.length);
    if (entry.pageFlag === 0 && value !== undefined) entry.setPreviousExpiry(value, 0, true);
  }

  /**
   * Marks all of a tree's pages in the overlay as OVERLAY_VOID, so that the commit ignores them.
   * The pages are grouped by tree first, so that discarding many trees takes only one pass over the overlay.
   */
  discardTree(tree: TreeId): void {
    for (; this.#groupedCount < this.count; this.#groupedCount++) {
      const entry = this.at(this.#groupedCount);
      if (entry.pageFlag === 0) continue;
      const pages = this.#pagesOf.get(entry.tree);
      if (pages === undefined) this.#pagesOf.set(entry.tree, [entry]);
      else pages.push(entry);
    }
    for (const page of this.#pagesOf.get(tree) ?? []) page.state = OVERLAY_VOID;
  }

  clear(): void {
    for (let i = 0; i < this.count; i++) (this.#pool[i] as OverlayEntry).clear();
    this.count = 0;
    this.hasLoaded = false;
    if (this.#groupedCount > 0) {
      this.#groupedCount = 0;
      this.#pagesOf.clear();
    }
    if (!this.#isIndexed) return;
    this.#isIndexed = false;
    if (this.#pool.length > this.#maxPooledCount) {
      this.#pool = [];
      this.#table = new Int32Array(0);
    }
  }

  #take(): OverlayEntry {
    let entry = this.#pool[this.count];
    if (entry === undefined) {
      entry = new OverlayEntry();
      this.#pool.push(entry);
    }
    this.count++;
    return entry;
  }

  /** Adds the newest entry to the hash table. Rebuilds the table on its first use, and when it must grow. */
  #index(): void {
    let first = this.count - 1;
    if (!this.#isIndexed || 2 * this.count > this.#table.length) {
      let places = Math.max(FIRST_TABLE_PLACES, this.#table.length);
      while (places < 4 * this.count) places *= 2;
      if (places > this.#table.length) this.#table = new Int32Array(places);
      else this.#table.fill(0);
      first = 0;
      this.#isIndexed = true;
    }
    const mask = this.#table.length - 1;
    for (let i = first; i < this.count; i++) {
      let at = this.at(i).hash & mask;
      while (this.#table[at] !== 0) at = (at + 1) & mask;
      this.#table[at] = i + 1;
    }
  }
}

function isRecord(entry: OverlayEntry, buf: Buffer, start: number, end: number): boolean {
  if (entry.pageFlag !== 0 || entry.keyEnd - entry.keyStart !== end - start) return false;
  const { keyBuf } = entry;
  let at = entry.keyStart;
  for (let i = start; i < end; i++) if (keyBuf[at++] !== buf[i]) return false;
  return true;
}
