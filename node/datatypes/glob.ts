/**
 * Matches glob patterns on bytes, as Redis does for KEYS, SCAN MATCH and CONFIG GET:
 * - `*` matches any number of bytes, and `?` matches one byte.
 * - `[abc]` and `[^a-z]` match one byte of a class. If the `]` is missing, the class extends to the end of the pattern.
 * - `\x` matches x. A `\` at the end of the pattern matches itself.
 * - The empty text matches only the empty pattern.
 *
 * Everything except `*` matches exactly one byte, so the matcher needs to backtrack only to the last `*`.
 * The time is thus at most pattern length × text length. A recursive matcher would take exponential time for `a*a*a*…b`.
 */

const STAR = 42;
const QUESTION = 63;
const OPEN = 91;
const CLOSE = 93;
const CARET = 94;
const BACKSLASH = 92;
const DASH = 45;

/** The bytes `buf[start, end)`, such as a command's argument or a View. */
export interface ByteRange {
  readonly buf: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** A work budget for matching. One step is about one byte comparison, and the budget is exhausted below 0. */
export interface GlobWork {
  leftSteps: number;
}

/** Whether `text` matches `pattern`. If the budget `work` is given and runs out, it returns false. */
export function matchesGlob(pattern: ByteRange, text: ByteRange, work?: GlobWork): boolean {
  if (work !== undefined) work.leftSteps -= pattern.end - pattern.start;
  const bytes = pattern.buf;
  const patternEnd = pattern.end;
  let at = pattern.start;
  let textAt = text.start;
  let afterStar = -1;
  let starText = 0;
  while (textAt < text.end) {
    if (at < patternEnd && bytes[at] === STAR) {
      while (at < patternEnd && bytes[at] === STAR) at++;
      if (at === patternEnd) return true;
      afterStar = at;
      starText = textAt;
      continue;
    }
    const next = at < patternEnd ? matchElement(bytes, at, patternEnd, text.buf[textAt] as number) : -1;
    if (next >= 0) {
      at = next;
      textAt++;
    } else if (afterStar >= 0) {
      if (work !== undefined) {
        work.leftSteps -= (bytes[at] === OPEN ? patternEnd : at + 1) - afterStar;
        if (work.leftSteps < 0) return false;
      }
      at = afterStar;
      textAt = ++starText;
    } else return false;
  }
  if (text.end > text.start) while (at < patternEnd && bytes[at] === STAR) at++;
  return at === patternEnd;
}

/** Whether the pattern is exactly `*`, so that KEYS and SCAN can skip matching. */
export function matchesAll(pattern: ByteRange): boolean {
  return pattern.end - pattern.start === 1 && pattern.buf[pattern.start] === STAR;
}

/** The bytes with which all matches of a pattern begin. */
export interface LiteralPrefix {
  readonly prefix: Buffer;
  /**
   * What the pattern allows after the prefix: `nothing` for `abc`, `anything` for `abc*`, and `something` for `abc?d`.
   * For `something`, the caller must check each candidate with `matchesGlob`.
   */
  readonly rest: "nothing" | "anything" | "something";
}

/** Returns a pattern's literal prefix, which ends at the first wildcard or class, or after `maxBytes` bytes. */
export function readLiteralPrefix(pattern: ByteRange, maxBytes: number): LiteralPrefix {
  const { buf, end } = pattern;
  const bytes = Buffer.allocUnsafe(Math.min(maxBytes, end - pattern.start));
  let length = 0;
  let at = pattern.start;
  while (at < end && length < maxBytes && buf[at] !== STAR && buf[at] !== QUESTION && buf[at] !== OPEN) {
    if (buf[at] === BACKSLASH && at + 1 < end) at++;
    bytes[length++] = buf[at++] as number;
  }
  const prefix = bytes.subarray(0, length);
  if (at === end) return { prefix, rest: "nothing" };
  return { prefix, rest: at + 1 === end && buf[at] === STAR ? "anything" : "something" };
}

/**
 * Matches `byte` against the pattern element at `start`, which is not `*`.
 * Returns the offset of the next element, or -1 on a mismatch.
 */
function matchElement(pattern: Uint8Array, start: number, end: number, byte: number): number {
  const element = pattern[start] as number;
  if (element === QUESTION) return start + 1;
  if (element === OPEN) return matchClass(pattern, start + 1, end, byte);
  const literal = element === BACKSLASH && start + 1 < end ? start + 1 : start;
  return pattern[literal] === byte ? literal + 1 : -1;
}

function matchClass(pattern: Uint8Array, start: number, end: number, byte: number): number {
  let at = start;
  const isNegated = at < end && pattern[at] === CARET;
  if (isNegated) at++;
  let isMatch = false;
  while (at < end && pattern[at] !== CLOSE) {
    const first = pattern[at] as number;
    if (first === BACKSLASH && at + 1 < end) {
      if (pattern[at + 1] === byte) isMatch = true;
      at += 2;
    } else if (at + 2 < end && pattern[at + 1] === DASH) {
      const last = pattern[at + 2] as number;
      if (byte >= Math.min(first, last) && byte <= Math.max(first, last)) isMatch = true;
      at += 3;
    } else {
      if (first === byte) isMatch = true;
      at++;
    }
  }
  if (isMatch === isNegated) return -1;
  return Math.min(at + 1, end);
}
