/**
 * Reads and writes BITFIELD's integers, and handles their overflow. They have 1 to 64 bits at any bit offset of a string, with
 * the most significant bit first. Source: redis.io/docs/latest/commands/bitfield.
 */

import type { StringEditor } from "./editor.ts";

export interface BitField {
  readonly isSigned: boolean;
  /** The field's size in bits. */
  readonly width: number;
  /** The field's offset from the start of the string, in bits. */
  readonly offset: number;
}

export type Overflow = "wrap" | "sat" | "fail";

/** Reusable buffers for the bytes that a field spans, indexed by length. An unaligned 64-bit field spans nine bytes. */
const SPANS = Array.from({ length: 10 }, (_, sizeBytes) => Buffer.alloc(sizeBytes));
const MAX_INT64 = 2n ** 63n - 1n;

/** The length that a string needs to hold the field. */
export function fieldEndBytes({ offset, width }: BitField): number {
  return Math.ceil((offset + width) / 8);
}

/** Returns the field's value. Bits past the string's end read as 0. */
export function readField(string: StringEditor, field: BitField): bigint {
  return wrap(field, readSpan(string, field) >> bitsBehind(field));
}

/** Writes `value` into the bit field. The string must already be long enough, and the value must fit the field. */
export function writeField(string: StringEditor, field: BitField, value: bigint): void {
  const shift = bitsBehind(field);
  const others = readSpan(string, field) & ~(BigInt.asUintN(field.width, -1n) << shift);
  let bits = others | (BigInt.asUintN(field.width, value) << shift);
  const span = spanOf(field);
  for (let at = span.length - 1; at >= 0; at--, bits >>= 8n) span[at] = Number(bits & 0xffn);
  string.write(Math.floor(field.offset / 8), span);
}

/** Applies the overflow mode to `value`. Returns the value to store, or undefined if it overflows in the mode `fail`. */
export function fitToField(field: BitField, value: bigint, overflow: Overflow): bigint | undefined {
  const wrapped = wrap(field, value);
  if (wrapped === value || overflow === "wrap") return wrapped;
  if (overflow === "fail") return undefined;
  if (value > 0n) return maxOf(field);
  return field.isSigned ? -maxOf(field) - 1n : 0n;
}

/**
 * Returns the 64-bit argument of BITFIELD SET as Redis interprets it. For an unsigned field, the argument is read as unsigned.
 * For a signed field, this imitates a quirk: Redis's overflow check wraps around, and treats arguments near -2^63 as too large.
 */
export function valueOfSetArgument(field: BitField, argument: bigint): bigint {
  const isTakenAsUnsigned = !field.isSigned || (field.width < 64 && maxOf(field) - argument > MAX_INT64);
  return isTakenAsUnsigned ? BigInt.asUintN(64, argument) : argument;
}

function maxOf({ isSigned, width }: BitField): bigint {
  return BigInt.asUintN(isSigned ? width - 1 : width, -1n);
}

function wrap({ isSigned, width }: BitField, value: bigint): bigint {
  return isSigned ? BigInt.asIntN(width, value) : BigInt.asUintN(width, value);
}

function spanOf(field: BitField): Buffer {
  return SPANS[fieldEndBytes(field) - Math.floor(field.offset / 8)] as Buffer;
}

/** All bytes that the field touches, as one number. */
function readSpan(string: StringEditor, field: BitField): bigint {
  const span = spanOf(field);
  string.read(Math.floor(field.offset / 8), span);
  let bits = 0n;
  for (let at = 0; at < span.length; at++) bits = (bits << 8n) | BigInt(span[at] as number);
  return bits;
}

/** Returns the number of bits that follow the field in its last byte. */
function bitsBehind(field: BitField): bigint {
  return BigInt(8 * fieldEndBytes(field) - field.offset - field.width);
}
