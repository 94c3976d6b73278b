/**
 * An incremental parser for the replies of any Redis server. A `ReplyFormat` defines which RESP2 and RESP3 types are accepted,
 * and which values are built from them.
 *
 * A value's size is unknown until it is fetched, so each reply has a size limit. A larger reply is read to its end and discarded.
 * This bounds memory and keeps the connection usable. No client library offers such a limit.
 */

import { OperatingError } from "../../node/base/errors.ts";

export class ErrorReply {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** A parsed reply. RESP simple strings become strings, and bulk strings become Buffers. */
export type Reply = string | Buffer | number | null | ErrorReply | readonly Reply[];

/**
 * Configures a reply parser: which RESP types it accepts, and how it builds a result from each.
 * `Part` is the result for one RESP value, whether that is a whole reply or an item of an array.
 * The `type` parameters are RESP type characters, such as `$` or `*`.
 */
export interface ReplyFormat<Part> {
  readonly types: string;
  readonly maxLineBytes: number;
  readonly maxDepth: number;
  /**
   * The memory overhead of one parsed RESP value, in bytes.
   * It counts towards the reply's size limit, in addition to the value's data.
   */
  readonly partBytes: number;
  /** The message of the `NotRedis` error, which is thrown for input that this format does not accept. */
  readonly refusal: string;
  readonly nil: Part;
  /**
   * Builds the value for a RESP type that consists of one line, such as a simple string or an error.
   * @param text the line, decoded as latin1.
   */
  line(type: string, text: string): Part;
  /** Builds an integer. @param exact the value, as a string if a number might lose precision. */
  integer(exact: number | string): Part;
  bulk(type: string, bytes: Buffer): Part;
  /** Builds an aggregate reply, such as an array or a map. For a map, `items` alternates between keys and values. */
  aggregate(type: string, items: Part[]): Part;
}

/**
 * The reply format that yields plain values. It accepts RESP2, plus the RESP3 types that client tracking needs: nulls, maps, sets
 * and pushes. Maps, sets and pushes become arrays.
 */
export const PLAIN_REPLIES: ReplyFormat<Reply> = {
  types: "+-:$*_%~>",
  maxLineBytes: 64 * 1024,
  maxDepth: 16,
  partBytes: 96,
  refusal: "its reply is not in the Redis protocol",
  nil: null,
  line: (type, text) => (type === "+" ? text : new ErrorReply(text)),
  integer: Number,
  bulk: (_type, bytes) => bytes,
  aggregate: (_type, items) => items,
};

export interface ReplyReceiver<Part> {
  /** Returns the size limit for the reply that is being parsed. */
  maxBytes(): number;
  /** Called for each complete reply. `reply` is undefined if it exceeded `maxBytes()`. */
  take(reply: Part | undefined): void;
}

const LINE_TYPES = "+-,(#";
const BULK_TYPES = "$=!";
/** An integer with up to this many digits is below 2^53, so a JavaScript number holds it exactly. */
const EXACT_DIGITS = 15;
const LF = 10;
const CR = 13;
const DOLLAR = 0x24;
const MINUS = 0x2d;
const ZERO = 0x30;
const COLON = 0x3a;

export class ReplyParser<Part = Reply> {
  readonly #format: ReplyFormat<Part>;
  readonly #receiver: ReplyReceiver<Part>;
  readonly #arrays: { readonly type: string; readonly items: Part[]; left: number }[] = [];
  #line = "";
  /** The received pieces of the current bulk string. `#bulkLeft` counts its remaining bytes, including the CRLF. */
  #pieces: Buffer[] = [];
  #bulkLeft = 0;
  #bulkType = "$";
  #sizeBytes = 0;
  #isTooLarge = false;

  constructor(format: ReplyFormat<Part>, receiver: ReplyReceiver<Part>) {
    this.#format = format;
    this.#receiver = receiver;
  }

  /** Whether the reply that is arriving has outgrown its limit. */
  get isTooLarge(): boolean {
    return this.#isTooLarge;
  }

  /** Parses the next chunk. Replies may share memory with `chunk`. @throws OperatingError `NotRedis` */
  push(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;)
      at = this.#bulkLeft > 0 ? this.#readBulk(chunk, at) : this.#readCommon(chunk, at) || this.#readLine(chunk, at);
  }

  /**
   * The fast path for parsing an integer or a bulk string that lies entirely within `chunk`.
   * It reads the digits without allocating a string.
   * Returns the offset after the parsed value, or 0 if the caller must use the general path.
   */
  #readCommon(chunk: Buffer, start: number): number {
    const format = this.#format;
    const type = chunk[start];
    if ((type !== COLON && type !== DOLLAR) || this.#line !== "" || this.#arrays.length > format.maxDepth) return 0;
    const isNegative = type === COLON && chunk[start + 1] === MINUS;
    const first = start + (isNegative ? 2 : 1);
    const last = Math.min(first + EXACT_DIGITS, chunk.length - 2);
    let number = 0;
    let at = first;
    for (; at < last; at++) {
      const digit = (chunk[at] as number) - ZERO;
      if (digit < 0 || digit > 9) break;
      number = 10 * number + digit;
    }
    if (at === first || chunk[at] !== CR || chunk[at + 1] !== LF) return 0;
    const end = at + 2 + (type === DOLLAR ? number + 2 : 0);
    if (end > chunk.length) return 0;
    this.#count(type === DOLLAR ? number : 0);
    if (type === DOLLAR) this.#add(format.bulk("$", chunk.subarray(at + 2, end - 2)));
    else this.#add(format.integer(isNegative ? -number : number));
    return end;
  }

  #count(contentBytes: number): void {
    this.#sizeBytes += this.#format.partBytes + contentBytes;
    this.#isTooLarge ||= this.#sizeBytes > this.#receiver.maxBytes();
  }

  #readBulk(chunk: Buffer, at: number): number {
    const size = Math.min(this.#bulkLeft, chunk.length - at);
    const keptBytes = Math.min(size, this.#bulkLeft - 2);
    if (keptBytes > 0 && !this.#isTooLarge) this.#pieces.push(chunk.subarray(at, at + keptBytes));
    this.#bulkLeft -= size;
    if (this.#bulkLeft === 0) {
      const pieces = this.#pieces;
      this.#pieces = [];
      this.#add(this.#format.bulk(this.#bulkType, pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces)));
    }
    return at + size;
  }

  #readLine(chunk: Buffer, at: number): number {
    const found = chunk.indexOf(LF, at);
    const end = found < 0 ? chunk.length : found + 1;
    this.#line += chunk.toString("latin1", at, end);
    const line = this.#line;
    if (line.length > this.#format.maxLineBytes || !this.#format.types.includes(line[0] as string))
      throw this.#notRedis();
    if (found >= 0) {
      this.#line = "";
      this.#takeLine(line[0] as string, line.slice(1, -2));
    }
    return end;
  }

  #takeLine(type: string, text: string): void {
    const format = this.#format;
    const isText = LINE_TYPES.includes(type);
    const isBulk = BULK_TYPES.includes(type);
    const number = isText ? text.length : Number(text);
    if (!Number.isInteger(number) || this.#arrays.length > format.maxDepth) throw this.#notRedis();
    this.#count(isText || isBulk ? Math.max(0, number) : 0);
    if (isText) this.#add(format.line(type, text));
    else if (type === ":") this.#add(format.integer(text));
    else if (number < 0 || type === "_") this.#add(format.nil);
    else if (isBulk) {
      this.#bulkType = type;
      this.#bulkLeft = number + 2;
    } else if (number > 0) this.#arrays.push({ type, items: [], left: "%|".includes(type) ? 2 * number : number });
    else if (type !== "|") this.#add(format.aggregate(type, []));
  }

  #add(part: Part): void {
    let whole = part;
    for (let array = this.#arrays.at(-1); array !== undefined; array = this.#arrays.at(-1)) {
      if (!this.#isTooLarge) array.items.push(whole);
      if (--array.left > 0) return;
      this.#arrays.pop();
      // Drop a RESP3 attribute (type `|`). It is only metadata about the value that follows.
      if (array.type === "|") return;
      whole = this.#format.aggregate(array.type, array.items);
    }
    const reply = this.#isTooLarge ? undefined : whole;
    this.#sizeBytes = 0;
    this.#isTooLarge = false;
    this.#receiver.take(reply);
  }

  #notRedis(): OperatingError {
    return new OperatingError("NotRedis", this.#format.refusal);
  }
}
