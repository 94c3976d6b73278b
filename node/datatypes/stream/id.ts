/**
 * The ids of a stream's entries: milliseconds and a sequence number of 64 bits each, held as one number of 128 bits.
 * So ids compare with `<`, and the next one is `id + 1n`. Stored, an id is its 16 bytes, big-endian.
 */

import { copyRange, readU32 } from "../../base/bytes/bytes.ts";

export type StreamId = bigint;

export const ID_BYTES = 16;
/** The largest milliseconds, and the largest sequence number. */
export const MAX_ID_PART = 2n ** 64n - 1n;
export const MAX_ID: StreamId = 2n ** 128n - 1n;

/** A half whose upper word is below this is a safe integer. */
const SAFE_UPPER_WORD = 2 ** 21;
/** Redis reads each half with C's `strtoull`, which takes space, a plus and zeros before the number. */
const ID_TEXT = /^[ \t-\r]*\+?(\d+)(?:-[ \t-\r]*\+?(\d+))?$/;
/** A DataView converts a bigint natively, and keeps its low 64 bits. Buffer's methods make several bigints on the way. */
const HALVES = new DataView(new ArrayBuffer(ID_BYTES));
const SCRATCH = Buffer.from(HALVES.buffer);

export function makeId(ms: bigint, sequence: bigint): StreamId {
  return (ms << 64n) | sequence;
}

export function msOfId(id: StreamId): bigint {
  return id >> 64n;
}

export function readId(buf: Buffer, at: number): StreamId {
  copyRange(buf, at, at + ID_BYTES, SCRATCH, 0);
  return makeId(HALVES.getBigUint64(0), HALVES.getBigUint64(8));
}

/** Returns the position behind the id. */
export function writeId(buf: Buffer, at: number, id: StreamId): number {
  HALVES.setBigUint64(0, msOfId(id));
  HALVES.setBigUint64(8, id);
  return copyRange(SCRATCH, 0, ID_BYTES, buf, at);
}

/** The id that `ms-sequence` or `ms` spells, or undefined. The latter form gets `missingSequence`. */
export function parseId(text: string, missingSequence: bigint): StreamId | undefined {
  const [, msText, sequenceText] = ID_TEXT.exec(text) ?? [];
  if (msText === undefined) return undefined;
  const ms = BigInt(msText);
  const sequence = sequenceText === undefined ? missingSequence : BigInt(sequenceText);
  return ms > MAX_ID_PART || sequence > MAX_ID_PART ? undefined : makeId(ms, sequence);
}

export function formatId(id: StreamId): string {
  return `${msOfId(id)}-${id & MAX_ID_PART}`;
}

/** The text of a stored id. Long replies need no bigint for each entry this way. */
export function formatStoredId(buf: Buffer, at: number): string {
  return `${readHalf(buf, at)}-${readHalf(buf, at + 8)}`;
}

function readHalf(buf: Buffer, at: number): number | bigint {
  const upper = readU32(buf, at);
  return upper < SAFE_UPPER_WORD ? upper * 2 ** 32 + readU32(buf, at + 4) : buf.readBigUInt64BE(at);
}
