/**
 * The trailer that a standby adds to a log entry,
 * to record which entry of the source table it came from (docs/formats/standby.md).
 * When the entry is executed, that source position is stored in the same transaction as the commands' effects.
 *
 * The trailer follows the commands of an entry with FLAG_SOURCED.
 * Grammar: the standby's cluster id, 16 bytes · term u64 · index u64 · crc u32.
 * Example: entry 7 of term 2 with the CRC 0x8d2b38d4 → the id, then
 * 00 00 00 00 00 00 00 02  00 00 00 00 00 00 00 07  8d 2b 38 d4.
 */

import { type BufferRange, writeU64 } from "../base/bytes/bytes.ts";
import type { SourcePosition } from "../meta/tables/standby.ts";

export const CLUSTER_ID_BYTES = 16;
export const SOURCE_POSITION_BYTES = 20;
export const SOURCE_TRAILER_BYTES = CLUSTER_ID_BYTES + SOURCE_POSITION_BYTES;
/** The flag, in an entry's second byte, that marks an entry with a source trailer. */
export const FLAG_SOURCED = 2;

export function writeSourcePosition(buf: Buffer, at: number, { term, index, crc }: SourcePosition): void {
  buf.writeUInt32BE(crc, writeU64(buf, writeU64(buf, at, term), index));
}

/** A view of the trailer of the well-formed entry `buf[start, end)`, or undefined if it has none. */
export function findSourceTrailer(entry: BufferRange): Buffer | undefined {
  const { buf, end } = entry;
  return buf[entry.start + 1] === FLAG_SOURCED ? buf.subarray(end - SOURCE_TRAILER_BYTES, end) : undefined;
}
