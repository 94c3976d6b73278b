/**
 * A resumable validator of JSON text (RFC 8259) that also writes its compact form. compact.ts drives it.
 *
 * Invariants
 * 1. It does not recurse, and reads no byte outside its input.
 * 2. While the input is compact, nothing is written. At the first byte that must change, it stops and asks for `output`.
 * 3. The output is never longer than the input, because no escape is shorter than its canonical form.
 */

import { copyRange } from "../../../base/bytes/bytes.ts";
import { MAX_DEPTH, MAX_NUMBER_BYTES } from "../limits.ts";
import { Duplicates } from "./duplicates.ts";
import { JsonFault, TOO_DEEP } from "./fault.ts";
import { MemberNames } from "./member-names.ts";
import { isShortEscape, needsHexEscape, readHex4, writeCharacter } from "./strings.ts";

const SPACE = 0x20;
const QUOTE = 0x22;
const PLUS = 0x2b;
const COMMA = 0x2c;
const MINUS = 0x2d;
const POINT = 0x2e;
const SLASH = 0x2f;
const ZERO = 0x30;
const NINE = 0x39;
const COLON = 0x3a;
const OPEN_ARRAY = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_ARRAY = 0x5d;
const LETTER_E = 0x65;
const LETTER_U = 0x75;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const LOWER_CASE_BIT = 0x20;
const NO_BYTES = Buffer.alloc(0);
const TRUE = Buffer.from("true");
const FALSE = Buffer.from("false");
const NULL = Buffer.from("null");
/** A number below 10 to this power fits a double. */
const MAX_SAFE_EXPONENT = 308;

/** The parser's states, each named for what it expects next or where it is. */
const VALUE = 0;
const FIRST_ELEMENT = 1;
const NAME = 2;
const FIRST_NAME = 3;
const NAME_SEPARATOR = 4;
const AFTER_VALUE = 5;
const IN_NAME = 6;
const IN_STRING = 7;

/** Returned in place of an offset when the validator must stop. Either `fault` or `needsOutput` is then set. */
const STOPPED = -1;

/** A lookup table with 1 for each byte that needs no special handling in a JSON string: ASCII from 0x20 on, except `"` and `\`. */
const IS_PLAIN = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number(byte >= SPACE && byte < 0x80 && byte !== QUOTE && byte !== BACKSLASH),
);

export class Validator {
  fault: JsonFault | undefined;
  needsOutput = false;
  /** The offset in the input of the next byte. */
  at = 0;
  maxDepth = 0;
  duplicates: Duplicates | undefined;

  #input: Buffer = NO_BYTES;
  #output: Buffer | undefined;
  /** The input offset up to which the text has been copied. Its compact form is in `#output[0, #outputLength)`. */
  #copiedTo = 0;
  #outputLength = 0;
  #state = VALUE;
  #depth = 0;
  /** The closing bracket of each open container, from index 1 on. */
  readonly #closers = new Uint8Array(MAX_DEPTH + 1);
  readonly #names = new MemberNames();
  /** Where the current name begins in the compact text. */
  #nameStart = 0;

  /** Begins with a new input, and drops all references to the last one. */
  reset(input: Buffer = NO_BYTES): void {
    this.fault = this.duplicates = this.#output = undefined;
    this.needsOutput = false;
    this.at = this.maxDepth = this.#copiedTo = this.#outputLength = this.#depth = 0;
    this.#input = input;
    this.#state = VALUE;
    this.#names.clear();
  }

  /** Sets the output buffer. It must be as large as the input, and already hold a copy of the input before `at`. */
  setOutput(output: Buffer): void {
    this.#output = output;
    this.#copiedTo = this.#outputLength = this.at;
    this.needsOutput = false;
  }

  /** Call this after all input is consumed. Returns a fault, or the compact text, which may still have duplicate members. */
  finish(): Buffer | JsonFault {
    if (this.#state !== AFTER_VALUE || this.#depth > 0) this.#refuseUnexpected(this.#state, this.at);
    return this.fault ?? this.#output?.subarray(0, this.#outputLength) ?? this.#input;
  }

  /** Validates the input up to the offset `stop`. It reads past `stop` only to finish a number, a literal or a character. */
  advance(stop: number): void {
    const input = this.#input;
    let state = this.#state;
    let { at } = this;
    while (at < stop && at !== STOPPED) {
      const byte = input[at] as number;
      if (state >= IN_NAME || (byte === QUOTE && state <= FIRST_NAME)) {
        if (state < IN_NAME) {
          if (state >= NAME) this.#nameStart = this.#toCompact(at);
          state = state >= NAME ? IN_NAME : IN_STRING;
          at++;
        }
        at = skipPlain(input, at, stop);
        if (at === stop) break;
        if (input[at] !== QUOTE) at = this.#readSpecial(at);
        else if (state === IN_NAME) {
          this.#addName(++at);
          state = NAME_SEPARATOR;
        } else {
          at++;
          state = AFTER_VALUE;
        }
      } else if (byte === COLON && state === NAME_SEPARATOR) {
        state = VALUE;
        at++;
      } else if (byte === COMMA && state === AFTER_VALUE && this.#depth > 0) {
        state = this.#closers[this.#depth] === CLOSE_OBJECT ? NAME : VALUE;
        if (state === NAME) this.#endMember(at);
        at++;
      } else if (isSpace(byte)) {
        at = this.#dropSpace(at, stop);
      } else if (byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) {
        at = this.#close(state, at);
        state = AFTER_VALUE;
      } else if (state > FIRST_ELEMENT) {
        at = this.#refuseUnexpected(state, at);
      } else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) {
        at = this.#open(at);
        state = byte === OPEN_OBJECT ? FIRST_NAME : FIRST_ELEMENT;
      } else {
        at = byte === MINUS || isDigit(byte) ? this.#readNumber(at) : this.#readLiteral(at);
        state = AFTER_VALUE;
      }
    }
    this.#state = state;
    if (at === STOPPED) return;
    this.at = at;
    if (this.#output !== undefined) this.#copyUpTo(this.#output, at);
  }

  #open(at: number): number {
    if (this.#depth === MAX_DEPTH) {
      this.fault = TOO_DEEP;
      return STOPPED;
    }
    const isObject = this.#input[at] === OPEN_OBJECT;
    this.#closers[++this.#depth] = isObject ? CLOSE_OBJECT : CLOSE_ARRAY;
    if (this.#depth > this.maxDepth) this.maxDepth = this.#depth;
    if (isObject) this.#names.openObject();
    return at + 1;
  }

  #close(state: number, at: number): number {
    const byte = this.#input[at];
    const mayClose = state === AFTER_VALUE || state === FIRST_NAME || state === FIRST_ELEMENT;
    if (!mayClose || byte !== this.#closers[this.#depth]) return this.#refuseUnexpected(state, at);
    if (byte === CLOSE_OBJECT) {
      if (state === AFTER_VALUE) this.#endMember(at);
      this.#names.closeObject();
    }
    this.#depth--;
    return at + 1;
  }

  #addName(end: number): void {
    const output = this.#output;
    if (output !== undefined) this.#copyUpTo(output, end);
    const names = this.#names;
    const first = names.add(output ?? this.#input, this.#nameStart, this.#toCompact(end));
    if (first === 0) return;
    this.duplicates ??= new Duplicates(this.#input.length);
    this.duplicates.mark(names.startOf(first), this.#nameStart);
    this.duplicates.setEnd(names.startOf(first), names.endOf(first));
  }

  #endMember(at: number): void {
    this.duplicates?.setEnd(this.#names.lastStart, this.#toCompact(at));
  }

  #dropSpace(start: number, stop: number): number {
    if (this.#output === undefined) return this.#askForOutput(start);
    this.#copyUpTo(this.#output, start);
    let at = start + 1;
    while (at < stop && isSpace(this.#input[at] as number)) at++;
    this.#copiedTo = at;
    return at;
  }

  #readLiteral(start: number): number {
    const first = this.#input[start];
    const literal = first === TRUE[0] ? TRUE : first === FALSE[0] ? FALSE : NULL;
    for (let i = 0; i < literal.length; i++) {
      if (this.#byteAt(start + i) !== literal[i]) return this.#refuseUnexpected(VALUE, start);
    }
    return start + literal.length;
  }

  #readNumber(start: number): number {
    const first = this.#input[start] === MINUS ? start + 1 : start;
    let at = this.#byteAt(first) === ZERO ? first + 1 : this.#readDigits(first);
    if (at === STOPPED) return at;
    let exponent = at - first;
    if (this.#byteAt(at) === POINT) at = this.#readDigits(at + 1);
    if (at !== STOPPED && (this.#byteAt(at) | LOWER_CASE_BIT) === LETTER_E) {
      const sign = this.#byteAt(at + 1);
      const digitsStart = sign === MINUS || sign === PLUS ? at + 2 : at + 1;
      at = this.#readDigits(digitsStart);
      // Overestimate the exponent instead of parsing it. If the estimate is too large, the number is checked exactly below.
      if (sign !== MINUS) exponent += at - digitsStart <= 2 ? 99 : MAX_SAFE_EXPONENT;
    }
    if (at === STOPPED) return at;
    if (at - start > MAX_NUMBER_BYTES) return this.#refuse(`number longer than ${MAX_NUMBER_BYTES} bytes`, start);
    if (exponent <= MAX_SAFE_EXPONENT || Number.isFinite(Number(this.#input.toString("latin1", start, at)))) return at;
    return this.#refuse("number out of range", start);
  }

  /** Reads one or more digits, and returns the offset after them. Stops early once the number exceeds MAX_NUMBER_BYTES. */
  #readDigits(start: number): number {
    const input = this.#input;
    const stop = Math.min(input.length, start + MAX_NUMBER_BYTES + 1);
    let at = start;
    while (at < stop && isDigit(input[at] as number)) at++;
    return at > start ? at : this.#refuse("expected a digit", start);
  }

  /** Reads an escape or a character that is not ASCII. */
  #readSpecial(at: number): number {
    const byte = this.#input[at] as number;
    if (byte === BACKSLASH) return isShortEscape(this.#byteAt(at + 1)) ? at + 2 : this.#readOtherEscape(at);
    if (byte < SPACE) return this.#refuse("expected an escape instead of the control character", at);
    // The second byte's range excludes overlong forms, surrogates and values above U+10FFFF (RFC 3629, section 4).
    const second = this.#byteAt(at + 1);
    const low = byte === 0xe0 ? 0xa0 : byte === 0xf0 ? 0x90 : 0x80;
    const high = byte === 0xed ? 0x9f : byte === 0xf4 ? 0x8f : 0xbf;
    const end = at + (byte < 0xe0 ? 2 : byte < 0xf0 ? 3 : 4);
    let isValid = byte >= 0xc2 && byte <= 0xf4 && second >= low && second <= high;
    for (let i = at + 2; i < end; i++) isValid &&= (this.#byteAt(i) & 0xc0) === 0x80;
    return isValid ? end : this.#refuse("expected valid UTF-8", at);
  }

  #readOtherEscape(at: number): number {
    if (this.#byteAt(at + 1) === SLASH) return this.#rewrite(at, at + 2, SLASH);
    const unit = this.#readCodeUnit(at);
    if (unit < 0) return this.#refuse("expected a valid escape", at);
    const isLowerCase = (this.#byteAt(at + 5) & LOWER_CASE_BIT) !== 0;
    if (needsHexEscape(unit) && isLowerCase) return at + 6;
    if (unit < 0xd800 || unit > 0xdfff) return this.#rewrite(at, at + 6, unit);
    const next = this.#readCodeUnit(at + 6);
    if (unit > 0xdbff || next < 0xdc00 || next > 0xdfff) return this.#refuse("expected a complete surrogate pair", at);
    return this.#rewrite(at, at + 12, 0x10000 + ((unit - 0xd800) << 10) + (next - 0xdc00));
  }

  /** Returns the value of the \u escape at `at`, or a negative number if there is no valid one. */
  #readCodeUnit(at: number): number {
    const input = this.#input;
    return at + 6 <= input.length && input[at] === BACKSLASH && input[at + 1] === LETTER_U
      ? readHex4(input, at + 2)
      : -1;
  }

  /** Replaces the escape in `[start, end)` with the character's canonical form. */
  #rewrite(start: number, end: number, codePoint: number): number {
    if (this.#output === undefined) return this.#askForOutput(start);
    this.#copyUpTo(this.#output, start);
    this.#outputLength = writeCharacter(this.#output, this.#outputLength, codePoint);
    this.#copiedTo = end;
    return end;
  }

  #askForOutput(at: number): number {
    this.at = at;
    this.needsOutput = true;
    return STOPPED;
  }

  #copyUpTo(output: Buffer, at: number): void {
    this.#outputLength = copyRange(this.#input, this.#copiedTo, at, output, this.#outputLength);
    this.#copiedTo = at;
  }

  /** Converts an input offset to an offset in the compact text. `at` must be at least `#copiedTo`. */
  #toCompact(at: number): number {
    return at - this.#copiedTo + this.#outputLength;
  }

  /** Returns the input byte at `at`. Past the end it returns 0, a byte that is never valid in JSON. */
  #byteAt(at: number): number {
    return at < this.#input.length ? (this.#input[at] as number) : 0;
  }

  #refuseUnexpected(state: number, at: number): number {
    return this.#refuse(`expected ${this.#describeExpected(state)}`, at);
  }

  #describeExpected(state: number): string {
    if (state <= FIRST_ELEMENT) return "value";
    if (state <= FIRST_NAME) return "a member name in double quotes";
    if (state === NAME_SEPARATOR) return "':'";
    if (state !== AFTER_VALUE) return "a closing quote";
    return this.#depth === 0 ? "no more text" : `',' or '${String.fromCharCode(this.#closers[this.#depth] as number)}'`;
  }

  #refuse(problem: string, at: number): number {
    this.fault = new JsonFault(`${problem} at offset ${at} of the JSON text`);
    return STOPPED;
  }
}

/** Returns the offset of the next quote, backslash, control character or non-ASCII byte, or `stop`. */
function skipPlain(input: Buffer, start: number, stop: number): number {
  let at = start;
  for (; at + 4 <= stop; at += 4) {
    const front = (IS_PLAIN[input[at] as number] as number) & (IS_PLAIN[input[at + 1] as number] as number);
    const back = (IS_PLAIN[input[at + 2] as number] as number) & (IS_PLAIN[input[at + 3] as number] as number);
    if ((front & back) === 0) break;
  }
  while (at < stop && IS_PLAIN[input[at] as number] === 1) at++;
  return at;
}

function isSpace(byte: number): boolean {
  return byte <= SPACE && (byte === SPACE || byte === 0x0a || byte === 0x0d || byte === 0x09);
}

function isDigit(byte: number): boolean {
  return byte >= ZERO && byte <= NINE;
}
