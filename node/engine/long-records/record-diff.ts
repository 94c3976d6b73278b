/**
 * Compares the old and the new value of a long record, to find the byte ranges that a write has left unchanged.
 * It works on raw bytes, for any data type. It takes the common prefix and suffix of the two payloads, and then makes at most
 * MAX_SEARCHES searches in between. So it is fast, but may miss unchanged ranges.
 * Invariant: every range that it reports has been compared byte for byte.
 */

import type { BufferRange } from "../../base/bytes/bytes.ts";
import { type BodyMap, changedBytesLimit } from "./body-map.ts";

/** The leading payload bytes that the comparison skips. They hold a collection's element count, which most writes change. */
const COUNT_BYTES = 2;
/** Up to this length a loop compares faster than a native call. */
const LOOP_BYTES = 64;
/** A changed region below this size is not searched for unchanged ranges, because it is probably one new element. */
const SEARCHED_GAP_BYTES = 192;
const NEEDLE_BYTES = 32;
const MAX_SEARCHES = 24;

/** The location of a record's payload, and the length of the record's header. */
export interface Payload extends BufferRange {
  readonly headerBytes: number;
}

/** Fills `edit` with the ranges of the new record that equal ranges of the old one. */
export function diffRecords(before: Payload, after: Payload, edit: BodyMap): void {
  const old = before.buf.subarray(before.start + COUNT_BYTES, before.end);
  const next = after.buf.subarray(after.start + COUNT_BYTES, after.end);
  const add = (start: number, source: number, length: number): void =>
    edit.add(after.headerBytes + COUNT_BYTES + start, before.headerBytes + COUNT_BYTES + source, length);
  edit.clear(before.headerBytes + before.end - before.start);
  let at = commonPrefix(old, next, Math.min(old.length, next.length));
  let source = at;
  const suffixBytes = commonSuffix(old, next, Math.min(old.length, next.length) - at);
  const end = next.length - suffixBytes;
  add(0, 0, at);
  // Find unchanged ranges between the prefix and the suffix: take a short sample (a needle) of the new record, and search for it
  // in the old record. If it is not found, the sample was new data, so double `skip` to get past that data.
  for (let skip = 0, left = MAX_SEARCHES; left > 0 && end - at > SEARCHED_GAP_BYTES; left--) {
    const needle = at + skip;
    if (needle + NEEDLE_BYTES > end || skip > 2 * changedBytesLimit(next.length)) break;
    const found = old.indexOf(next.subarray(needle, needle + NEEDLE_BYTES), source);
    skip = Math.max(LOOP_BYTES, 2 * skip);
    if (found < 0) continue;
    const ahead = commonPrefix(old.subarray(found), next.subarray(needle), Math.min(old.length - found, end - needle));
    const behind = commonSuffix(old.subarray(0, found), next.subarray(0, needle), Math.min(found, needle - at));
    // Ignore a short match. It probably comes from a different element with similar bytes, and not from an unchanged range.
    if (behind + ahead < SEARCHED_GAP_BYTES) continue;
    add(needle - behind, found - behind, behind + ahead);
    [at, source, skip] = [needle + ahead, found + ahead, 0];
  }
  add(end, old.length - suffixBytes, suffixBytes);
}

/** Returns the length of the common prefix of `a` and `b`, up to `limit`. */
function commonPrefix(a: Buffer, b: Buffer, limit: number): number {
  let length = 0;
  for (let most = a[0] === b[0] ? limit : 0; most - length > LOOP_BYTES;) {
    const middle = (length + most) >>> 1;
    if (a.compare(b, length, middle, length, middle) === 0) length = middle;
    else most = middle;
  }
  while (length < limit && a[length] === b[length]) length++;
  return length;
}

/** Returns the length of the common suffix of `a` and `b`, up to `limit`. */
function commonSuffix(a: Buffer, b: Buffer, limit: number): number {
  const [aEnd, bEnd] = [a.length, b.length];
  let length = 0;
  for (let most = a[aEnd - 1] === b[bEnd - 1] ? limit : 0; most - length > LOOP_BYTES;) {
    const middle = (length + most) >>> 1;
    if (a.compare(b, bEnd - middle, bEnd - length, aEnd - middle, aEnd - length) === 0) length = middle;
    else most = middle;
  }
  while (length < limit && a[aEnd - 1 - length] === b[bEnd - 1 - length]) length++;
  return length;
}
