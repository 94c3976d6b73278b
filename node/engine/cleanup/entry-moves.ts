/**
 * Moves an entry of the expiry index that was kept at a refresh (transactions/expiry-refresh.ts) to its record's expiry.
 * One flush deletes the old entry and writes the new one. Until then, the expirer finds the new one in memory.
 */

import { copyUnpooled } from "../../base/bytes/bytes.ts";
import { FLAG_DIRTY } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import { EXPIRY_KEY_OFFSET, expiryKey, expiryKeyHash, expiryKeyTime } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import { noteExpiry } from "../transactions/expiry-notes.ts";

/** A slot with this many unflushed moves is flushed soon. At `MAX_MOVES`, its index is not searched until that flush. */
const FLUSH_MOVES = 1024;
const MAX_MOVES = 8192;

export function hasRoomForMoves(space: SlotSpace): boolean {
  return space.movedExpiryKeys.count < MAX_MOVES;
}

/** Queues an entry at `dueMs` for the record of `indexKey`, unless a flush will write one anyway. The caller deletes `indexKey`. */
export function moveEntry(cache: RecordCache, space: SlotSpace, move: { indexKey: Buffer; dueMs: number }): void {
  const { indexKey: buf, dueMs } = move;
  const hash = expiryKeyHash(buf);
  const ref = cache.index.find(space.generation, hash, buf, EXPIRY_KEY_OFFSET, buf.length);
  const flags = ref === 0 ? 0 : cache.flagsOf(ref);
  if (flags & FLAG_DIRTY && !space.listOf(flags).keepsEntry(cache.positionOf(ref))) return;
  const name = { buf, start: EXPIRY_KEY_OFFSET, end: buf.length };
  space.movedExpiryKeys.add(expiryKey(space.generation, { expireAtMs: dueMs, hash }, name));
  noteExpiry(space, dueMs);
  if (space.movedExpiryKeys.count >= FLUSH_MOVES) cache.dirty.flushSoon(space);
}

/**
 * Adds the unflushed moves that have become due since the last call to `keys`, until that has `limit` keys.
 * Any further ones are found after their flush. Returns the time of the earliest move that is not due.
 */
export function collectDueMoves(space: SlotSpace, keys: Buffer[], limit: number): number {
  let nextMs = Number.POSITIVE_INFINITY;
  for (const moved of [space.movedExpiryKeys, space.frozen?.isAbandoned ? undefined : space.frozen?.movedExpiryKeys]) {
    for (let i = 0; moved !== undefined && i < moved.count; i++) {
      const timeMs = expiryKeyTime(moved.at(i));
      if (timeMs > space.nowMs) nextMs = Math.min(nextMs, timeMs);
      else if (timeMs > space.movesSearchedMs && keys.length < limit) keys.push(copyUnpooled(moved.at(i)));
    }
  }
  space.movesSearchedMs = space.nowMs;
  return nextMs;
}
