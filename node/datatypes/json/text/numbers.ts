/** Reads and prints JSON numbers. It avoids implementation-defined conversions, so every replica produces the same text. */

import { assert } from "../../../base/assert.ts";

/** A parsed JSON number. A 64-bit integer such as `3` is a `bigint`. A finite double such as `3.5` or `3.0` is a `number`. */
export type JsonNumber = bigint | number;

const MINUS = 0x2d;
const ZERO = 0x30;
/** Integers of this many digits are exact as doubles. */
const EXACT_DIGITS = 15;
const INT64_DIGITS = 19;
/** Doubles in this range are printed without an exponent. */
const MIN_PLAIN = 1e-5;
const MAX_PLAIN = 1e16;
const INT64_END = 2 ** 63;
const UINT64_END = 2 ** 64;

export function isInt64(integer: bigint): boolean {
  return BigInt.asIntN(64, integer) === integer;
}

/** Reads the valid number `text[start, end)`. It is an integer if it has only digits and fits 64 bits. `-0` is a double. */
export function readNumber(text: Buffer, start: number, end: number): JsonNumber {
  const isNegative = text[start] === MINUS;
  const first = isNegative ? start + 1 : start;
  let value = 0;
  let at = first;
  for (; at < end; at++) {
    const digit = (text[at] as number) - ZERO;
    if (digit < 0 || digit > 9) break;
    value = 10 * value + digit;
  }
  if (at < end || end - first > INT64_DIGITS) return Number(text.toString("latin1", start, end));
  if (isNegative && value === 0) return -0;
  if (end - first <= EXACT_DIGITS) return BigInt(isNegative ? -value : value);
  const integer = BigInt(text.toString("latin1", start, end));
  return isInt64(integer) ? integer : Number(integer);
}

/** Like `readNumber`, but also returns unsigned 64-bit integers as bigints. */
export function readWideNumber(text: Buffer, start: number, end: number): JsonNumber {
  const number = readNumber(text, start, end);
  if (typeof number === "bigint" || number < INT64_END || number > UINT64_END) return number;
  const digits = text.toString("latin1", start, end);
  return /^\d+$/.test(digits) && BigInt(digits) < UINT64_END ? BigInt(digits) : number;
}

/**
 * Formats a number as Redis does. A double gets the fewest digits that identify it,
 * and always a point or exponent: `3.0`, `1e100`.
 */
export function formatNumber(value: JsonNumber): string {
  if (typeof value === "bigint") return String(value);
  assert(Number.isFinite(value), "a JSON number is finite");
  if (value === 0) return Object.is(value, -0) ? "-0.0" : "0.0";
  const magnitude = Math.abs(value);
  if (magnitude < MIN_PLAIN || magnitude >= MAX_PLAIN) return value.toExponential().replace("e+", "e");
  return Number.isInteger(value) ? `${value}.0` : String(value);
}
