/**
 * Edits pages within a transaction. A page is edited directly in the cache if its slab item has room, and otherwise in a copy.
 * Editing in place matters, because copying a 4 KiB page out and back would cost more than changing one element.
 *
 * Invariants
 * - Before an in-place edit, the affected bytes are saved. After a MISS or an error, `undo` restores them.
 *   Only the header and one contiguous range are saved, because copying the whole page would cause CPU cache misses.
 * - An in-place edit begins with `DirtyTracker.beforeChange`. Either the commit or `undo` finishes it, but never both.
 * - The cache entry keeps its old length until the commit.
 */

import { copyRange } from "../../base/bytes/bytes.ts";
import {
  ENTRY_HEADER_BYTES,
  FLAG_ABSENT,
  FLAG_DIRTY,
  KEY_LENGTH_MASK,
  WORD_FLAGS,
  WORD_LENGTH,
} from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { PageChange, View } from "../transaction.ts";
import { HEADER_BYTES } from "../trees/page.ts";
import type { OverlayEntry } from "./overlay-entry.ts";
import { PageBuffers } from "./page-buffers.ts";

const EMPTY = Buffer.alloc(0);

export class PageEdits {
  readonly #cache: RecordCache;
  readonly #buffers = new PageBuffers();

  constructor(cache: RecordCache) {
    this.#cache = cache;
  }

  /**
   * Points `entry` at its page's memory in the cache, so that `change` can be made there.
   * Returns false and does nothing if the page is not cached or lacks room.
   */
  editInPlace(space: SlotSpace, entry: OverlayEntry, change: PageChange): boolean {
    const { ref } = entry;
    if (ref === 0) return false;
    const { slab, dirty } = this.#cache;
    const chunk = slab.chunkOf(ref);
    const at = slab.wordOf(ref);
    const flags = chunk.words[at + WORD_FLAGS] as number;
    if ((flags & FLAG_ABSENT) !== 0) return false;
    const itemStart = at << 2;
    const start = itemStart + ENTRY_HEADER_BYTES + (flags & KEY_LENGTH_MASK);
    const length = chunk.words[at + WORD_LENGTH] as number;
    const limit = itemStart + chunk.itemBytes;
    if (start + change.capacity > limit) return false;
    const undo = this.#buffers.take(length);
    copyRange(chunk.buf, start, start + Math.min(HEADER_BYTES, length), undo, 0);
    dirty.beforeChange(space, ref);
    entry.setInPlace(chunk.buf, start, start + length, limit);
    entry.undo = undo;
    entry.undoLength = length;
    entry.undoFrom = 0;
    entry.undoTo = 0;
    entry.wasDirty = (flags & FLAG_DIRTY) !== 0;
    this.keepMore(entry, change);
    entry.growTo(change.capacity);
    return true;
  }

  /** Extends the saved undo range of an in-place edit so that it covers `change`. The range stays contiguous. */
  keepMore(entry: OverlayEntry, change: PageChange): void {
    const { undo, body, bodyStart } = entry;
    if (undo === undefined || !entry.isInPlace) return;
    const from = Math.max(change.from, HEADER_BYTES);
    const to = Math.min(change.to, entry.undoLength);
    if (from >= to) return;
    if (entry.undoFrom === entry.undoTo) {
      copyRange(body, bodyStart + from, bodyStart + to, undo, from);
      entry.undoFrom = from;
      entry.undoTo = to;
      return;
    }
    if (from < entry.undoFrom) {
      copyRange(body, bodyStart + from, bodyStart + entry.undoFrom, undo, from);
      entry.undoFrom = from;
    }
    if (to > entry.undoTo) {
      copyRange(body, bodyStart + entry.undoTo, bodyStart + to, undo, entry.undoTo);
      entry.undoTo = to;
    }
  }

  /** Gives `entry` an editable copy of the page in `view`. The copy is padded with zeros to at least `capacity` bytes. */
  editCopy(entry: OverlayEntry, view: View, capacity: number): void {
    const length = view.end - view.start;
    const size = Math.max(length, capacity);
    const copy = this.#buffers.take(size);
    view.buf.copy(copy, 0, view.start, view.end);
    if (size > length) copy.fill(0, length, size);
    entry.setValue(EMPTY, copy, 0, size);
  }

  /** Restores the cached page to its state before `editInPlace`. Does nothing if the entry was not edited in place. */
  undo(space: SlotSpace, entry: OverlayEntry): void {
    const { undo, ref } = entry;
    if (undo === undefined) return;
    const { slab, dirty } = this.#cache;
    const { buf, words } = slab.chunkOf(ref);
    const at = slab.wordOf(ref);
    const start = (at << 2) + ENTRY_HEADER_BYTES + ((words[at + WORD_FLAGS] as number) & KEY_LENGTH_MASK);
    copyRange(undo, 0, Math.min(HEADER_BYTES, entry.undoLength), buf, start);
    undo.copy(buf, start + entry.undoFrom, entry.undoFrom, entry.undoTo);
    entry.undo = undefined;
    // Mark the page dirty again. `beforeChange` removed it from any frozen set, so a failed flush would otherwise lose it.
    if (entry.wasDirty) dirty.afterChange(space, ref);
  }

  /** Called when the transaction ends. Returns the buffers with page copies and undo data to their pool. */
  end(): void {
    this.#buffers.giveBackAll();
  }
}
