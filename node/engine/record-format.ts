/**
 * The header of a record's value: type, expiry, tree flag. The payload behind it belongs to the datatypes.
 * Source: docs/formats/keys.md, "Record value".
 *
 * Grammar: byte 0 = type (low nibble) | 0x10 has expiry | 0x20 tree form; then expire-at u64 (ms since 1970) only
 * with 0x10; then the payload. Example: `SET k hi` → 01 68 69; expiring at 1,700,000,000,000 →
 * 11 00 00 01 8b cf e5 68 00 68 69.
 * All functions take the value where it lies, `buf` from `start`, and allocate nothing.
 */

import { readU64, writeU64 } from "../base/bytes.ts";

export const RECORD_STRING = 1;
export const RECORD_LIST = 2;
export const RECORD_HASH = 3;
export const RECORD_SET = 4;
export const RECORD_ZSET = 5;
export const RECORD_STREAM = 6;

/** The low nibble of a value's first byte. */
export type RecordType =
  | typeof RECORD_STRING
  | typeof RECORD_LIST
  | typeof RECORD_HASH
  | typeof RECORD_SET
  | typeof RECORD_ZSET
  | typeof RECORD_STREAM;

const TYPE_MASK = 0x0f;
const HAS_EXPIRY = 0x10;
const TREE_FORM = 0x20;

/** Bytes of a header with an expiry, the longest. */
export const MAX_RECORD_HEADER_BYTES = 9;

export function recordType(buf: Uint8Array, start: number): RecordType {
  return ((buf[start] as number) & TYPE_MASK) as RecordType;
}

export function hasRecordExpiry(buf: Uint8Array, start: number): boolean {
  return ((buf[start] as number) & HAS_EXPIRY) !== 0;
}

/** Whether the payload has the descriptors of trees rather than the elements. */
export function isRecordTree(buf: Uint8Array, start: number): boolean {
  return ((buf[start] as number) & TREE_FORM) !== 0;
}

/** Milliseconds since 1970, or 0 where the record has no expiry. */
export function recordExpireAtMs(buf: Uint8Array, start: number): number {
  return hasRecordExpiry(buf, start) ? readU64(buf, start + 1) : 0;
}

/** Whether the record is to be treated as absent at `nowMs`. */
export function isRecordExpired(buf: Uint8Array, start: number, nowMs: number): boolean {
  return hasRecordExpiry(buf, start) && readU64(buf, start + 1) <= nowMs;
}

/** Where the payload starts, as an offset into `buf`. */
export function recordPayloadStart(buf: Uint8Array, start: number): number {
  return hasRecordExpiry(buf, start) ? start + MAX_RECORD_HEADER_BYTES : start + 1;
}

/**
 * Writes a header at `out[at…]` and returns the offset behind it. `expireAtMs` 0: no expiry.
 * `out` needs room for MAX_RECORD_HEADER_BYTES.
 */
export function writeRecordHeader(
  out: Buffer,
  at: number,
  header: { readonly type: RecordType; readonly isTree: boolean; readonly expireAtMs: number },
): number {
  const hasExpiry = header.expireAtMs !== 0;
  out[at] = header.type | (hasExpiry ? HAS_EXPIRY : 0) | (header.isTree ? TREE_FORM : 0);
  return hasExpiry ? writeU64(out, at + 1, header.expireAtMs) : at + 1;
}

/** A tree descriptor's bytes, of which the tree's id is the first six. */
const TREE_DESCRIPTOR_BYTES = 32;
const TREE_ID_BYTES = 6;

/** What a stream's payload has before its descriptors. */
export const STREAM_HEADER_BYTES = 64;

/** Where the descriptors begin in the payload of a tree form. They reach to its end. */
export function descriptorsOffset(type: number): number {
  return type === RECORD_STREAM ? STREAM_HEADER_BYTES : 0;
}

/** The trees of the record value `buf[start, end)`: none in the inline form, two at most. */
export function recordTreeIds(buf: Buffer, start: number, end: number): number[] {
  const ids: number[] = [];
  if (!isRecordTree(buf, start)) return ids;
  const first = recordPayloadStart(buf, start) + descriptorsOffset(recordType(buf, start));
  for (let at = first; at + TREE_DESCRIPTOR_BYTES <= end; at += TREE_DESCRIPTOR_BYTES) {
    ids.push(buf.readUIntBE(at, TREE_ID_BYTES));
  }
  return ids;
}
