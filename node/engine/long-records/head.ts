/**
 * Encodes and decodes the heads of long records (docs/formats/keys.md, "Long records").
 * A long record is stored as two database entries. The body is a full copy of the record at some earlier time.
 * The head is stored under the record's normal key, and holds the changes since that time.
 * So a scan reads only the short heads, and a small change rewrites only the head.
 *
 *   head      = prefix, the record's length u32, [changes]
 *   prefix    = the start of the record, with the flag 0x80 set: its whole header, and at least 9 bytes
 *   changes   = the body's length u16, range count u8, the ranges, and then all bytes of the record that no range covers
 *   range     = offset in the record u16, offset in the body u16, length u16. These bytes are copied from the body
 *
 * Example: a string of 8,000 times `x` without an expiry has the head 81 78 78 78 78 78 78 78 78 00 00 1f 41.
 * After APPEND of `y`, the head ends with 00 00 1f 42  1f 41 01  00 03 00 03 1f 3e  01 78 78 79.
 * The functions of record-format.ts that read a header work on a head too.
 */

import { copyRange, readU32, writeU32 } from "../../base/bytes/bytes.ts";
import { OperatingError } from "../../base/errors.ts";
import { noteValues } from "../../base/network/large-reads.ts";
import { generationOf } from "../format/key-codec.ts";
import { scannedBytes } from "../format/record-format.ts";
import { BodyMap, MAX_MAPPED_BYTES } from "./body-map.ts";

/**
 * From this size on, a record is stored as a head and a body. RocksDB's addon puts such values into blob files, and its iterators
 * read every blob that they pass.
 */
export const LONG_RECORD_BYTES = 2048;

const IS_HEAD = 0x80;
const LENGTH_BYTES = 4;
const MAP_HEADER_BYTES = 3;
const RANGE_BYTES = 6;

const joined = new BodyMap();

/** Whether the stored value at `buf[start]` is the head of a long record, rather than a whole record. */
export function isHead(buf: Uint8Array, start: number): boolean {
  return ((buf[start] as number) & IS_HEAD) !== 0;
}

/** Encodes the head of a long record. Pass `map` if the record keeps its previously stored body. */
export function encodeHead(record: Buffer, map?: BodyMap): Buffer {
  const keptBytes = scannedBytes(record, 0);
  const changesBytes = map ? MAP_HEADER_BYTES + RANGE_BYTES * map.count + record.length - map.mappedBytes : 0;
  const head = Buffer.allocUnsafe(keptBytes + LENGTH_BYTES + changesBytes);
  writeU32(head, copyRange(record, 0, keptBytes, head, 0), record.length);
  head[0] = (record[0] as number) | IS_HEAD;
  if (map === undefined) return head;
  let rangeAt = head.writeUInt8(map.count, head.writeUInt16BE(map.bodyBytes, keptBytes + LENGTH_BYTES));
  let bytesAt = rangeAt + RANGE_BYTES * map.count;
  let end = 0;
  for (let i = 0; i < map.count; i++) {
    const start = map.starts[i] as number;
    rangeAt = head.writeUInt16BE(start, rangeAt);
    rangeAt = head.writeUInt16BE(map.sources[i] as number, rangeAt);
    rangeAt = head.writeUInt16BE(map.lengths[i] as number, rangeAt);
    bytesAt = copyRange(record, end, start, head, bytesAt);
    end = start + (map.lengths[i] as number);
  }
  copyRange(record, end, record.length, head, bytesAt);
  return head;
}

/** Returns a copy of the start of a long record, with its whole header, given the record's head. */
export function headerOfHead(head: Buffer): Buffer {
  const header = Buffer.from(head.subarray(0, scannedBytes(head, 0)));
  header[0] = (head[0] as number) & ~IS_HEAD;
  return header;
}

/** The length of the whole record, given either that record or its head. */
export function wholeRecordBytes(buf: Buffer, start: number, end: number): number {
  return isHead(buf, start) ? readU32(buf, start + scannedBytes(buf, start)) : end - start;
}

/**
 * Reads from a long record's head which byte ranges come from its body, and stores them in `map`.
 * Returns false if the head is malformed, or if the record is longer than MAX_MAPPED_BYTES.
 */
export function decodeBodyMap(head: Buffer, map: BodyMap): boolean {
  const recordBytes = wholeRecordBytes(head, 0, head.length);
  let at = changesStart(head);
  if (recordBytes > MAX_MAPPED_BYTES) return false;
  if (at === head.length) {
    map.setWhole(recordBytes);
    return true;
  }
  const count = head[at + 2] ?? 0;
  if (at + MAP_HEADER_BYTES + RANGE_BYTES * count > head.length) return false;
  map.clear(head.readUInt16BE(at));
  at += MAP_HEADER_BYTES;
  for (let i = 0, end = 0; i < count; i++, at += RANGE_BYTES) {
    const start = head.readUInt16BE(at);
    const source = head.readUInt16BE(at + 2);
    const length = head.readUInt16BE(at + 4);
    if (start < end || start + length > recordBytes || source + length > map.bodyBytes) return false;
    map.add(start, source, length);
    end = start + length;
  }
  return map.count === count && head.length - at === recordBytes - map.mappedBytes;
}

/** The whole record, or undefined if the body is missing or does not fit the head. */
export function joinRecord(head: Buffer, body: Buffer | undefined): Buffer | undefined {
  const recordBytes = wholeRecordBytes(head, 0, head.length);
  if (changesStart(head) === head.length) return body?.length === recordBytes ? body : undefined;
  if (!decodeBodyMap(head, joined) || body?.length !== joined.bodyBytes) return undefined;
  const record = Buffer.allocUnsafe(recordBytes);
  noteValues(recordBytes);
  let bytesAt = changesStart(head) + MAP_HEADER_BYTES + RANGE_BYTES * joined.count;
  let end = 0;
  for (let i = 0; i < joined.count; i++) {
    const start = joined.starts[i] as number;
    const source = joined.sources[i] as number;
    copyRange(head, bytesAt, bytesAt + start - end, record, end);
    bytesAt += start - end;
    end = copyRange(body, source, source + (joined.lengths[i] as number), record, start);
  }
  copyRange(head, bytesAt, head.length, record, end);
  return record;
}

function changesStart(head: Buffer): number {
  return scannedBytes(head, 0) + LENGTH_BYTES;
}

/** Returns the error for a head whose body is missing or does not match, although both were read from the same database state. */
export function lostBody(key: Buffer): OperatingError {
  const generation = generationOf(key);
  return new OperatingError(
    "StoreCorrupt",
    `the body of a long record of generation ${generation} is missing or does not match its head: restore this node from its replicas`,
    { data: { generation } },
  );
}
