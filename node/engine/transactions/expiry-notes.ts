/** Commits and flushes note the expiries of their records here: when the next one is due, and which entries of the index are of no more use. */

import { expiryKey, expiryKeyTime } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN, type OverlayEntry } from "./overlay-entry.ts";

/** @param dueMs 0 for never. */
export function noteExpiry(space: SlotSpace, dueMs: number): void {
  if (dueMs !== 0 && dueMs < space.dirtyExpiryMs) space.dirtyExpiryMs = dueMs;
}

/**
 * A flush has written index entries from `dueMs` on. The expirer's cursor is reset only if one may lie before it,
 * because a search from the start walks over the tombstones of all entries that were deleted since the last compaction.
 */
export function noteIndexedExpiry(space: SlotSpace, dueMs: number): void {
  space.nextExpiryMs = Math.min(space.nextExpiryMs, dueMs);
  if (space.expiryCursor !== undefined && dueMs <= expiryKeyTime(space.expiryCursor)) space.expiryCursor = undefined;
}

/**
 * The expiry index must not keep an entry for each time that a record ever had: some are renewed all the time. Once dirty
 * the record does not know any more what is stored, so that goes now; the flush puts it again where it is still right.
 */
export function dropStoredExpiry(space: SlotSpace, entry: OverlayEntry): void {
  const { state, storedDueMs: expireAtMs, keyBuf: buf, keyStart: start, keyEnd: end } = entry;
  if (state !== OVERLAY_DELETED && state !== OVERLAY_WRITTEN) return;
  space.staleExpiryKeys.add(expiryKey(space.generation, { expireAtMs, hash: entry.hash >>> 0 }, { buf, start, end }));
}
