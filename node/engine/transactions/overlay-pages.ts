/** The pages of an OverlayTransaction: read through the overlay, the cache and the database, and changed in the overlay. */

import { assert } from "../../base/assert.ts";
import { FLAG_PAGE, PageKey } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import { pageKey } from "../format/key-codec.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { SlotSpace } from "../slot-space.ts";
import { MISS, type PageChange, type PageNumber, type TreeId, View } from "../transaction.ts";
import type { DatabaseOverlay } from "./database-overlay.ts";
import { lostPage, type Misses } from "./misses.ts";
import type { Overlay } from "./overlay.ts";
import { OVERLAY_DELETED, OVERLAY_VOID, OVERLAY_WRITTEN, type OverlayEntry } from "./overlay-entry.ts";
import type { PageEdits } from "./page-edits.ts";
import { findPagesToReadWith } from "./small-value.ts";
import type { TransactionDeps } from "./transaction-deps.ts";

interface PageOwner {
  activeSpace(): SlotSpace;
  viewLastRecord(out: View): boolean;
}

/** The parts of the transaction that its record access and its page access share. */
interface SharedParts {
  readonly overlay: Overlay;
  readonly databases: DatabaseOverlay;
  readonly edits: PageEdits;
  readonly misses: Misses;
}

export class OverlayPages {
  readonly #owner: PageOwner;
  readonly #overlay: Overlay;
  readonly #databases: DatabaseOverlay;
  readonly #edits: PageEdits;
  readonly #misses: Misses;
  readonly #cache: RecordCache;
  readonly #reads: ReadPath;
  readonly #isLasting: boolean;
  readonly #pageKey = new PageKey();
  readonly #view = new View();
  readonly #edited = new View();

  constructor(owner: PageOwner, parts: SharedParts, deps: TransactionDeps) {
    this.#owner = owner;
    this.#overlay = parts.overlay;
    this.#databases = parts.databases;
    this.#edits = parts.edits;
    this.#misses = parts.misses;
    this.#cache = deps.cache;
    this.#reads = deps.reads;
    this.#isLasting = deps.isLasting ?? false;
  }

  /** Points `out` at a page from the overlay, the cache or the database. Returns true only for a cache hit. */
  read(tree: TreeId, page: PageNumber, out: View): boolean {
    if (this.#overlay.count !== 0) {
      const entry = this.#overlay.findPage(tree, page);
      if (entry !== undefined) {
        if (!entry.viewPresent(out)) throw lostPage(this.#owner.activeSpace(), tree, page);
        return false;
      }
    }
    const ref = this.findCached(tree, page, out.accessBeforeEnd);
    out.accessBeforeEnd = 0;
    if (ref !== 0 && this.#cache.view(ref, out)) return true;
    if (ref !== 0 || this.#databases.isEmptied || this.#owner.activeSpace().isComplete)
      throw lostPage(this.#owner.activeSpace(), tree, page);
    if (this.#isLasting) this.#cache.view(this.#cachePage(tree, page), out);
    else this.#loadPage(tree, page).viewPresent(out);
    return false;
  }

  missAlso(tree: TreeId, page: PageNumber): boolean {
    if (this.#overlay.findPage(tree, page) !== undefined || this.findCached(tree, page, 0) !== 0) return false;
    const space = this.#owner.activeSpace();
    if (space.origin !== undefined && this.#cachedPage(space.origin, tree, page) !== undefined) return false;
    if (this.#pinnedPage(space.origin ?? space, tree, page) !== undefined) return false;
    this.#misses.addPage(space, tree, page);
    return true;
  }

  write(tree: TreeId, page: PageNumber, bytes: Buffer): OverlayEntry {
    assert(tree > 0 && page > 0, "trees and pages count from 1");
    const entry = this.#pageToChange(tree, page);
    entry.state = OVERLAY_WRITTEN;
    entry.setWhole(bytes);
    return entry;
  }

  edit(tree: TreeId, page: PageNumber, change: PageChange): View {
    let entry = this.#overlay.findPage(tree, page);
    if (entry?.state === OVERLAY_WRITTEN && entry.growTo(change.capacity)) this.#edits.keepMore(entry, change);
    else entry = this.#startEdit(tree, page, change);
    const edited = this.#edited;
    entry.view(edited);
    return edited;
  }

  delete(tree: TreeId, page: PageNumber): void {
    const entry = this.#pageToChange(tree, page);
    entry.state = entry.existed || entry.ref !== 0 || !this.#isNew(tree) ? OVERLAY_DELETED : OVERLAY_VOID;
  }

  findCached(tree: TreeId, page: PageNumber, accessBeforeEnd: number): Ref {
    if (this.#databases.isEmptied) return 0;
    const space = this.#owner.activeSpace();
    space.completeTree(tree);
    this.#pageKey.set(tree, page);
    return this.#cache.index.findPage(space.generation, this.#pageKey, accessBeforeEnd);
  }

  #loadPage(tree: TreeId, page: PageNumber): OverlayEntry {
    const value = this.#readStoredPage(tree, page);
    const entry = this.#overlay.addPage(tree, page);
    this.#overlay.setLoaded(entry, value);
    return entry;
  }

  #cachePage(tree: TreeId, page: PageNumber): Ref {
    const { generation } = this.#owner.activeSpace();
    const value = this.#readStoredPage(tree, page);
    this.#pageKey.set(tree, page);
    const { hash, bytes } = this.#pageKey;
    this.#cache.insertRead({ generation, pageFlag: FLAG_PAGE, hash, key: bytes, value });
    return this.findCached(tree, page, 0);
  }

  #readStoredPage(tree: TreeId, page: PageNumber): Buffer {
    const { origin } = this.#owner.activeSpace();
    const space = origin ?? this.#owner.activeSpace();
    const cached = (origin && this.#cachedPage(origin, tree, page)) ?? this.#pinnedPage(space, tree, page);
    if (cached !== undefined) return cached;
    const databaseKey = pageKey(space.generation, tree, page);
    if (this.#misses.mustMiss(databaseKey)) {
      this.#misses.notePage(space, tree, page);
      if (origin === undefined && !this.#isLasting) this.#missRestOfValue(tree, page);
      throw MISS;
    }
    const { value } = this.#reads.readSync({ space, databaseKey }, this.#misses.loads.kind);
    if (value === undefined) throw lostPage(space, tree, page);
    return value;
  }

  #missRestOfValue(tree: TreeId, page: PageNumber): void {
    if (!this.#owner.viewLastRecord(this.#view)) return;
    for (const other of findPagesToReadWith({ tree, page }, this.#view)) this.missAlso(other.tree, other.page);
  }

  /** Returns the copy that an uncached page has left in its pin, if any. */
  #pinnedPage(space: SlotSpace, tree: TreeId, page: PageNumber): Buffer | undefined {
    const { pins } = this.#cache;
    if (pins.count === 0) return undefined;
    this.#pageKey.set(tree, page);
    const { hash, bytes } = this.#pageKey;
    return pins.findCopy({ space, pageFlag: FLAG_PAGE, hash, key: bytes }, true)?.value;
  }

  #cachedPage(space: SlotSpace, tree: TreeId, page: PageNumber): Buffer | undefined {
    const view = this.#view;
    space.completeTree(tree);
    this.#pageKey.set(tree, page);
    const ref = this.#cache.index.findPage(space.generation, this.#pageKey, 0);
    return ref !== 0 && this.#cache.view(ref, view) ? view.buf.subarray(view.start, view.end) : undefined;
  }

  /** Returns the overlay's entry for a page that is about to be written or deleted. It does not read the page from the database. */
  #pageToChange(tree: TreeId, page: PageNumber): OverlayEntry {
    this.#cache.readers.beforeChange(this.#owner.activeSpace().generation, tree, page);
    const known = this.#overlay.findPage(tree, page);
    if (known !== undefined) return known;
    const entry = this.#overlay.addPage(tree, page);
    this.#cache.describe(this.findCached(tree, page, 0), entry);
    return entry;
  }

  /** Prepares a page for its first edit, or for an edit that needs more room than its memory has. */
  #startEdit(tree: TreeId, page: PageNumber, change: PageChange): OverlayEntry {
    this.#cache.readers.beforeChange(this.#owner.activeSpace().generation, tree, page);
    const view = this.#view;
    let entry = this.#overlay.findPage(tree, page);
    const ref = entry === undefined ? this.findCached(tree, page, 0) : 0;
    if (ref !== 0 && this.#cache.view(ref, view)) {
      entry = this.#overlay.addPage(tree, page);
      this.#cache.describe(ref, entry);
      const isInPlace = !this.#isLasting && this.#edits.editInPlace(this.#owner.activeSpace(), entry, change);
      if (!isInPlace) this.#edits.editCopy(entry, view, change.capacity);
    } else {
      this.read(tree, page, view);
      entry = this.#pageToChange(tree, page);
      this.#edits.editCopy(entry, view, change.capacity);
    }
    entry.state = OVERLAY_WRITTEN;
    return entry;
  }

  #isNew(tree: TreeId): boolean {
    return this.#databases.isEmptied || tree >= this.#owner.activeSpace().flushed.nextTreeId;
  }
}
