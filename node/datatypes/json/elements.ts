/** Finds the elements of an array in compact JSON text, by their index or their value. */

import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { isEqual } from "./paths/compare-values.ts";
import type { Meter } from "./paths/meter.ts";
import { PathFault } from "./paths/path.ts";
import { Children, DONE, kindAt, PAUSE } from "./paths/scanner.ts";
import type { ByteRange } from "./splice.ts";
import { JsonFault } from "./text/fault.ts";
import { readNumber } from "./text/numbers.ts";

const TOO_MANY_COMPARISONS = new JsonFault("the search needs too much work on this document; search a smaller range");

/** Returns the element with this index, which must exist. */
export function* findElement(text: Buffer, array: ByteRange, index: number): Steps<ByteRange> {
  const elements = new Children(text, array.start);
  for (;;) {
    const step = elements.next();
    assert(step !== DONE, "the index lies within the array");
    if (step === PAUSE) yield;
    else if (elements.index === index) return { start: elements.start, end: elements.end };
  }
}

export interface ElementSearch {
  /** The value to find, as compact JSON text. */
  readonly value: Buffer;
  readonly fromIndex: number;
  /** The exclusive end of the range to search. */
  readonly toIndex: number;
  /** Limits the work of the comparisons. */
  readonly meter: Meter;
}

/** Returns the index of the first element that equals the value, or -1. As in Redis, the element `3.0` is not the integer `3`. */
export function* searchElements(text: Buffer, array: ByteRange, search: ElementSearch): Steps<number | JsonFault> {
  try {
    return yield* findEqual(text, array, search);
  } catch (thrown) {
    if (thrown instanceof PathFault) return TOO_MANY_COMPARISONS;
    throw thrown;
  }
}

function* findEqual(text: Buffer, array: ByteRange, search: ElementSearch): Steps<number> {
  const { value, fromIndex, toIndex, meter } = search;
  const kind = kindAt(value, 0);
  const number = kind === "number" ? readNumber(value, 0, value.length) : undefined;
  const wanted = { text: value, start: 0, end: value.length };
  const elements = new Children(text, array.start);
  for (let step = elements.next(); step !== DONE; step = elements.next()) {
    if (step === PAUSE) {
      yield;
      continue;
    }
    const { index, start, end } = elements;
    if (index >= toIndex) break;
    if (index < fromIndex || kindAt(text, start) !== kind) continue;
    const isFound =
      number === undefined
        ? yield* isEqual({ text, start, end }, wanted, meter)
        : readNumber(text, start, end) === number;
    if (isFound) return index;
  }
  return -1;
}
