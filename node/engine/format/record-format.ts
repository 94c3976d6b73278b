/**
 * Encodes and decodes the header of a record's value (docs/formats/keys.md, "Record value").
 * The payload follows the header, and each data type defines its own.
 *
 *   byte 0                  the type (low nibble), and flags: 0x10 has expiry, 0x20 tree form, 0x40 has field expiries
 *   expire-at u64           only with 0x10. In ms since 1970
 *   first field expiry u48  only with 0x40
 *   last field expiry u48   only with 0x40. It is 0 if any field has no expiry
 *
 * Example: `SET k hi` → 01 68 69. With an expiry at 1,700,000,000,000 → 11 00 00 01 8b cf e5 68 00 68 69.
 * The functions read the header in place at `buf[start]`, without allocating a copy.
 */

import { readU48, readU64, writeU48, writeU64 } from "../../base/bytes/bytes.ts";

export const RECORD_STRING = 1;
export const RECORD_LIST = 2;
export const RECORD_HASH = 3;
export const RECORD_SET = 4;
export const RECORD_ZSET = 5;
export const RECORD_STREAM = 6;
/** JSON and Bloom records need feature level 4. Both are stored as bytes, like a string. */
export const RECORD_JSON = 7;
export const RECORD_BLOOM = 8;

export const RECORD_TYPES = [
  RECORD_STRING,
  RECORD_LIST,
  RECORD_HASH,
  RECORD_SET,
  RECORD_ZSET,
  RECORD_STREAM,
  RECORD_JSON,
  RECORD_BLOOM,
] as const;

/** A record's data type. It is stored in the low four bits of the record's first byte. */
export type RecordType = (typeof RECORD_TYPES)[number];

/** The types whose value is a sequence of bytes: inline, or in a byte tree. */
export type BytesType = typeof RECORD_STRING | typeof RECORD_JSON | typeof RECORD_BLOOM;

export function storesBytes(type: number): type is BytesType {
  return type === RECORD_STRING || type === RECORD_JSON || type === RECORD_BLOOM;
}

const TYPE_MASK = 0x0f;
const HAS_EXPIRY = 0x10;
const TREE_FORM = 0x20;
/** The header flag of a hash with field expiries. It needs feature level 3. */
export const HAS_FIELD_EXPIRIES = 0x40;

const EXPIRY_BYTES = 8;
/** The size of a hash field's expiry time, in every format that stores one. */
export const FIELD_EXPIRY_BYTES = 6;

export function recordType(buf: Uint8Array, start: number): RecordType {
  return ((buf[start] as number) & TYPE_MASK) as RecordType;
}

/** Returns the record's first byte, which gives its type and form, without the flag for the key's own expiry. */
export function recordKind(buf: Uint8Array, start: number): number {
  return (buf[start] as number) & ~HAS_EXPIRY;
}

export function hasRecordExpiry(buf: Uint8Array, start: number): boolean {
  return ((buf[start] as number) & HAS_EXPIRY) !== 0;
}

/** Whether the value is stored in B+trees. The record's payload then holds only the trees' descriptors, and not the elements. */
export function isRecordTree(buf: Uint8Array, start: number): boolean {
  return ((buf[start] as number) & TREE_FORM) !== 0;
}

/** Returns the key's own expiry, on which TTL is based, in milliseconds since 1970. Returns 0 if the key has none. */
export function recordExpireAtMs(buf: Uint8Array, start: number): number {
  return hasRecordExpiry(buf, start) ? readU64(buf, start + 1) : 0;
}

export function hasFieldExpiries(buf: Uint8Array, start: number): boolean {
  return ((buf[start] as number) & HAS_FIELD_EXPIRIES) !== 0;
}

/** Whether the key or any of its fields has an expiry. Most records have none, and need only this one test. */
export function hasAnyExpiry(buf: Uint8Array, start: number): boolean {
  return ((buf[start] as number) & (HAS_EXPIRY | HAS_FIELD_EXPIRIES)) !== 0;
}

/** Returns the earliest expiry among the stored fields of a hash, or 0 if no field has an expiry. */
export function firstFieldExpiryMs(buf: Uint8Array, start: number): number {
  return hasFieldExpiries(buf, start) ? readU48(buf, fieldExpiriesStart(buf, start)) : 0;
}

/** Returns the time at which the last field of a hash expires, or 0 if any field has no expiry. */
export function lastFieldExpiryMs(buf: Uint8Array, start: number): number {
  return hasFieldExpiries(buf, start) ? readU48(buf, fieldExpiriesStart(buf, start) + FIELD_EXPIRY_BYTES) : 0;
}

/** Returns the time from which the record counts as absent, because the key or its last field has expired. 0 means never. */
export function recordEndMs(buf: Uint8Array, start: number): number {
  const expireAtMs = recordExpireAtMs(buf, start);
  return hasFieldExpiries(buf, start) ? earlierExpiry(expireAtMs, lastFieldExpiryMs(buf, start)) : expireAtMs;
}

/**
 * Returns the earliest expiry of the key or any of its fields, or 0 if there is none.
 * The record's entry in the expiry index has this time.
 */
export function recordDueMs(buf: Uint8Array, start: number): number {
  if (!hasAnyExpiry(buf, start)) return 0;
  const expireAtMs = recordExpireAtMs(buf, start);
  return hasFieldExpiries(buf, start) ? earlierExpiry(expireAtMs, firstFieldExpiryMs(buf, start)) : expireAtMs;
}

/** The earlier of two times, either of which may be 0 for never. */
export function earlierExpiry(oneMs: number, otherMs: number): number {
  return oneMs === 0 || (otherMs !== 0 && otherMs < oneMs) ? otherMs : oneMs;
}

/** Whether the record is to be treated as absent at `nowMs`. */
export function isRecordExpired(buf: Uint8Array, start: number, nowMs: number): boolean {
  const endMs = recordEndMs(buf, start);
  return endMs !== 0 && endMs <= nowMs;
}

/** Whether a hash will disappear because all its fields expire, before any expiry of the key itself. */
export function endsWithLastField(buf: Uint8Array, start: number): boolean {
  return recordEndMs(buf, start) !== recordExpireAtMs(buf, start);
}

function fieldExpiriesStart(buf: Uint8Array, start: number): number {
  return hasRecordExpiry(buf, start) ? start + 1 + EXPIRY_BYTES : start + 1;
}

/** Where the payload starts, as an offset into `buf`. */
export function recordPayloadStart(buf: Uint8Array, start: number): number {
  const at = fieldExpiriesStart(buf, start);
  return hasFieldExpiries(buf, start) ? at + 2 * FIELD_EXPIRY_BYTES : at;
}

/** A collection's payload up to this size is stored inline at every feature level, regardless of its number of elements. */
export const SHORT_INLINE_BYTES = 2048;

export const SCANNED_VALUE_BYTES = 9;
export const MAX_HEADER_BYTES = 1 + EXPIRY_BYTES + 2 * FIELD_EXPIRY_BYTES;

/**
 * Returns how many leading bytes of a record a scan may read: the whole header, and at least SCANNED_VALUE_BYTES.
 * A long record's head stores these bytes.
 */
export function scannedBytes(buf: Uint8Array, start: number): number {
  return Math.max(SCANNED_VALUE_BYTES, recordPayloadStart(buf, start) - start);
}

/** The fields of a record's header. Times are in milliseconds since 1970. A time that is 0 or absent means no expiry. */
export interface RecordHeader {
  readonly type: RecordType;
  readonly isTree: boolean;
  readonly expireAtMs: number;
  readonly firstFieldExpiryMs?: number;
  readonly lastFieldExpiryMs?: number;
}

export function recordHeaderBytes({ expireAtMs, firstFieldExpiryMs: firstMs = 0 }: RecordHeader): number {
  return 1 + (expireAtMs !== 0 ? EXPIRY_BYTES : 0) + (firstMs !== 0 ? 2 * FIELD_EXPIRY_BYTES : 0);
}

/** Writes a record's header at `out[at]`, and returns the offset after it. `out` must have room for `recordHeaderBytes(header)`. */
export function writeRecordHeader(out: Buffer, at: number, header: RecordHeader): number {
  const hasExpiry = header.expireAtMs !== 0;
  const { firstFieldExpiryMs: firstMs = 0, lastFieldExpiryMs: lastMs = 0 } = header;
  const flags = (hasExpiry ? HAS_EXPIRY : 0) | (firstMs !== 0 ? HAS_FIELD_EXPIRIES : 0);
  out[at] = header.type | flags | (header.isTree ? TREE_FORM : 0);
  const end = hasExpiry ? writeU64(out, at + 1, header.expireAtMs) : at + 1;
  if (firstMs === 0) return end;
  writeU48(out, end, firstMs);
  writeU48(out, end + FIELD_EXPIRY_BYTES, lastMs);
  return end + 2 * FIELD_EXPIRY_BYTES;
}

/** The size of a tree descriptor. Its first six bytes are the tree's id. */
const TREE_DESCRIPTOR_BYTES = 32;
const TREE_ID_BYTES = 6;

/** The size of the header that precedes the tree descriptors in a stream's payload. */
export const STREAM_HEADER_BYTES = 64;

/** Returns the offset of the tree descriptors in the payload of a record in tree form. They fill the rest of the payload. */
export function descriptorsOffset(type: number): number {
  return type === RECORD_STREAM ? STREAM_HEADER_BYTES : 0;
}

/** Returns the ids of the trees of the record `buf[start, end)`. A record has at most two trees, and an inline record has none. */
export function recordTreeIds(buf: Buffer, start: number, end: number): number[] {
  const ids: number[] = [];
  if (!isRecordTree(buf, start)) return ids;
  const first = recordPayloadStart(buf, start) + descriptorsOffset(recordType(buf, start));
  for (let at = first; at + TREE_DESCRIPTOR_BYTES <= end; at += TREE_DESCRIPTOR_BYTES) {
    ids.push(buf.readUIntBE(at, TREE_ID_BYTES));
  }
  return ids;
}
