/**
 * Writes replies as RESP bytes into a buffer that grows and is reused.
 * One writer serves many sessions: each takes the bytes written since its `mark`.
 * With `protocol` 2, RESP3 types fall back to their RESP2 form (maps and sets to arrays, doubles to bulk strings, …).
 * Source: the RESP specification, redis.io/docs/latest/develop/reference/protocol-spec.
 *
 * Any command is aborted as soon as its reply exceeds `maxReplyBytes` or its client's output limit.
 * This is needed because a short command can request more than fits in memory (SRANDMEMBER, MGET with a repeated key, EXEC).
 */

import { OperatingError } from "../base/errors.ts";
import { lackOfMemory } from "./memory-shortage.ts";
import { formatShortestDouble } from "./shortest-double.ts";
import type { WorkingMemory } from "./working-memory.ts";

const INITIAL_BYTES = 64 * 1024;
/** The largest buffer that `clear` keeps for reuse. It is enough for one turn of a thousand connections. */
const KEPT_BYTES = 4 * 1024 * 1024;
/**
 * The internal error that aborts a reply at the client's hard output limit.
 * The client never sees it: as in Redis, its connection is closed instead.
 */
export const OUTPUT_LIMIT_TEXT = "ERR the reply exceeds the hard limit of client-output-buffer-limit";
const CR = 13;
const LF = 10;
/** Whole numbers of at most this many digits are written digit by digit. */
const SMALL_DIGITS = 9;
/**
 * Strings up to this length are written by a JavaScript loop,
 * which is faster for them than `Buffer.byteLength` and `Buffer.write`.
 */
const SHORT_TEXT_LENGTH = 24;

export type Protocol = 2 | 3;

export class ReplyWriter {
  protocol: Protocol = 2;
  /**
   * Whether the reply is for a table with `redisVersion: "7.4"`. The node that executes a command sets this from the table.
   * It may affect only replies and never data, because a log replay does not know its value.
   */
  isRedis74 = false;
  /** What was written lies in `buf[0, length)`. */
  buf: Buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  length = 0;
  /** The hard output limit of the client whose reply is being written. A caller that sets it must reset it afterwards. */
  outputLimitBytes = Number.POSITIVE_INFINITY;
  /** The offset at which the current size-limited reply began. Infinity between replies. */
  #start = 0;
  /** Where the command and its reply request memory. If the writer is shared, each user must set this before writing. */
  memory: WorkingMemory;
  /** Whether memory limits apply. False during log replay, where a command must never fail for lack of memory. */
  readonly isLimited: boolean;
  /** Throws if there is no memory for a reply of `sizeBytes` (see `checkReplyRoom`). Does nothing unless `isLimited` is set. */
  readonly checkRoom: (sizeBytes: number) => void;

  /**
   * @param options.isLimited Pass false for a log replay.
   * Its replies are discarded, and a limit must not change a command's original outcome.
   */
  constructor(memory: WorkingMemory, options: { readonly isLimited: boolean } = { isLimited: true }) {
    this.memory = memory;
    this.isLimited = options.isLimited;
    this.checkRoom = options.isLimited ? (sizeBytes) => checkReplyRoom(this.memory, sizeBytes) : () => {};
  }

  /** Starts a command's reply. The size limits apply until `end` is called. Returns the position for `rewind`. */
  begin(): number {
    this.#start = this.length;
    return this.length;
  }

  /** Ends a command's reply. Until the next `begin`, no size limit applies, so finished replies from peers can be copied in. */
  end(): void {
    this.#start = Number.POSITIVE_INFINITY;
  }

  /** Returns the current write position. Pass it to `rewind`, or use it as the start of the next reply's bytes. */
  mark(): number {
    return this.length;
  }

  /** Empties the writer, and drops a buffer that has grown beyond KEPT_BYTES. */
  clear(): void {
    this.length = 0;
    this.isRedis74 = false;
    this.#start = Number.POSITIVE_INFINITY;
    if (this.buf.length > KEPT_BYTES) this.buf = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  }

  /** Discards everything written since `mark`, for example when a command is restarted or an EXEC aborts. */
  rewind(mark: number): void {
    this.length = mark;
  }

  /**
   * Moves the bytes from `from` onwards to position `mark` (`mark` ≤ `from`), shifting the bytes in between.
   * This inserts the header of an array whose count is known only after its elements are written.
   */
  putBefore(mark: number, from: number): void {
    const size = this.length - from;
    this.#reserve(size);
    this.buf.copyWithin(mark + size, mark, this.length);
    this.buf.copyWithin(mark, from + size, from + 2 * size);
  }

  /** A simple string: no CR or LF in it. */
  simple(text: string): void {
    this.#line(43, text);
  }

  ok(): void {
    this.#reserve(5);
    const { buf } = this;
    let at = this.length;
    buf[at++] = 43;
    buf[at++] = 79;
    buf[at++] = 75;
    buf[at++] = CR;
    buf[at++] = LF;
    this.length = at;
  }

  /**
   * Writes an error. `text` starts with its code word (`ERR`, `WRONGTYPE`). CR and LF become spaces. The text is encoded as
   * latin1, so that a client's bytes are echoed unchanged. If it has characters above 255, UTF-8 is used instead.
   */
  error(text: string): void {
    this.#line(45, /[\r\n]/.test(text) ? text.replaceAll(/[\r\n]/g, " ") : text, isByteText(text) ? "latin1" : "utf8");
  }

  /** A 64-bit integer: a safe whole number, or a bigint. */
  integer(value: number | bigint): void {
    this.#header(58, value);
  }

  /** A bulk string of the bytes `buf[start, end)`. */
  bulk(buf: Buffer, start = 0, end = buf.length): void {
    this.#header(36, end - start);
    this.raw(buf, start, end);
    this.#crlf();
  }

  /**
   * Opens a bulk string of `sizeBytes`. Write its content with `raw`, and then call `bulkEnd`.
   * It reserves `followingBytes`: the part of the content that will be written before this writer is next cleared.
   */
  bulkBegin(sizeBytes: number, followingBytes = sizeBytes): void {
    this.#header(36, sizeBytes);
    this.#reserve(followingBytes + 2);
  }

  bulkEnd(): void {
    this.#crlf();
  }

  /**
   * Whether `clear` will replace the buffer instead of reusing it. If so, callers may keep slices of it without copying.
   * Check this only after the last write.
   */
  get isBufferDisposable(): boolean {
    return this.buf.length > KEPT_BYTES;
  }

  /** A bulk string of a text as UTF-8. */
  bulkText(text: string): void {
    if (text.length <= SHORT_TEXT_LENGTH && this.#bulkAscii(text)) return;
    const size = Buffer.byteLength(text);
    this.#header(36, size);
    this.#reserve(size + 2);
    this.length += this.buf.write(text, this.length, "utf8");
    this.#crlf();
  }

  /** Writes an ASCII bulk string. For any other text, writes nothing and returns false. */
  #bulkAscii(text: string): boolean {
    let bits = 0;
    for (let i = 0; i < text.length; i++) bits |= text.charCodeAt(i);
    if (bits > 127) return false;
    this.#header(36, text.length);
    this.#reserve(text.length + 2);
    const { buf } = this;
    let at = this.length;
    for (let i = 0; i < text.length; i++) buf[at++] = text.charCodeAt(i);
    this.length = at;
    this.#crlf();
    return true;
  }

  /** "No value" where a bulk string was asked for: `$-1`, or `_` in RESP3. */
  nil(): void {
    this.#none(36);
  }

  /** "No value" where an array was asked for: `*-1`, or `_` in RESP3. */
  nilArray(): void {
    this.#none(42);
  }

  /** Opens an array of `count` replies, which must follow. */
  array(count: number): void {
    this.#header(42, count);
  }

  /** Opens a map of `count` pairs; twice as many replies follow. */
  map(count: number): void {
    if (this.protocol === 3) this.#header(37, count);
    else this.#header(42, 2 * count);
  }

  set(count: number): void {
    this.#header(this.protocol === 3 ? 126 : 42, count);
  }

  push(count: number): void {
    this.#header(this.protocol === 3 ? 62 : 42, count);
  }

  /** A double as the table's version of Redis prints it. */
  doubleText(value: number): string {
    return this.isRedis74 ? formatShortestDouble(value) : formatDouble(value);
  }

  /** Writes a double. Pass `text` for commands in which Redis uses a different number format. */
  double(value: number, text = this.doubleText(value)): void {
    if (this.protocol === 3) this.#line(44, text);
    else this.bulkText(text);
  }

  boolean(value: boolean): void {
    if (this.protocol === 3) this.#line(35, value ? "t" : "f");
    else this.integer(value ? 1 : 0);
  }

  /** A text with a three-letter format (`txt`, `mkd`); a bulk string in RESP2. */
  verbatim(format: string, text: string): void {
    if (this.protocol === 2) {
      this.bulkText(text);
      return;
    }
    const size = Buffer.byteLength(text) + 4;
    this.#header(61, size);
    this.#reserve(size + 2);
    this.length += this.buf.write(`${format}:${text}`, this.length, "utf8");
    this.#crlf();
  }

  /** Ready-made RESP bytes: a forwarded reply, or a part of one. */
  raw(buf: Buffer, start = 0, end = buf.length): void {
    const size = end - start;
    this.#reserve(size);
    if (size <= 24) {
      const out = this.buf;
      let at = this.length;
      for (let i = start; i < end; i++) out[at++] = buf[i] as number;
    } else {
      buf.copy(this.buf, this.length, start, end);
    }
    this.length += size;
  }

  #none(type: number): void {
    this.#reserve(5);
    const { buf } = this;
    let at = this.length;
    if (this.protocol === 3) {
      buf[at++] = 95;
    } else {
      buf[at++] = type;
      buf[at++] = 45;
      buf[at++] = 49;
    }
    buf[at++] = CR;
    buf[at++] = LF;
    this.length = at;
  }

  #line(type: number, text: string, encoding: "utf8" | "latin1" = "utf8"): void {
    this.#reserve(3 * text.length + 3);
    this.buf[this.length++] = type;
    this.length += this.buf.write(text, this.length, encoding);
    this.#crlf();
  }

  #header(type: number, value: number | bigint): void {
    this.#reserve(32);
    this.buf[this.length++] = type;
    if (typeof value === "number" && value >= 0 && value < 10 ** SMALL_DIGITS) this.#digits(value);
    else this.length += this.buf.write(String(value), this.length, "latin1");
    this.#crlf();
  }

  #digits(value: number): void {
    let size = 1;
    for (let limit = 10; value >= limit; limit *= 10) size++;
    let rest = value | 0;
    for (let at = this.length + size - 1; at >= this.length; at--) {
      const next = (rest / 10) | 0;
      this.buf[at] = 48 + rest - 10 * next;
      rest = next;
    }
    this.length += size;
  }

  #crlf(): void {
    this.#reserve(2);
    this.buf[this.length++] = CR;
    this.buf[this.length++] = LF;
  }

  #reserve(sizeBytes: number): void {
    if (this.length + sizeBytes > this.buf.length) this.#grow(sizeBytes);
  }

  /**
   * Enlarges the buffer to fit `sizeBytes` more.
   * @throws OperatingError `CommandRefused` if the current reply may not grow.
   * That reply is discarded, and earlier replies are kept.
   */
  #grow(sizeBytes: number): void {
    const needed = this.length + sizeBytes;
    const refusal = this.#requestGrowth(needed - this.#start);
    const isTooLong = refusal !== undefined;
    if (isTooLong) this.length = this.#start;
    const old = this.buf;
    // Double the buffer, but cap it at the output limit. The limit is checked only when the buffer grows, so a much larger buffer
    // would let a reply exceed it unnoticed.
    const doubled = Math.min(2 * old.length, this.#start + this.outputLimitBytes);
    this.buf = Buffer.allocUnsafeSlow(isTooLong ? this.length + INITIAL_BYTES : Math.max(needed, doubled));
    old.copy(this.buf, 0, 0, this.length);
    // Free a large old buffer immediately. Until the next garbage collection, the reply would otherwise take twice its memory.
    if (old.length > KEPT_BYTES && old.buffer instanceof ArrayBuffer) old.buffer.transfer(0);
    if (isTooLong) throw refusal;
  }

  #requestGrowth(replyBytes: number): OperatingError | undefined {
    if (replyBytes > this.outputLimitBytes) return outputLimitPassed();
    return this.isLimited ? requestRoom(this.memory, replyBytes) : undefined;
  }
}

/** Tries to make room for a reply of `sizeBytes`. Returns the refusal if that fails. */
function requestRoom(memory: WorkingMemory, sizeBytes: number): OperatingError | undefined {
  if (sizeBytes > memory.maxReplyBytes) return replyTooLong(memory);
  return sizeBytes <= KEPT_BYTES || memory.tryMakeRoom(sizeBytes)
    ? undefined
    : lackOfMemory(memory, "the reply", sizeBytes);
}

/**
 * Checks that a command may use `sizeBytes` to prepare its result. The limits for replies apply.
 * @throws OperatingError `CommandRefused`
 */
export function checkReplyRoom(memory: WorkingMemory, sizeBytes: number): void {
  const refusal = requestRoom(memory, sizeBytes);
  if (refusal !== undefined) throw refusal;
}

export function outputLimitPassed(): OperatingError {
  return new OperatingError("CommandRefused", OUTPUT_LIMIT_TEXT);
}

export function replyTooLong(memory: WorkingMemory): OperatingError {
  const text = `ERR the reply is too large for this node's memory (at most ${memory.maxReplyBytes} bytes): ask for less at once`;
  return new OperatingError("CommandRefused", text);
}

/** JavaScript prints integers below this exactly, in at most 16 digits, just as `%.17g` does. */
const EXACT_INTEGERS = 2 ** 53;
/** Fast path: a multiple of 2^-10 below 2^16 has at most 15 decimal digits. JavaScript prints all of them, just as `%.17g` does. */
const EXACT_SCALE = 2 ** 10;
const EXACT_FRACTIONS = 2 ** 16;
/** Significant digits that Redis 7.0 prints: C's `%.17g`. */
const DIGITS = 17;
/** How many decimals are printed to distinguish an exact rounding tie from a near tie. */
const MANY_DIGITS = 60;

/** A double as Redis 7.0 prints it: C's `%.17g`, or `inf`, `-inf`, `nan`. 0.1 is 0.10000000000000001. */
export function formatDouble(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return "inf";
  if (value === Number.NEGATIVE_INFINITY) return "-inf";
  if (Number.isNaN(value)) return "nan";
  if (value < 0 || Object.is(value, -0)) return `-${formatDouble(-value)}`;
  const isExact = Number.isInteger(value) ? value < EXACT_INTEGERS : value < EXACT_FRACTIONS;
  if (isExact && Number.isInteger(value * EXACT_SCALE)) return String(value);
  const rounded = value.toExponential(DIGITS - 1);
  const exponent = Number(rounded.slice(DIGITS + 2));
  const scientific = roundTieToEven(value, exponent, rounded);
  const digits = `${scientific[0]}${scientific.slice(2, DIGITS + 1)}`;
  if (exponent >= DIGITS || exponent < -4) {
    const power = String(Math.abs(exponent)).padStart(2, "0");
    return `${withPoint(digits, 1)}e${exponent < 0 ? "-" : "+"}${power}`;
  }
  return exponent >= 0 ? withPoint(digits, exponent + 1) : withPoint("0".repeat(-exponent) + digits, 1);
}

/**
 * Makes rounding to 17 digits match C's printf. If `value` lies exactly halfway, JavaScript rounds up, but C rounds to even.
 * Such a tie has exactly 18 significant digits. A binary fraction with n places also has n decimal places.
 * So most values are ruled out cheaply, by testing the number of binary places.
 */
function roundTieToEven(value: number, exponent: number, rounded: string): string {
  const isEven = (rounded.charCodeAt(DIGITS) & 1) === 0;
  if (isEven || !Number.isInteger(value * 2 ** (DIGITS - exponent))) return rounded;
  const exact = value.toExponential(MANY_DIGITS);
  const isTie = /^50*e/.test(exact.slice(DIGITS + 1));
  return isTie ? exact.slice(0, DIGITS + 1) + exact.slice(exact.indexOf("e")) : rounded;
}

/** Inserts a decimal point after `wholeDigits` digits, and strips the fraction's trailing zeros. */
function withPoint(digits: string, wholeDigits: number): string {
  let end = digits.length;
  while (end > wholeDigits && digits.charCodeAt(end - 1) === 48) end--;
  return end === wholeDigits
    ? digits.slice(0, end)
    : `${digits.slice(0, wholeDigits)}.${digits.slice(wholeDigits, end)}`;
}

/** Whether the text can be encoded as latin1, that is, has no character above 255. */
function isByteText(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 255) return false;
  return true;
}
