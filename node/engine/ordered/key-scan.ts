/**
 * Implements `Transaction.scanKeys`. It merges a piece of the stored index,
 * the slot's unflushed keys and the overlay, in rising precedence.
 * A call costs one binary search per sorted run, and then about one comparison per key.
 * Invariant: every key from the span's start up to the returned remaining span is visited exactly once.
 */

import { assert } from "../../base/assert.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import { type KeySpan, spanAfter } from "../format/key-span.ts";
import type { RecordType } from "../format/record-format.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { KeyVisitor } from "../transaction.ts";
import type { Misses } from "../transactions/misses.ts";
import { NO_TYPE } from "./index-format.ts";
import { compareBounds, type IndexPiece } from "./index-piece.ts";
import { addRunCursors, type KeyCursor, sliceCursor } from "./key-cursors.ts";
import { SourceMerge } from "./key-merge.ts";
import type { OverlayKeys } from "./overlay-keys.ts";
import type { SlotIndex } from "./slot-index.ts";

/**
 * One call of `scanOrdered` skips at most `perExpected` deleted keys for each key that the caller expects, and then returns.
 * That limit is clamped to `leastCount` and `mostCount`. It is low for small requests, because a scan may make such a request in
 * many slots at once.
 */
const SKIPPED = { leastCount: 128, mostCount: 2048, perExpected: 8 };
/** Long deleted keys count more towards the SKIPPED limit: one extra key for every this many bytes. */
const SKIPPED_KEY_BYTES = 128;

export interface KeyScanTarget {
  readonly space: SlotSpace;
  readonly keyspace: Keyspace;
  /** The slot's ordered index. Undefined if the selected database is empty, apart from the transaction's own writes. */
  readonly index: SlotIndex | undefined;
  readonly changed: OverlayKeys | undefined;
  readonly misses: Misses;
}

export function scanOrdered(target: KeyScanTarget, span: KeySpan, visit: KeyVisitor): KeySpan | undefined {
  const { space, keyspace, index, changed, misses } = target;
  if (compareBounds(span.gte, span.lt) >= 0) return undefined;
  if (changed?.catchUp() === false) return span;
  const piece = index && hasStoredKeys(space, keyspace) ? misses.indexPiece({ index, keyspace, span }) : undefined;
  assert(piece?.serves(keyspace, span) !== false, "a scan begins within its piece, so it leaves out no key");
  const { covered, rest } = cutAtPieceEnd(span, piece);
  const cursors: KeyCursor[] = piece?.slice ? [sliceCursor(piece.slice, covered)] : [];
  const query = { keyspace, span: covered };
  for (const block of piece?.flushedSince ?? []) addRunCursors(cursors, block, query);
  for (const block of index?.blocks ?? []) addRunCursors(cursors, block, query);
  for (const block of changed?.blocks ?? []) addRunCursors(cursors, block, { ...query, overlay: changed?.overlay });
  const skipCount = Math.min(SKIPPED.mostCount, Math.max(SKIPPED.leastCount, SKIPPED.perExpected * span.expectedCount));
  const last = visitMerged(new SourceMerge(cursors, span.isReverse), visit, skipCount);
  if (last === undefined) return rest;
  const isCovered = compareBounds(covered.gte, last) <= 0 && compareBounds(last, covered.lt) < 0;
  assert(isCovered, "a scan stops within its span, so it visits no key twice");
  return spanAfter(span, last);
}

/** Whether the key space had any keys at the slot's last flush. */
function hasStoredKeys({ flushed, generation }: SlotSpace, keyspace: Keyspace): boolean {
  if (flushed.generation !== generation) return false;
  if (flushed.databases === undefined) return keyspace === 0 && flushed.keyCount > 0;
  return flushed.databases.states.some((state) => state.keyspace === keyspace && state.keyCount > 0);
}

function cutAtPieceEnd(span: KeySpan, piece: IndexPiece | undefined): { covered: KeySpan; rest?: KeySpan } {
  if (piece !== undefined && span.isReverse && compareBounds(piece.gte, span.gte) > 0) {
    return { covered: { ...span, gte: piece.gte }, rest: { ...span, lt: piece.gte } };
  }
  if (piece?.lt !== undefined && !span.isReverse && compareBounds(piece.lt, span.lt) < 0) {
    return { covered: { ...span, lt: piece.lt }, rest: { ...span, gte: piece.lt } };
  }
  return { covered: span };
}

/**
 * Calls `visit` for each existing key, until `visit` returns false or `skipCount` deleted keys were skipped.
 * Returns the last key that was handled, or undefined if the merge ran out of keys.
 */
function visitMerged(merge: SourceMerge, visit: KeyVisitor, skipCount: number): Buffer | undefined {
  let skippedCount = 0;
  for (let first = merge.first; first !== undefined; first = merge.first) {
    const { key, type } = first;
    if (type === NO_TYPE) skippedCount += 1 + Math.floor((key.end - key.start) / SKIPPED_KEY_BYTES);
    const goesOn = type === NO_TYPE ? skippedCount < skipCount : visit(key, type as RecordType, first.endMs);
    if (!goesOn) return key.buf.subarray(key.start, key.end);
    merge.skip();
  }
  return undefined;
}
