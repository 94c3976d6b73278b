/** Commits an overlay: applies its writes to the cache, and updates the slot's counts, ordered index and expiry state. */

import { FLAG_DIRTY } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { rawPageKey } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import { noteExpiry } from "./expiry-notes.ts";
import { ExpiryRefresh } from "./expiry-refresh.ts";
import type { Overlay } from "./overlay.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN } from "./overlay-entry.ts";
import type { PageEdits } from "./page-edits.ts";
import type { TransactionDeps } from "./transaction-deps.ts";

export class OverlayCommit {
  readonly #overlay: Overlay;
  readonly #cache: RecordCache;
  readonly #edits: PageEdits;
  readonly #expiries: ExpiryRefresh;

  constructor(overlay: Overlay, edits: PageEdits, { cache, mayKeepExpiryEntries }: TransactionDeps) {
    this.#expiries = new ExpiryRefresh(cache, mayKeepExpiryEntries);
    this.#overlay = overlay;
    this.#cache = cache;
    this.#edits = edits;
  }

  /** Applies the overlay to the slot. The slot must already have the transaction's generation and database map. */
  writeTo(space: SlotSpace): void {
    const cache = this.#cache;
    const { count } = this.#overlay;
    const isAlone = count === 1;
    const { index, approximation } = space;
    for (let i = 0; i < count; i++) {
      const entry = this.#overlay.at(i);
      space.expiringCount += entry.expiringDelta;
      space.databases?.count(entry.keyspace, entry.countDelta, entry.expiringDelta);
      if (index !== undefined && entry.pageFlag === 0) {
        index.noteChange(entry, entry.ref !== 0 && (cache.flagsOf(entry.ref) & FLAG_DIRTY) !== 0);
      }
      const hadExpiry = entry.storedDueMs !== 0 || (entry.hadExpiry && entry.pageFlag === 0);
      const keepsEntry = hadExpiry && approximation === undefined && this.#expiries.replace(space, entry);
      const oldSizeBytes = space.sizeBytes;
      if (entry.state === OVERLAY_WRITTEN) {
        if (entry.pageFlag === 0) noteExpiry(space, entry.dueMs);
        if (entry.isInPlace) cache.edited(space, entry);
        else if (keepsEntry) this.#expiries.markKept(space, cache.write(space, entry, isAlone));
        else cache.write(space, entry, isAlone);
        const newBytes = entry.keyEnd - entry.keyStart + entry.head.length + entry.bodyEnd - entry.bodyStart;
        space.sizeBytes += newBytes - entry.oldBytes;
      } else if (entry.state === OVERLAY_DELETED && (entry.existed || entry.isBlind || entry.pageFlag !== 0)) {
        cache.remove(space, entry, isAlone);
        if (entry.pageFlag !== 0 && entry.ref === 0 && !entry.existed)
          space.unseenPages.add(rawPageKey(space.generation, entry.keyRange));
        else space.sizeBytes -= entry.oldBytes;
      } else {
        // Undo any in-place edit of a page whose tree the transaction discarded afterwards.
        this.#edits.undo(space, entry);
      }
      if (approximation !== undefined && entry.pageFlag === 0) {
        approximation.recordBytes += space.sizeBytes - oldSizeBytes;
        if (entry.isBlind) approximation.noteBlindWrite(space.sizeBytes - oldSizeBytes);
      }
    }
    if (!isAlone) cache.endCommit();
  }
}
