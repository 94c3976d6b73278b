/** What a commit notes of its records' expiries: when the next one is due, and which entries of the index are of no more use. */

import { expiryKey } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN, type OverlayEntry } from "./overlay-entry.ts";

/** @param dueMs 0 for never. */
export function noteExpiry(space: SlotSpace, dueMs: number): void {
  if (dueMs !== 0 && dueMs < space.dirtyExpiryMs) space.dirtyExpiryMs = dueMs;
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
