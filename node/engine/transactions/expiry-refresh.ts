/**
 * Decides what a write does with its record's entry in the expiry index. Usually the next flush replaces the entry.
 * If the write only postpones the expiry, the old entry may be *kept* instead, and the expirer moves it when it is due.
 * A session that is refreshed many times then costs one change of the index for each TTL, and not for each write.
 *
 * Invariants
 * 1. A stored record with an expiry has an index entry at or before that expiry.
 * 2. A dirty record is marked as keeping an entry only while every write since its last flush has kept it.
 * 3. An entry in a running flush is never kept, because that flush may fail.
 */

import { FLAG_DIRTY } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import { expiryKey } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import { fitsStub } from "../stubs/slot-stubs.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN, type OverlayEntry } from "./overlay-entry.ts";

/**
 * A slot's `refreshBalance` gains 1 when an expiry is postponed, and loses `penalty` when one is shortened or removed.
 * Such a write cannot find a kept entry, and leaves it over. Entries are kept only while the balance is not negative.
 */
const BALANCE = { penalty: 3, limit: 256 };

export class ExpiryRefresh {
  readonly #cache: RecordCache;
  readonly #mayKeep: (space: SlotSpace) => boolean;

  /** @param mayKeep whether the slot's feature level and eviction policy allow entries before a record's expiry. */
  constructor(cache: RecordCache, mayKeep: (space: SlotSpace) => boolean) {
    this.#cache = cache;
    this.#mayKeep = mayKeep;
  }

  /**
   * Call this before the cache takes the change of a record that had an expiry.
   * Returns true if its entry is kept. The caller must then call `markKept`. Otherwise the next flush deletes the old entry,
   * which it could not find by itself, because the old expiry has left the cache by then.
   */
  replace(space: SlotSpace, entry: OverlayEntry): boolean {
    const { state, ref, keyBuf: buf, keyStart: start, keyEnd: end } = entry;
    if (state !== OVERLAY_DELETED && state !== OVERLAY_WRITTEN) return false;
    const flags = ref === 0 ? 0 : this.#cache.flagsOf(ref);
    const list = flags & FLAG_DIRTY ? space.listOf(flags) : undefined;
    const hasStoredEntry = list === undefined || list.keepsEntry(this.#cache.positionOf(ref));
    if (!hasStoredEntry && entry.storedDueMs === 0) return false;
    if (hasStoredEntry && this.#isWorthKeeping(space, entry)) return true;
    if (list !== undefined && list === space.dirty) list.setKeepsEntry(this.#cache.positionOf(ref), false);
    const expireAtMs = entry.storedDueMs || entry.oldEndMs;
    space.staleExpiryKeys.add(expiryKey(space.generation, { expireAtMs, hash: entry.hash >>> 0 }, { buf, start, end }));
    return false;
  }

  /** Tells the next flush to write no index entry for the dirty record at `ref`. */
  markKept(space: SlotSpace, ref: Ref): void {
    space.listOf(this.#cache.flagsOf(ref)).setKeepsEntry(this.#cache.positionOf(ref), true);
  }

  #isWorthKeeping(space: SlotSpace, entry: OverlayEntry): boolean {
    const leftMs = entry.oldEndMs - space.nowMs;
    // Moving an entry needs the record's expiry. Without a stub, that would cost a read.
    if (space.stubs === undefined || space.stubs.sweepFrom !== undefined || space.isInDoubt || leftMs <= 0)
      return false;
    // The expirer may already have passed the entry of a hash whose fields expire, and relies on its replacement.
    if (entry.storedDueMs !== 0 && entry.storedDueMs !== entry.oldEndMs) return false;
    const gainMs = entry.state === OVERLAY_WRITTEN ? entry.dueMs - entry.oldEndMs : -1;
    const balance = space.refreshBalance + (gainMs < 0 ? -BALANCE.penalty : 1);
    space.refreshBalance = Math.max(-BALANCE.limit, Math.min(BALANCE.limit, balance));
    // A key that is refreshed only late in its life would need a move for each write.
    if (gainMs < 0 || gainMs >= leftMs || balance < 0) return false;
    const { head, body, bodyStart, bodyEnd } = entry;
    const sizeBytes = head.length + bodyEnd - bodyStart;
    const record = head.length > 0 ? { buf: head, start: 0, sizeBytes } : { buf: body, start: bodyStart, sizeBytes };
    return fitsStub(record) && this.#mayKeep(space);
  }
}
