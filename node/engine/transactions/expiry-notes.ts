/** Expiry bookkeeping for commits and flushes: when a slot's next record is due. */

import { expiryKeyTime } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";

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
