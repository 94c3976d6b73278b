/**
 * Expiry bookkeeping for commits and flushes: when a slot's next record is due,
 * and which entries of its expiry index are obsolete.
 */

import { expiryKey, expiryKeyTime } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN, type OverlayEntry } from "./overlay-entry.ts";

/** Records the expiry of a dirty record. A `dueMs` of 0 means no expiry. */
export function noteExpiry(space: SlotSpace, dueMs: number): void {
  if (dueMs !== 0 && dueMs < space.dirtyExpiryMs) space.dirtyExpiryMs = dueMs;
}

/**
 * Records that a flush has written expiry entries, of which the earliest is due at `dueMs`.
 * The expirer's cursor is reset only if a new entry may lie before it.
 * A search from the start is slow, because it scans all tombstones since the last compaction.
 */
export function noteIndexedExpiry(space: SlotSpace, dueMs: number): void {
  space.nextExpiryMs = Math.min(space.nextExpiryMs, dueMs);
  if (space.expiryCursor !== undefined && dueMs <= expiryKeyTime(space.expiryCursor)) space.expiryCursor = undefined;
}

/**
 * Makes the next flush delete the expiry index entry of a record that is being overwritten or deleted.
 * Otherwise a key whose TTL is refreshed often would accumulate index entries.
 * The flush could not find the entry by itself, because the old expiry is no longer in the cache by then.
 * If the new value has the same expiry, the flush writes the entry again.
 */
export function dropStoredExpiry(space: SlotSpace, entry: OverlayEntry): void {
  const { state, storedDueMs: expireAtMs, keyBuf: buf, keyStart: start, keyEnd: end } = entry;
  if (state !== OVERLAY_DELETED && state !== OVERLAY_WRITTEN) return;
  space.staleExpiryKeys.add(expiryKey(space.generation, { expireAtMs, hash: entry.hash >>> 0 }, { buf, start, end }));
}
