/**
 * Turns the bytes of one connection into commands, as they come: RESP arrays of bulk strings, and inline commands.
 * Source: the RESP specification, redis.io/docs/latest/develop/reference/protocol-spec; limits and texts as in Redis 7.
 *
 * Grammar
 *   command = array | inline
 *   array   = "*" count CRLF count × ("$" size CRLF bytes CRLF)       count ≤ 0: no command
 *   inline  = words separated by blanks, "…" with \n \r \t \b \a \xHH, '…' with \', up to LF
 * Example: `*2\r\n$3\r\nGET\r\n$1\r\na\r\n` → ["GET", "a"].
 *
 * Invariants
 * 1. However the bytes are cut into chunks, the commands are the same.
 * 2. A command within one chunk is decoded in place. Only commands that span chunks are copied, in linear total time.
 * 3. Buffer space is touched only when input arrives for it, so a size claimed in a header costs no resident memory.
 *    The bytes of a decoded command are never overwritten.
 * 4. After an error nothing more is decoded: the connection must be closed.
 * 5. A line that begins with `POST` or `Host:` is a protocol error. Otherwise a web page, or a server that fetches
 *    untrusted URLs, could send commands inside an HTTP request.
 * 6. A command that is too large is read to its end and dropped, so that its sender gets to read the error.
 */

import { Argv } from "../base/argv.ts";
import { ChunkQueue } from "./chunk-queue.ts";
import { splitInline } from "./inline.ts";
import { commandLimit, type DecoderLimits, FULL_LIMITS } from "./limits.ts";

/**
 * The result of `Decoder.next`.
 * - `command`: `argv` holds the next command.
 * - `more`: another chunk must be fed.
 * - `refused`: a command was dropped. The field `refusal` holds the error text.
 * - `error`: a protocol error. The field `error` holds the error text.
 */
export type Decoded = "command" | "more" | "refused" | "error";

const CR = 13;
const LF = 10;
const STAR = 42;
const DOLLAR = 36;
const MINUS = 45;
const ZERO = 48;
const EMPTY = Buffer.alloc(0);
/** The number in a `*` or `$` header must be shorter than this many bytes. */
const NUMBER_BYTES = 20;
/** How many argument offsets `argv` keeps allocated between commands. A larger Argv is replaced. */
const KEPT_ARGUMENTS = 1024;

/** A command that is expected to reach this size gets its whole buffer early, which avoids a long copy later. */
const LARGE_COMMAND_BYTES = 256 * 1024;
/**
 * A large command's buffer is reserved only once its expected size is at most this many times the bytes received.
 * So a header alone cannot make the node reserve much memory.
 */
const MAX_RESERVE_FACTOR = 64;
/**
 * Extra space in the buffer that is reserved for a large command. The command's last socket read may also contain the start of
 * the next commands.
 */
const SPARE_BYTES = 128 * 1024;

/** The number of arguments that a command may always have. The limit is higher if `commandLimit.bytes / ARGUMENT_BYTES` is higher. */
const LEAST_ARGUMENT_LIMIT = 1024 * 1024;
const ARGUMENT_BYTES = 16;

/** A command that is being dropped. */
interface Dropped {
  /** The command's size according to the headers read so far. */
  sizeBytes: number;
  /** The bytes of the current argument that are still to be skipped, including its CRLF. */
  leftBytes: number;
  readonly describe: (sizeBytes: number) => string;
}

/** The special return values of `#number`. */
const INCOMPLETE = -2;
const INVALID = -3;
const TOO_LONG = -4;

export class Decoder {
  /** The command that `next` found; valid until `next` is called again. */
  argv: Argv = new Argv();
  /** The text of the error reply, once `next` answered `error`. */
  error = "";
  /** The text of the error reply, after `next` answered `refused`. */
  refusal = "";
  limits: DecoderLimits;

  #buf: Buffer = EMPTY;
  /** Bytes of #buf that are filled. */
  #end = 0;
  /** Next byte to look at. */
  #pos = 0;
  /** First byte of the command that is being decoded. */
  #start = 0;
  /** Whether #buf is the decoder's own, with room to append. */
  #isOwned = false;
  /** Arguments of the current array still to come; 0 between commands. */
  #argumentsLeft = 0;
  /** Size of the bulk string whose header was read, or -1. */
  #bulkBytes = -1;
  /** How many bytes after #pos were already searched for a line end without success. */
  #scannedBytes = 0;
  /** Whether `reserve` has sized `#buf` to hold the whole command that is being decoded. */
  #isReserved = false;
  /** Input that follows #buf and has not been appended to it yet. */
  #queue: ChunkQueue | undefined;
  #dropped: Dropped | undefined;

  constructor(limits: DecoderLimits = FULL_LIMITS) {
    this.limits = limits;
  }

  /** Bytes that were fed and not consumed yet. */
  get bufferedBytes(): number {
    return this.#end - this.#start + (this.#queue?.sizeBytes ?? 0);
  }

  /** The filled size of the current buffer, including commands that were already decoded. */
  get heldBytes(): number {
    return this.#end;
  }

  /** The allocated size of the current buffer, including space reserved for the rest of a command, plus any queued input. */
  get reservedBytes(): number {
    return this.#buf.length + (this.#queue?.sizeBytes ?? 0);
  }

  /** Whether `reserve` has already allocated the buffer for the whole of the current large command. */
  get isReserved(): boolean {
    return this.#isReserved;
  }

  /**
   * The size of the buffer that `reserve` would allocate for a partly received large command, or 0 if none is needed yet.
   * Valid after `next` has returned "more".
   */
  get wantedBytes(): number {
    if (this.#argumentsLeft === 0 || this.#dropped !== undefined) return 0;
    const expected = this.#expectedBytes();
    if (expected < LARGE_COMMAND_BYTES || expected > MAX_RESERVE_FACTOR * this.bufferedBytes) return 0;
    const known = this.#knownBytes();
    const roomBytes = this.#buf.length - this.#start;
    // Keep the reserved buffer as long as the arguments announced so far fit. If it must grow and the final size is unknown, ask
    // for at least twice the buffered bytes. Smaller steps would make copying quadratic.
    if (this.#isReserved && known <= roomBytes) return 0;
    if (Math.max(known, Math.min(expected, commandLimit.bytes)) <= roomBytes) return 0;
    const guess = this.#isEndKnown ? known : Math.max(expected, 2 * this.bufferedBytes);
    return Math.max(known, Math.min(guess, commandLimit.bytes)) + SPARE_BYTES;
  }

  get #isEndKnown(): boolean {
    return this.#argumentsLeft === 1 && this.#bulkBytes >= 0;
  }

  /** Allocates the whole buffer for a large command now, which avoids a long copy later. */
  reserve(): void {
    const { wantedBytes } = this;
    if (wantedBytes === 0) return;
    this.#move(wantedBytes);
    this.#isReserved = true;
  }

  /**
   * Discards the partly received command, after `next` has returned "more".
   * Once the rest of it has been skipped, `next` returns "refused", with `text` in `refusal`.
   */
  refuse(text: string): void {
    this.#drop(() => text);
  }

  /** Returns up to `maxBytes` of the buffered input after the command that `next` has just decoded. */
  undecoded(maxBytes: number): Buffer {
    return this.#buf.subarray(this.#pos, Math.min(this.#end, this.#pos + maxBytes));
  }

  /** Adds input. The chunk must not change while commands decoded from it are in use. */
  feed(chunk: Buffer): void {
    if (this.#queue === undefined) this.#append(chunk);
    else this.#queue.push(chunk);
  }

  /**
   * Like `feed`, for when much undecoded input is already buffered. The chunk goes into a queue, so the buffered input need not
   * be copied to a larger buffer.
   */
  enqueue(chunk: Buffer): void {
    this.#queue ??= new ChunkQueue();
    this.#queue.push(chunk);
  }

  #append(chunk: Buffer): void {
    const rest = this.#end - this.#start;
    if (rest === 0) {
      this.#take(chunk, chunk.length, false);
      return;
    }
    if (!this.#isOwned || this.#buf.length - this.#end < chunk.length)
      this.#move(this.#capacityFor(rest + chunk.length));
    chunk.copy(this.#buf, this.#end);
    this.#end += chunk.length;
  }

  /**
   * Copies the current buffer if it is a slice of a pool, so that it does not keep the whole pool alive.
   * Call it when input may stay buffered for long.
   */
  detach(): void {
    const shared = this.#buf;
    if (shared.length === shared.buffer.byteLength) return;
    this.#buf = Buffer.allocUnsafeSlow(shared.length);
    shared.copy(this.#buf, 0, 0, this.#end);
    if (this.argv.buf === shared) this.argv.buf = this.#buf;
  }

  /** Decodes the next command into `argv`. */
  next(): Decoded {
    let got = this.#decode();
    while (got === "more" && this.#queue !== undefined) {
      const chunk = this.#queue.shift();
      if (this.#queue.sizeBytes === 0) this.#queue = undefined;
      if (chunk !== undefined) this.#append(chunk);
      got = this.#decode();
    }
    return got;
  }

  #decode(): Decoded {
    if (this.error !== "") return "error";
    while (this.#argumentsLeft === 0 && this.#dropped === undefined) {
      this.#start = this.#pos;
      if (this.#pos === this.#end) return this.#idle();
      if (this.#buf[this.#pos] !== STAR) {
        const found = this.#inline();
        if (found !== undefined) return found;
        continue;
      }
      const count = this.#number("mbulk");
      if (count === INCOMPLETE) return "more";
      if (count < INCOMPLETE) return "error";
      if (count > 0 && !this.#acceptsCount(count)) return "error";
      if (count > 0) this.#begin(count);
    }
    return this.#dropped === undefined ? this.#bulks() : this.#skip(this.#dropped);
  }

  #bulks(): Decoded {
    const { argv } = this;
    while (this.#argumentsLeft > 0) {
      if (this.#bulkBytes < 0) {
        const size = this.#bulkHeader();
        if (size < 0) return size === INCOMPLETE ? "more" : "error";
        this.#bulkBytes = size;
        const commandBytes = this.#pos - this.#start + size;
        if (commandBytes > this.limits.commandBytes || commandBytes > commandLimit.bytes) {
          return this.#skip(this.#drop((sizeBytes) => tooLargeText(sizeBytes, this.limits)));
        }
      }
      const stop = this.#pos + this.#bulkBytes;
      if (stop + 2 > this.#end) return "more";
      argv.push(this.#pos, stop);
      this.#pos = stop + 2;
      this.#bulkBytes = -1;
      this.#argumentsLeft--;
    }
    this.#start = this.#pos;
    this.#isReserved = false;
    return "command";
  }

  /** Reads the header of a bulk string. Returns its size, or INCOMPLETE. After a protocol error, returns INVALID or TOO_LONG. */
  #bulkHeader(): number {
    if (this.#pos === this.#end) return INCOMPLETE;
    const type = this.#buf[this.#pos] as number;
    if (type !== DOLLAR) {
      this.#fail(`expected '$', got '${String.fromCharCode(type)}'`);
      return INVALID;
    }
    const size = this.#number("bulk");
    if (size <= INCOMPLETE || (size >= 0 && size <= this.limits.bulkBytes)) return size;
    this.#fail(size >= 0 && this.limits.isUnauthenticated ? "unauthenticated bulk length" : "invalid bulk length");
    return INVALID;
  }

  /** Begins to drop the current command, and frees what has arrived of it. */
  #drop(describe: Dropped["describe"]): Dropped {
    const leftBytes = this.#bulkBytes < 0 ? 0 : this.#bulkBytes + 2;
    if (leftBytes > 0) this.#argumentsLeft--;
    this.#dropped = { sizeBytes: this.#pos - this.#start + leftBytes, leftBytes, describe };
    this.#bulkBytes = -1;
    this.argv = new Argv();
    const rest = Buffer.from(this.#buf.subarray(this.#pos, this.#end));
    this.#take(rest, rest.length, false);
    return this.#dropped;
  }

  #skip(dropped: Dropped): Decoded {
    for (;;) {
      const skippedBytes = Math.min(dropped.leftBytes, this.#end - this.#pos);
      dropped.leftBytes -= skippedBytes;
      this.#pos += skippedBytes;
      this.#start = this.#pos;
      if (dropped.leftBytes > 0) return this.#idle();
      if (this.#argumentsLeft === 0) break;
      const size = this.#bulkHeader();
      if (size < 0) return size === INCOMPLETE ? "more" : "error";
      dropped.leftBytes = size + 2;
      dropped.sizeBytes += this.#pos - this.#start + dropped.leftBytes;
      this.#argumentsLeft--;
    }
    this.#dropped = undefined;
    this.refusal = dropped.describe(dropped.sizeBytes);
    return "refused";
  }

  #begin(count: number): void {
    if (this.argv.offsets.length > 2 * KEPT_ARGUMENTS) this.argv = new Argv();
    this.argv.reset(this.#buf);
    this.#argumentsLeft = count;
    if (count <= LEAST_ARGUMENT_LIMIT) return;
    const limit = Math.max(LEAST_ARGUMENT_LIMIT, Math.floor(commandLimit.bytes / ARGUMENT_BYTES));
    if (count > limit) this.#drop(() => tooManyText(count, limit));
  }

  #acceptsCount(count: number): boolean {
    if (count <= this.limits.argumentCount) return true;
    this.#fail(this.limits.isUnauthenticated ? "unauthenticated multibulk length" : "invalid multibulk length");
    return false;
  }

  /** Returns the number in the header line at #pos, and advances past the line. Any negative number is returned as -1. */
  #number(what: "mbulk" | "bulk"): number {
    const buf = this.#buf;
    const limit = Math.min(this.#end - 1, this.#pos + NUMBER_BYTES);
    const first = this.#pos + 1;
    let value = 0;
    for (let at = first; at < limit; at++) {
      const byte = buf[at] as number;
      if (byte === CR) {
        if (at === first || (buf[first] === ZERO && at > first + 1)) return this.#invalid(what);
        this.#pos = at + 2;
        return value;
      }
      const digit = byte - ZERO;
      if (digit < 0 || digit > 9) return this.#unusual(what);
      value = 10 * value + digit;
    }
    return limit === this.#end - 1 ? INCOMPLETE : this.#unusual(what);
  }

  /** The slow path of `#number`, for a header that is negative, not numeric, or very long. */
  #unusual(what: "mbulk" | "bulk"): number {
    const at = this.#buf.subarray(0, this.#end).indexOf(CR, this.#pos + this.#scannedBytes);
    const sizeBytes = (at < 0 ? this.#end : at) - this.#pos;
    if (sizeBytes > this.limits.inlineBytes) {
      this.#fail(`too big ${what} count string`);
      return TOO_LONG;
    }
    if (at < 0 || at + 1 >= this.#end) {
      this.#scannedBytes = sizeBytes;
      return INCOMPLETE;
    }
    this.#scannedBytes = 0;
    if (this.#buf[this.#pos + 1] !== MINUS) return this.#invalid(what);
    if (!/^-[1-9]\d{0,17}$/.test(this.#buf.toString("latin1", this.#pos + 1, at))) return this.#invalid(what);
    this.#pos = at + 2;
    return -1;
  }

  #invalid(what: "mbulk" | "bulk"): number {
    this.#fail(what === "mbulk" ? "invalid multibulk length" : "invalid bulk length");
    return INVALID;
  }

  /** Decodes an inline command. Returns undefined if the line is empty. */
  #inline(): Decoded | undefined {
    const from = this.#pos + this.#scannedBytes;
    const lineEnd = this.#buf.subarray(0, this.#end).indexOf(LF, from);
    if ((lineEnd < 0 ? this.#end : lineEnd) - this.#pos > this.limits.inlineBytes) {
      return this.#fail("too big inline request");
    }
    if (lineEnd < 0) {
      this.#scannedBytes = this.#end - this.#pos;
      return "more";
    }
    const start = this.#pos;
    this.#scannedBytes = 0;
    this.#pos = lineEnd + 1;
    this.#start = this.#pos;
    const stop = lineEnd > start && this.#buf[lineEnd - 1] === CR ? lineEnd - 1 : lineEnd;
    if (!splitInline(this.#buf.subarray(start, stop), this.argv)) return this.#fail("unbalanced quotes in request");
    if (this.argv.count === 0) return undefined;
    return isHttp(this.argv) ? this.#fail("got an HTTP request on the Redis port") : "command";
  }

  /** Releases the buffers once all input is consumed, so that an idle connection holds none. */
  #idle(): Decoded {
    this.#take(EMPTY, 0, false);
    this.argv.reset(EMPTY);
    return "more";
  }

  #take(buf: Buffer, end: number, isOwned: boolean): void {
    this.#buf = buf;
    this.#end = end;
    this.#pos = 0;
    this.#start = 0;
    this.#isOwned = isOwned;
    this.#isReserved = false;
  }

  /** Returns the size of the current command according to the headers read so far. */
  #knownBytes(): number {
    return this.#pos - this.#start + (this.#bulkBytes >= 0 ? this.#bulkBytes + 2 : 0);
  }

  /** Estimates the current command's total size. Unread arguments are assumed to be 25 % longer than the average so far. */
  #expectedBytes(): number {
    const unknownCount = this.#argumentsLeft - (this.#bulkBytes >= 0 ? 1 : 0);
    const readBytes = this.#pos - this.#start;
    return this.#knownBytes() + Math.ceil((1.25 * unknownCount * readBytes) / Math.max(1, this.argv.count));
  }

  /** Returns the buffer size to allocate for `needed` bytes. That is twice `needed`, unless the command is known to end sooner. */
  #capacityFor(needed: number): number {
    const known = this.#knownBytes();
    if (this.#expectedBytes() < LARGE_COMMAND_BYTES) return known >= needed && known < 2 * needed ? known : 2 * needed;
    const whole = known + SPARE_BYTES;
    return this.#isEndKnown && whole >= needed && whole < 2 * needed ? whole : 2 * needed;
  }

  /** Moves the unconsumed rest to a new buffer of our own. */
  #move(capacityBytes: number): void {
    const own = Buffer.allocUnsafeSlow(capacityBytes);
    const rest = this.#end - this.#start;
    this.#buf.copy(own, 0, this.#start, this.#end);
    const shift = this.#start;
    const pos = this.#pos - shift;
    this.#take(own, rest, true);
    this.#pos = pos;
    if (this.#argumentsLeft === 0) return;
    const { argv } = this;
    argv.buf = own;
    for (let i = 0; i < 2 * argv.count; i++) argv.offsets[i] = (argv.offsets[i] as number) - shift;
  }

  #fail(text: string): "error" {
    this.error = `ERR Protocol error: ${text}`;
    return "error";
  }
}

function tooLargeText(sizeBytes: number, { commandBytes }: DecoderLimits): string {
  return commandLimit.bytes < commandBytes
    ? `ERR the command has ${sizeBytes} bytes, and this node's memory allows ${commandLimit.bytes}: send the data in smaller commands, or give the nodes more memory`
    : `ERR the command has ${sizeBytes} bytes, and the limit is ${commandBytes}: send the data in smaller commands`;
}

function tooManyText(count: number, limit: number): string {
  return `ERR the command has ${count} arguments, and this node allows ${limit}: send them in several commands`;
}

function isHttp(line: Argv): boolean {
  const length = line.lengthOf(0);
  return (length === 4 || length === 5) && /^(post|host:)$/i.test(line.text(0));
}
