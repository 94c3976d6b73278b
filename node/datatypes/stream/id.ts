/**
 * The ids of a stream's entries: milliseconds and a sequence number of 64 bits each, held as one number of 128 bits.
 * So ids compare with `<`, and the next one is `id + 1n`. Stored, an id is its 16 bytes, big-endian.
 */

import { copyRange, readU32 } from "../../base/bytes/bytes.ts";

export type StreamId = bigint;

export const ID_BYTES = 16;
/** The maximum of either half of an id: the milliseconds or the sequence number. */
export const MAX_ID_PART = 2n ** 64n - 1n;
export const MAX_ID: StreamId = 2n ** 128n - 1n;

/** A 64-bit half of an id is a safe integer if its upper 32 bits are below this value. */
const SAFE_UPPER_WORD = 2 ** 21;
/** Redis parses each half of an id with C's `strtoull`, which accepts leading white space, a plus sign and leading zeros. */
const ID_TEXT = /^[ \t-\r]*\+?(\d+)(?:-[ \t-\r]*\+?(\d+))?$/;
/**
 * Scratch space for converting the two 64-bit halves of an id to and from bytes. A DataView does that natively, and truncates a
 * bigint to its low 64 bits. Buffer's methods would allocate several temporary bigints.
 */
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

/** Writes an id at `buf[at]`, and returns the offset after it. */
export function writeId(buf: Buffer, at: number, id: StreamId): number {
  HALVES.setBigUint64(0, msOfId(id));
  HALVES.setBigUint64(8, id);
  return copyRange(SCRATCH, 0, ID_BYTES, buf, at);
}

/** Parses `<ms>-<sequence>` or `<ms>`, whose sequence defaults to `missingSequence`. Returns undefined for invalid text. */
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

/** Formats the id stored at `buf[at]`. Unlike `readId`, it usually allocates no bigint, which speeds up long replies. */
export function formatStoredId(buf: Buffer, at: number): string {
  return `${readHalf(buf, at)}-${readHalf(buf, at + 8)}`;
}

function readHalf(buf: Buffer, at: number): number | bigint {
  const upper = readU32(buf, at);
  return upper < SAFE_UPPER_WORD ? upper * 2 ** 32 + readU32(buf, at + 4) : buf.readBigUInt64BE(at);
}
