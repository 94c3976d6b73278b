/**
 * Finds values in compact JSON text without parsing them. The text is trusted: it is valid, has no white space outside strings,
 * and its strings have the canonical escaping, so equal names have equal bytes.
 *
 * The cursors allocate nothing as they move. They return PAUSE when the caller should yield, also in the middle of a value, and
 * continue from there when they are called again.
 */

import type { Steps } from "../../../base/steps.ts";
import { Meter } from "./meter.ts";

export type JsonKind = "object" | "array" | "string" | "number" | "boolean" | "null";

export const DONE = 0;
export const FOUND = 1;
export const PAUSE = 2;
export type ScanStep = typeof DONE | typeof FOUND | typeof PAUSE;

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
/** Setting this bit turns ASCII `[` into `{` and `]` into `}`, so one comparison can test for both characters. */
const BRACE_BIT = 0x20;
/** The work units charged for skipping a name or a value, in addition to its bytes. */
const SKIP_COST = 8;

/** The default Meter, for scans outside the evaluation of a path. It only decides when to pause, and has no work limit. */
const unlimited = new Meter();

export function kindAt(text: Buffer, at: number): JsonKind {
  switch (text[at]) {
    case OPEN_BRACE:
      return "object";
    case 0x5b:
      return "array";
    case QUOTE:
      return "string";
    case 0x74:
    case 0x66:
      return "boolean";
    case 0x6e:
      return "null";
    default:
      return "number";
  }
}

export function isContainerAt(text: Buffer, at: number): boolean {
  return ((text[at] as number) | BRACE_BIT) === OPEN_BRACE;
}

function isCloserAt(text: Buffer, at: number): boolean {
  return ((text[at] as number) | BRACE_BIT) === CLOSE_BRACE;
}

/**
 * Scans the rest of a JSON string, and returns the offset after its closing quote.
 * If it reaches `stop` first, it returns `-offset`, where `offset` is the place at which to resume.
 */
function passString(text: Buffer, from: number, stop: number): number {
  let at = from;
  while (at < stop) {
    const byte = text[at++];
    if (byte === QUOTE) return at;
    if (byte === BACKSLASH) at++;
  }
  return -at;
}

/** The resumable state of a scan through one value. */
export interface ScanState {
  at: number;
  depth: number;
  isInString: boolean;
  /** The number of commas seen so far between the container's direct children. */
  commaCount: number;
}

/** Moves from the start of a name or a value to its end. */
export class Skipper implements ScanState {
  at = 0;
  depth = 0;
  isInString = false;
  commaCount = 0;
  readonly #text: Buffer;
  readonly #meter: Meter;
  #isAtEnd = false;

  constructor(text: Buffer, meter = unlimited) {
    this.#text = text;
    this.#meter = meter;
  }

  begin(at: number): void {
    this.at = at;
    this.#isAtEnd = false;
  }

  /**
   * Returns the end offset and the child count of the value that was just skipped, which begins at `start`.
   * Call it after `finish`.
   * The count is correct only for the first value that this Skipper skips, because `begin` does not reset `commaCount`.
   */
  extentFrom(start: number): Extent {
    return { end: this.at, childCount: this.at - start === 2 ? 0 : this.commaCount + 1 };
  }

  /** Advances to the end of the name or value. Returns false if the caller should pause and then call it again. */
  finish(): boolean {
    if (this.#isAtEnd) return true;
    const text = this.#text;
    const from = this.at;
    const stop = Math.min(text.length, from + this.#meter.credit);
    let { depth, commaCount } = this;
    let at = this.isInString ? passString(text, from, stop) : from;
    while (at >= 0 && at < stop) {
      const byte = text[at] as number;
      if (byte === QUOTE) {
        at = passString(text, at + 1, stop);
        continue;
      }
      if ((byte | BRACE_BIT) === OPEN_BRACE) depth++;
      else if ((byte | BRACE_BIT) === CLOSE_BRACE) {
        if (depth === 0) break;
        depth--;
      } else if (depth === 0 && (byte === COMMA || byte === COLON)) break;
      else if (depth === 1 && byte === COMMA) commaCount++;
      at++;
    }
    this.depth = depth;
    this.commaCount = commaCount;
    this.isInString = at < 0;
    this.at = at < 0 ? -at : at;
    this.#isAtEnd = this.at < stop || this.at >= text.length;
    return !this.#meter.isDue(this.at - from + SKIP_COST);
  }
}

/** Returns the offset after the value that starts at `at`. */
export function* skipValue(text: Buffer, at: number, meter = unlimited): Steps<number> {
  const skipper = new Skipper(text, meter);
  skipper.begin(at);
  while (!skipper.finish()) yield;
  return skipper.at;
}

export interface Extent {
  /** The offset after the value. */
  readonly end: number;
  /** The number of children. Meaningful only for an array or an object. */
  readonly childCount: number;
}

/** As `skipValue`, and counts a container's children on the way. */
export function* measureValue(text: Buffer, start: number, meter = unlimited): Steps<Extent> {
  const skipper = new Skipper(text, meter);
  skipper.begin(start);
  while (!skipper.finish()) yield;
  return skipper.extentFrom(start);
}

function hasNameAt(text: Buffer, at: number, name: string): boolean {
  for (let i = 1; i < name.length; i++) if (text[at + i] !== name.charCodeAt(i)) return false;
  return true;
}

/** A cursor over the members of an object or the elements of an array. */
export class Children {
  index = -1;
  /**
   * In an object, the offset of the opening quote of the current member's name. The name ends at the colon, at `start - 1`.
   * In an array, `memberStart` equals `start`.
   */
  memberStart = 0;
  start = 0;
  /** The offset after the current child. Once `next` has returned DONE, it is the offset of the container's closing bracket. */
  end: number;
  readonly #text: Buffer;
  readonly #skipper: Skipper;
  readonly #isObject: boolean;
  #isInName = false;
  #isInChild = false;

  constructor(text: Buffer, containerStart: number, meter = unlimited) {
    this.end = containerStart;
    this.#text = text;
    this.#skipper = new Skipper(text, meter);
    this.#isObject = text[containerStart] === OPEN_BRACE;
  }

  next(): ScanStep {
    if (!this.#isInChild && !this.#enter()) return DONE;
    return this.#pass() ? FOUND : PAUSE;
  }

  /**
   * Moves forward to the child `key`: an array index, or a member's canonical name as a latin1 string with its quotes.
   * It does not scan the value that it finds, so `end` is not set, and the cursor must not be moved again.
   */
  seek(key: string | number): ScanStep {
    for (;;) {
      if (!this.#isInChild) {
        if (!this.#enter()) return DONE;
        if (typeof key === "number") {
          if (this.index === key) return FOUND;
        } else if (hasNameAt(this.#text, this.memberStart, key)) {
          this.start = this.memberStart + key.length + 1;
          return FOUND;
        }
      }
      if (!this.#pass()) return PAUSE;
    }
  }

  /** Steps over the opening bracket or a comma. Returns false if there is no further child. */
  #enter(): boolean {
    if (isCloserAt(this.#text, this.end)) return false;
    const at = this.end + 1;
    if (this.index < 0 && isCloserAt(this.#text, at)) {
      this.end = at;
      return false;
    }
    this.index++;
    this.memberStart = at;
    this.start = at;
    this.#isInName = this.#isObject;
    this.#isInChild = true;
    this.#skipper.begin(at);
    return true;
  }

  /** Moves to the end of the child. Returns false if a pause is due first. */
  #pass(): boolean {
    const skipper = this.#skipper;
    if (this.#isInName) {
      if (!skipper.finish()) return false;
      this.#isInName = false;
      this.start = skipper.at + 1;
      skipper.begin(this.start);
    }
    if (!skipper.finish()) return false;
    this.end = skipper.at;
    this.#isInChild = false;
    return true;
  }
}

export function* countChildren(text: Buffer, containerStart: number, meter = unlimited): Steps<number> {
  const children = new Children(text, containerStart, meter);
  for (let step = children.next(); step !== DONE; step = children.next()) if (step === PAUSE) yield;
  return children.index + 1;
}

/** A cursor over all containers inside a container, in the order of their opening brackets. It scans the text once. */
export class Descendants {
  start = 0;
  /** How many levels the container at `start` is below the outer one. */
  depth = 0;
  readonly #text: Buffer;
  readonly #meter: Meter;
  #at: number;
  #isInString = false;

  constructor(text: Buffer, containerStart: number, meter: Meter) {
    this.#text = text;
    this.#meter = meter;
    this.#at = containerStart + 1;
  }

  next(): ScanStep {
    if (this.depth < 0) return DONE;
    const text = this.#text;
    const from = this.#at;
    // A call cannot return both FOUND and PAUSE. So scan one byte less than the meter allows before the next pause.
    // That last unit is charged below, only if the call returns PAUSE.
    const stop = from + this.#meter.credit - 1;
    let step: ScanStep = PAUSE;
    let at = this.#isInString ? passString(text, from, stop) : from;
    while (step === PAUSE && at >= 0 && at < stop) {
      const byte = text[at++] as number;
      if (byte === QUOTE) at = passString(text, at, stop);
      else if ((byte | BRACE_BIT) === CLOSE_BRACE) {
        if (--this.depth < 0) step = DONE;
      } else if ((byte | BRACE_BIT) === OPEN_BRACE) {
        this.depth++;
        this.start = at - 1;
        step = FOUND;
      }
    }
    this.#isInString = at < 0;
    this.#at = at < 0 ? -at : at;
    this.#meter.isDue(this.#at - from + (step === PAUSE ? 1 : 0));
    return step;
  }
}
