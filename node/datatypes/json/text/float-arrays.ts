/**
 * JSON.SET's option FPHA: rounds the floating-point arrays of a compact text to a type of less precision.
 * Such an array holds only numbers, and at least one of them has a point or an exponent. Arrays of integers stay as they are.
 */

import { ByteWriter } from "../../../base/bytes/byte-writer.ts";
import { isPauseDue, PAUSE_BYTES, type Steps } from "../../../base/steps.ts";
import { hasReplayRule } from "../../../meta/replay-rules.ts";
import { MAX_DOCUMENT_BYTES } from "../limits.ts";
import { JsonFault, TOO_LARGE } from "./fault.ts";
import { formatNumber } from "./numbers.ts";

export const FLOAT_TYPES = ["FP16", "BF16", "FP32", "FP64"] as const;
export type FloatType = (typeof FLOAT_TYPES)[number];

const QUOTE = 0x22;
const COMMA = 0x2c;
const OPEN_ARRAY = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_ARRAY = 0x5d;
/** Each decimal of 6 digits survives a round trip through 32 bits, and 9 digits identify any such float. */
const MIN_FP32_DIGITS = 6;
const MAX_FP32_DIGITS = 9;

const OF_INTEGERS = 1;
const OF_FLOATS = 2;
/** Classifies the bytes that can occur in a list of numbers as OF_INTEGERS or OF_FLOATS. All other bytes are 0. */
const BYTE_KINDS = new Uint8Array(256);
for (const byte of Buffer.from("0123456789-,")) BYTE_KINDS[byte] = OF_INTEGERS;
for (const byte of Buffer.from(".eE+")) BYTE_KINDS[byte] = OF_FLOATS;

const float32 = new Float32Array(1);
const float32Bits = new Uint32Array(float32.buffer);

const ROUNDINGS: Readonly<Record<FloatType, (value: number) => number>> = {
  FP16: Math.f16round,
  BF16: roundToBfloat16,
  FP32: Math.fround,
  FP64: (value) => value,
};

/** Returns the text with its floating-point arrays rounded, in new memory. */
export function* roundFloatArrays(text: Buffer, type: FloatType, level: number): Steps<Buffer | JsonFault> {
  const printedAs = type === "FP64" || hasReplayRule(level, "jsonCorrections") ? type : "FP32";
  const out = new ByteWriter(text.length);
  let isInString = false;
  for (let at = 0; at < text.length;) {
    const from = at;
    const stop = Math.min(text.length, at + PAUSE_BYTES);
    let isAtArray = false;
    while (at < stop && !isAtArray) {
      const byte = text[at++];
      if (byte === BACKSLASH) at++;
      else if (byte === QUOTE) isInString = !isInString;
      else isAtArray = byte === OPEN_ARRAY && !isInString;
    }
    out.raw(text, from, at);
    const end = isAtArray ? yield* findFloatsEnd(text, at) : at;
    while (at < end) {
      const start = at;
      while (at < end && text[at] !== COMMA) at++;
      const value = ROUNDINGS[type](Number(text.toString("latin1", start, at)));
      if (!Number.isFinite(value)) return new JsonFault(`value out of range for ${type}`);
      const printed = Buffer.from(formatNumber(shorten(value, printedAs)), "latin1");
      out.raw(printed, 0, printed.length);
      out.u8(text[at++] as number);
      if (out.length > MAX_DOCUMENT_BYTES) return TOO_LARGE;
      if (isPauseDue(at - start)) yield;
    }
    if (isPauseDue(Math.min(at, stop) - from)) yield;
  }
  return out.length > MAX_DOCUMENT_BYTES ? TOO_LARGE : out.written();
}

/**
 * Checks whether the elements from `start` on form a floating-point array.
 * Returns the offset of its `]` if so, and otherwise `start`.
 */
function* findFloatsEnd(text: Buffer, start: number): Steps<number> {
  let kinds = 0;
  let at = start;
  for (; BYTE_KINDS[text[at] as number] !== 0; at++) {
    kinds |= BYTE_KINDS[text[at] as number] as number;
    if ((at + 1) % PAUSE_BYTES === 0) yield;
  }
  return text[at] === CLOSE_ARRAY && (kinds & OF_FLOATS) !== 0 ? at : start;
}

/** Keeps the upper 16 bits of the 32-bit float, and rounds a tie to even. */
function roundToBfloat16(value: number): number {
  float32[0] = value;
  const bits = float32Bits[0] as number;
  float32Bits[0] = (bits + 0x7fff + ((bits >>> 16) & 1)) & 0xffff0000;
  return float32[0] as number;
}

/** Returns a number with few digits that equals `value` at the precision of `type`. For FP32, 1.100000023841858 becomes 1.1. */
function shorten(value: number, type: FloatType): number {
  if (type === "FP64") return value;
  // Whole numbers start at MIN_FP32_DIGITS too. Otherwise 4096 could be printed as 4100, which a 16-bit type may round to 4096.
  const fewestDigits = type === "FP32" || Number.isInteger(value) ? MIN_FP32_DIGITS : 1;
  for (let digits = fewestDigits; value !== 0 && digits <= MAX_FP32_DIGITS; digits++) {
    const short = Number(value.toPrecision(digits));
    if (ROUNDINGS[type](short) === value) return short;
  }
  return value;
}
