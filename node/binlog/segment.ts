/**
 * Encodes and decodes a log segment's file name, header and record framing (docs/formats/binlog.md).
 * Throws an OperatingError with the reason if a header has a newer format, or belongs to another cluster or node.
 */

import { crc32 } from "../base/bytes/crc32.ts";
import { OperatingError } from "../base/errors.ts";
import type { ClusterId, NodeId } from "../meta/ids.ts";
import { readU64, viewOf, writeU64 } from "./entry.ts";
import type { LogPlace } from "./local-record.ts";

export const SEGMENT_HEADER_BYTES = 80;
export const RECORD_HEADER_BYTES = 8;
/**
 * The maximum size of a record's body. A larger write, such as an EXEC with several 512 MiB values,
 * is refused before it is logged.
 */
export const MAX_BODY_BYTES = 1024 * 1024 * 1024;

const MAGIC = Buffer.from("PIKABLOG", "latin1");
const FORMAT_VERSION = 1;
const NAME_PATTERN = /^(\d{20})\.log$/;
const CRC_AT = SEGMENT_HEADER_BYTES - 4;

export interface LogIdentity {
  readonly cluster: ClusterId;
  readonly node: NodeId;
}

export interface SegmentHeader extends LogIdentity {
  readonly firstSequence: number;
  /** The place up to which the log was durable when the header was written. */
  readonly durable: LogPlace;
  /**
   * A random number that is copied into each of the segment's "durable" records, which log a completed fsync.
   * Recovery checks the number, so that it cannot mistake bytes in a client's value for such a record.
   * It is 0 in segments from releases that had no seals.
   */
  readonly seal: number;
}

export function segmentName(firstSequence: number): string {
  return `${String(firstSequence).padStart(20, "0")}.log`;
}

/** Returns the first sequence number from a segment's file name, or undefined if the file is not a segment. */
export function parseSegmentName(name: string): number | undefined {
  const match = NAME_PATTERN.exec(name);
  return match ? Number(match[1]) : undefined;
}

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const out = Buffer.alloc(SEGMENT_HEADER_BYTES);
  const view = viewOf(out);
  MAGIC.copy(out);
  view.setUint32(8, FORMAT_VERSION);
  view.setUint32(12, SEGMENT_HEADER_BYTES);
  out.write(header.cluster, 16, 16, "hex");
  out.write(header.node, 32, 16, "hex");
  writeU64(view, 48, header.firstSequence);
  writeU64(view, 56, header.durable.segment);
  writeU64(view, 64, header.durable.offset);
  view.setUint32(72, header.seal);
  view.setUint32(CRC_AT, crc32(out, 0, CRC_AT));
  return out;
}

/**
 * Decodes the header at the start of a segment. Returns undefined if the header is damaged.
 * @throws OperatingError BinlogNewerFormat if the header is intact but has an unknown format version.
 */
export function decodeSegmentHeader(bytes: Buffer, path: string): SegmentHeader | undefined {
  if (bytes.length < SEGMENT_HEADER_BYTES || !bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined;
  const view = viewOf(bytes);
  if (view.getUint32(CRC_AT) !== crc32(bytes, 0, CRC_AT)) return undefined;
  const version = view.getUint32(8);
  if (version !== FORMAT_VERSION) {
    throw new OperatingError(
      "BinlogNewerFormat",
      `${path}: format version ${version}, this program knows ${FORMAT_VERSION}; start it with the version that wrote it`,
      { data: { path, version } },
    );
  }
  return {
    cluster: bytes.toString("hex", 16, 32) as ClusterId,
    node: bytes.toString("hex", 32, 48) as NodeId,
    firstSequence: readU64(view, 48),
    durable: { segment: readU64(view, 56), offset: readU64(view, 64) },
    seal: view.getUint32(72),
  };
}

/** @throws OperatingError BinlogOfAnother, when the segment was written by another node or in another cluster. */
export function checkIdentity(header: SegmentHeader, expected: LogIdentity, path: string): void {
  const other =
    header.cluster !== expected.cluster
      ? `cluster ${header.cluster}, expected ${expected.cluster}`
      : header.node !== expected.node
        ? `node ${header.node}, expected ${expected.node}`
        : undefined;
  if (other === undefined) return;
  throw new OperatingError(
    "BinlogOfAnother",
    `${path}: written by ${other}; start this node with its own data directory`,
    {
      data: { path },
    },
  );
}

/** Returns a new buffer with the complete record for `body`: its length, its CRC, and the body itself. */
export function frameRecord(body: Buffer): Buffer {
  const out = Buffer.allocUnsafe(RECORD_HEADER_BYTES + body.length);
  out.writeUInt32BE(body.length, 0);
  out.writeUInt32BE(crc32(body, 0, body.length), 4);
  body.copy(out, RECORD_HEADER_BYTES);
  return out;
}
