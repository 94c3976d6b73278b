/**
 * A long record is stored under two keys, so that a walk over the records reads no long value (docs/formats/keys.md, "Long records").
 * The body is the whole record. The head has the record's own key.
 *
 * Grammar of a head: the record's header, or its first 9 bytes if those are more, with the flag 0x80; then the record's length u32.
 * Example: a string of 8,000 times `x` without an expiry has the head 81 78 78 78 78 78 78 78 78 00 00 1f 41.
 * The functions of record-format.ts that read a header work on a head too.
 */

import { copyRange, readU32, writeU32 } from "../../base/bytes/bytes.ts";
import { OperatingError } from "../../base/errors.ts";
import { generationOf } from "../format/key-codec.ts";
import { scannedBytes } from "../format/record-format.ts";

/** RocksDB's addon puts values of this size into blob files, and its iterators read every blob that they pass. */
export const LONG_RECORD_BYTES = 2048;

const IS_HEAD = 0x80;
const LENGTH_BYTES = 4;

/** Whether the stored value of a record's key, at `buf[start]`, is a head. */
export function isHead(buf: Uint8Array, start: number): boolean {
  return ((buf[start] as number) & IS_HEAD) !== 0;
}

export function encodeHead(record: Buffer): Buffer {
  const keptBytes = scannedBytes(record, 0);
  const head = Buffer.allocUnsafe(keptBytes + LENGTH_BYTES);
  writeU32(head, copyRange(record, 0, keptBytes, head, 0), record.length);
  head[0] = (record[0] as number) | IS_HEAD;
  return head;
}

/** The length of the whole record, given either that record or its head. */
export function wholeRecordBytes(buf: Buffer, start: number, end: number): number {
  return isHead(buf, start) ? readU32(buf, start + scannedBytes(buf, start)) : end - start;
}

/** The whole record, or undefined if the body is missing or belongs to another head. */
export function joinRecord(head: Buffer, body: Buffer | undefined): Buffer | undefined {
  return body?.length === wholeRecordBytes(head, 0, head.length) ? body : undefined;
}

/** The error for a head or a body whose other half the database lacked at the same moment. */
export function tornRecord(key: Buffer): OperatingError {
  const generation = generationOf(key);
  return new OperatingError(
    "StoreCorrupt",
    `a long record of generation ${generation} lacks its head or its body: restore this node from its replicas`,
    { data: { generation } },
  );
}
