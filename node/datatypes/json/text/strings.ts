/**
 * The strings of compact JSON text. They have one canonical form, so two strings are equal if their bytes are.
 * Only `"`, `\` and the characters below U+0020 are escaped: as \" \\ \b \f \n \r \t, or else as \u00xx in lower case.
 */

import { isPauseDue, PAUSE_BYTES, type Steps } from "../../../base/steps.ts";

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const LETTER_U = 0x75;
const FIRST_PRINTABLE = 0x20;

/** Maps a character to the letter of its two-byte escape, or to 0 if it has none. */
const LETTERS = new Uint8Array(128);
/** Maps the letter of a two-byte escape to its character, or to 0 if there is no such escape. */
const CHARACTERS = new Uint8Array(256);
for (const [letter, character] of Object.entries({
  '"': '"',
  "\\": "\\",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
})) {
  LETTERS[character.charCodeAt(0)] = letter.charCodeAt(0);
  CHARACTERS[letter.charCodeAt(0)] = character.charCodeAt(0);
}
const HEX_DIGITS = Buffer.from("0123456789abcdef");
const HEX_VALUES = new Int8Array(256).fill(-1);
for (const digit of "0123456789abcdefABCDEF") HEX_VALUES[digit.charCodeAt(0)] = Number.parseInt(digit, 16);

/** Whether a backslash and this byte are a canonical escape. */
export function isShortEscape(letter: number): boolean {
  return (CHARACTERS[letter] ?? 0) !== 0;
}

/** Returns the value of the four hex digits at `buf[at]`, or a negative number if any is invalid. */
export function readHex4(buf: Buffer, at: number): number {
  let value = 0;
  for (let i = at; i < at + 4; i++) value = (value << 4) | (HEX_VALUES[buf[i] as number] as number);
  return value;
}

/** Whether the character's canonical form is a \u escape. */
export function needsHexEscape(codePoint: number): boolean {
  return codePoint < FIRST_PRINTABLE && LETTERS[codePoint] === 0;
}

/** Writes a character in its canonical form, which has at most 6 bytes. Returns the offset behind it. */
export function writeCharacter(out: Buffer, start: number, codePoint: number): number {
  let at = start;
  if (codePoint >= 0x80) {
    const tailCount = codePoint < 0x800 ? 1 : codePoint < 0x10000 ? 2 : 3;
    out[at++] = (0xff80 >> tailCount) | (codePoint >> (6 * tailCount));
    for (let i = tailCount - 1; i >= 0; i--) out[at++] = 0x80 | ((codePoint >> (6 * i)) & 0x3f);
  } else if (LETTERS[codePoint] !== 0) {
    out[at++] = BACKSLASH;
    out[at++] = LETTERS[codePoint] as number;
  } else if (codePoint < FIRST_PRINTABLE) {
    out[at++] = BACKSLASH;
    out[at++] = LETTER_U;
    out[at++] = out[at++] = HEX_DIGITS[0] as number;
    out[at++] = HEX_DIGITS[codePoint >> 4] as number;
    out[at++] = HEX_DIGITS[codePoint & 15] as number;
  } else out[at++] = codePoint;
  return at;
}

/** Returns the canonical JSON string, with its quotes, of a short UTF-8 text. Bytes above 127 are copied unchecked. */
export function quoteString(bytes: Uint8Array): Buffer {
  const out = Buffer.allocUnsafe(6 * bytes.length + 2);
  let at = 0;
  out[at++] = QUOTE;
  for (const byte of bytes) {
    if (byte < 0x80) at = writeCharacter(out, at, byte);
    else out[at++] = byte;
  }
  out[at++] = QUOTE;
  return out.subarray(0, at);
}

/**
 * Returns the UTF-8 bytes of the canonical string `text[start, end)`, whose range includes its quotes.
 * Without escapes this is a view of `text`. Decoded strings sort by code point when they are compared as bytes.
 */
export function* decodeString(text: Buffer, start: number, end: number): Steps<Buffer> {
  const body = text.subarray(start + 1, end - 1);
  const isPlain = !body.includes(BACKSLASH);
  if (isPauseDue(body.length >>> 4)) yield;
  if (isPlain) return body;
  const out = Buffer.allocUnsafe(body.length);
  let length = 0;
  for (let at = 0; at < body.length;) {
    const from = at;
    for (const stop = Math.min(body.length, at + PAUSE_BYTES); at < stop;) {
      const byte = body[at++] as number;
      if (byte !== BACKSLASH) out[length++] = byte;
      else if (body[at] !== LETTER_U) out[length++] = CHARACTERS[body[at++] as number] as number;
      else {
        out[length++] = readHex4(body, at + 1);
        at += 5;
      }
    }
    if (isPauseDue(at - from)) yield;
  }
  return out.subarray(0, length);
}
