/**
 * Finds the boundaries of replies in RESP bytes, for joining and splitting them.
 * The bytes come from our own nodes and are trusted, so an incomplete reply is a bug.
 */

import { assert } from "../base/assert.ts";

const CR = 13;
const MINUS = 45;
const ERROR_TYPE = 45;
const NIL_TYPE = 95;
const BULK_TYPE = 36;
const ARRAY_TYPE = 42;

/** The number in the header line that begins at `at`: `*3`, `$-1`, `:12`. */
export function headerNumber(buf: Buffer, at: number): number {
  let index = at + 1;
  const isNegative = buf[index] === MINUS;
  if (isNegative) index++;
  let value = 0;
  for (; buf[index] !== CR; index++) {
    assert(index < buf.length, "a header line ends");
    value = 10 * value + (buf[index] as number) - 48;
  }
  return isNegative ? -value : value;
}

/** Returns the offset just after the CRLF of the line that begins at `at`. */
export function lineEnd(buf: Buffer, at: number): number {
  const cr = buf.indexOf(CR, at);
  assert(cr >= 0, "a line ends");
  return cr + 2;
}

/** Where the reply that begins at `at` ends. */
export function replyEnd(buf: Buffer, at: number): number {
  let left = 1;
  let pos = at;
  while (left > 0) {
    left--;
    const type = String.fromCharCode(buf[pos] as number);
    const behind = lineEnd(buf, pos);
    if (type === "$" || type === "=") {
      const size = headerNumber(buf, pos);
      pos = size < 0 ? behind : behind + size + 2;
      continue;
    }
    if (type === "*" || type === "~" || type === ">") left += Math.max(0, headerNumber(buf, pos));
    if (type === "%") left += 2 * headerNumber(buf, pos);
    pos = behind;
  }
  return pos;
}

/** Whether the reply is an error. */
export function isErrorReply(buf: Buffer): boolean {
  return buf[0] === ERROR_TYPE;
}

const OUTCOME_UNKNOWN = "-ERR outcome unknown";

/**
 * Returns the error to report for a command that was split into parts, if any part failed.
 * `outcome unknown` takes priority, because that part may still be executed.
 */
export function chooseError(replies: readonly Buffer[]): Buffer | undefined {
  const errors = replies.filter(isErrorReply);
  return errors.find((error) => error.toString("latin1", 0, OUTCOME_UNKNOWN.length) === OUTCOME_UNKNOWN) ?? errors[0];
}

/** Whether the reply is "no value", in either protocol. */
export function isNilReply(buf: Buffer): boolean {
  return buf[0] === NIL_TYPE || ((buf[0] === BULK_TYPE || buf[0] === ARRAY_TYPE) && buf[1] === MINUS);
}
