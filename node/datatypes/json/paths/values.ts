/** Helpers for evaluating JSON paths: they read JSON values from compact text, and build the text of computed results. */

import { PAUSE_BYTES, type Steps } from "../../../base/steps.ts";
import { type Meter, OPERATION_COST } from "./meter.ts";
import type { Value } from "./path.ts";
import { Children, countChildren, DONE, type JsonKind, kindAt, PAUSE } from "./scanner.ts";

/** The work units (meter.ts) charged for parsing or formatting a number. */
export const NUMBER_COST = 128;
/** The work units (meter.ts) charged for decoding one character of a string. */
export const CHARACTER_COST = 4;
/** Text that a path computes counts towards the memory limit MAX_MATCHES, at one value for this many bytes. */
const BYTES_PER_VALUE = 64;

export function makeValue(source: string): Value {
  return { text: Buffer.from(source, "latin1"), start: 0, end: source.length };
}

export const TRUE = makeValue("true");
export const FALSE = makeValue("false");
const COMMA = makeValue(",");
const OPEN_BRACKET = makeValue("[");
const CLOSE_BRACKET = makeValue("]");

export function kindOf(value: Value): JsonKind {
  return kindAt(value.text, value.start);
}

/** Returns the value as a boolean, or undefined if it has another type. */
export function readBoolean(value: Value): boolean | undefined {
  return kindOf(value) === "boolean" ? value.text[value.start] === TRUE.text[0] : undefined;
}

const ESCAPED: Readonly<Record<number, number>> = { 98: 8, 102: 12, 110: 10, 114: 13, 116: 9 };

/** A cursor over the code points of a JSON string. It need not join `\u` surrogate pairs, because stored JSON never has them. */
export class Characters {
  readonly #text: Buffer;
  readonly #end: number;
  #at: number;

  constructor(value: Value) {
    this.#text = value.text;
    this.#at = value.start + 1;
    this.#end = value.end - 1;
  }

  /** The next code point, or -1 at the end. */
  next(): number {
    if (this.#at >= this.#end) return -1;
    const text = this.#text;
    const first = text[this.#at++] as number;
    if (first === 0x5c) {
      const letter = text[this.#at++] as number;
      if (letter !== 0x75) return ESCAPED[letter] ?? letter;
      this.#at += 4;
      return Number.parseInt(text.toString("latin1", this.#at - 4, this.#at), 16);
    }
    if (first < 0x80) return first;
    const moreBytes = first < 0xe0 ? 1 : first < 0xf0 ? 2 : 3;
    let code = first & (0x3f >> moreBytes);
    for (let i = 0; i < moreBytes; i++) code = (code << 6) | ((text[this.#at++] as number) & 0x3f);
    return code;
  }
}

/** Returns the number of characters in a string, or of children in a container. Returns undefined for other values. */
export function* sizeOf(value: Value, meter: Meter): Steps<number | undefined> {
  const kind = kindOf(value);
  if (kind === "array" || kind === "object") return yield* countChildren(value.text, value.start, meter);
  if (kind !== "string") return undefined;
  let count = 0;
  for (const characters = new Characters(value); characters.next() >= 0; count++)
    if (meter.isDue(CHARACTER_COST)) yield;
  return count;
}

/** Returns the elements of an array, or the names of an object's members. */
export function* listChildren({ text, start }: Value, meter: Meter): Steps<Value[]> {
  const values: Value[] = [];
  const isObject = kindAt(text, start) === "object";
  const children = new Children(text, start, meter);
  for (let step = children.next(); step !== DONE; step = children.next()) {
    if (step === PAUSE || meter.isDue(OPERATION_COST)) yield;
    if (step === PAUSE) continue;
    meter.hold(1);
    if (isObject) values.push({ text, start: children.memberStart, end: children.start - 1 });
    else values.push({ text, start: children.start, end: children.end });
  }
  return values;
}

/** Copies pieces of text into one value, with `separator` between them and `around` at its two ends. */
export function* joinPieces(
  pieces: readonly Value[],
  { around, separator }: { readonly around: readonly [Value, Value]; readonly separator?: Value },
  meter: Meter,
): Steps<Value> {
  let sizeBytes = 2 + (separator === undefined ? 0 : Math.max(0, pieces.length - 1));
  for (const piece of pieces) {
    sizeBytes += piece.end - piece.start;
    if (meter.isDue(4)) yield;
  }
  meter.hold(Math.ceil(sizeBytes / BYTES_PER_VALUE));
  const text = Buffer.allocUnsafe(sizeBytes);
  let at = around[0].text.copy(text);
  for (const [index, piece] of pieces.entries()) {
    if (index > 0 && separator !== undefined) at += separator.text.copy(text, at);
    for (let from = piece.start; from < piece.end; from += PAUSE_BYTES) {
      const copiedBytes = piece.text.copy(text, at, from, Math.min(piece.end, from + PAUSE_BYTES));
      at += copiedBytes;
      if (meter.isDue(2 * OPERATION_COST + copiedBytes)) yield;
    }
  }
  around[1].text.copy(text, at);
  return { text, start: 0, end: sizeBytes };
}

export function makeArray(elements: readonly Value[], meter: Meter): Steps<Value> {
  return joinPieces(elements, { around: [OPEN_BRACKET, CLOSE_BRACKET], separator: COMMA }, meter);
}
