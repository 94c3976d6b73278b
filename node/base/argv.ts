/**
 * The arguments of one command, as byte ranges of one buffer. No strings or slices are allocated.
 * The decoder, the log and the peer link all produce this form, so the same code executes their commands.
 * Lifetime: an Argv from a decoder is valid until the next command is decoded. Call `own()` to keep it longer.
 */

import { copyRange } from "./bytes/bytes.ts";

/** Allocating a typed array is expensive, so short-lived copies store their offsets in a shared pool of this length. */
const POOL_LENGTH = 2048;
const MAX_POOLED_ARGUMENTS = 32;
let pool = new Int32Array(POOL_LENGTH);
let pooledLength = 0;

/**
 * The ACL user on whose behalf a script runs. It includes the user's rules, so that the node that runs the script can enforce
 * them without looking them up in its own topology.
 */
export interface ScriptCaller {
  readonly login: string;
  /** The user's ACL rules in stored form, as the client's node knew them when it accepted the command. */
  readonly rules: string;
  readonly clientId: number;
}

export class Argv {
  buf: Buffer;
  /** Number of arguments, the command's name included. */
  count: number;
  /** The start and end of each argument, beginning at index `base`. The array is reused, so it can be longer than needed. */
  offsets: Int32Array;
  /** The index in `offsets` of the first argument. It is 0 unless `shared` or `unfilled` created this Argv. */
  base = 0;
  /** The numbered database that the command runs in. Code that builds another command from this one must copy this field. */
  database = 0;
  /** For a script command such as EVAL or FCALL, the ACL user who sent it. Code that copies the Argv must copy this field. */
  caller: ScriptCaller | undefined = undefined;

  constructor(buf: Buffer = Buffer.alloc(0), capacity: number | Int32Array = 16) {
    this.buf = buf;
    this.count = 0;
    this.offsets = typeof capacity === "number" ? new Int32Array(2 * capacity) : capacity;
  }

  /** Removes all arguments. Arguments that are pushed afterwards refer to `buf`. */
  reset(buf: Buffer): void {
    this.buf = buf;
    this.count = 0;
  }

  /** Adds an argument that lies at `buf[start, end)`. */
  push(start: number, end: number): void {
    const at = 2 * this.count;
    if (at === this.offsets.length) {
      const grown = new Int32Array(2 * this.offsets.length);
      grown.set(this.offsets);
      this.offsets = grown;
    }
    this.offsets[at] = start;
    this.offsets[at + 1] = end;
    this.count++;
  }

  set(index: number, start: number, end: number): void {
    this.offsets[this.base + 2 * index] = start;
    this.offsets[this.base + 2 * index + 1] = end;
  }

  start(index: number): number {
    return this.offsets[this.base + 2 * index] as number;
  }

  end(index: number): number {
    return this.offsets[this.base + 2 * index + 1] as number;
  }

  lengthOf(index: number): number {
    return this.end(index) - this.start(index);
  }

  /** A view of argument `index`: shares the buffer's memory and lifetime. */
  view(index: number): Buffer {
    return this.buf.subarray(this.start(index), this.end(index));
  }

  /** Argument `index` as text, one character a byte: for names, options and numbers, which are ASCII. */
  text(index: number): string {
    return this.buf.toString("latin1", this.start(index), this.end(index));
  }

  /** Bytes of all arguments together. */
  sizeBytes(): number {
    let total = 0;
    const { offsets, base } = this;
    for (let at = base + 2 * this.count; at > base; at -= 2)
      total += (offsets[at - 1] as number) - (offsets[at - 2] as number);
    return total;
  }

  /** Returns a copy whose arguments are packed into a new buffer. */
  own(): Argv {
    const packed = Buffer.allocUnsafe(this.sizeBytes());
    const copy = new Argv(packed, Math.max(1, this.count));
    copy.database = this.database;
    copy.caller = this.caller;
    let at = 0;
    for (let i = 0; i < this.count; i++) {
      const from = at;
      at = copyRange(this.buf, this.start(i), this.end(i), packed, at);
      copy.push(from, at);
    }
    return copy;
  }

  /**
   * Returns a copy that shares the buffer. It keeps the whole buffer alive, so hold it only briefly.
   * The buffer must never be overwritten, which is true of the decoder's buffers. Do not call `push` on the copy.
   */
  shared(): Argv {
    const { count, offsets, base } = this;
    const copy = Argv.unfilled(this.buf, count);
    copy.database = this.database;
    copy.caller = this.caller;
    for (let at = 0; at < 2 * count; at++) copy.offsets[copy.base + at] = offsets[base + at] as number;
    return copy;
  }

  /** Builds the Argv of a new command from `parts`, in the same numbered database as this one. */
  derive(...parts: readonly (string | Buffer | number)[]): Argv {
    const derived = Argv.of(...parts);
    derived.database = this.database;
    return derived;
  }

  /** Returns a short-lived Argv with `count` arguments. The caller must `set` each of them, and must not call `push`. */
  static unfilled(buf: Buffer, count: number): Argv {
    const isPooled = count <= MAX_POOLED_ARGUMENTS;
    if (isPooled && pooledLength + 2 * count > POOL_LENGTH) {
      pool = new Int32Array(POOL_LENGTH);
      pooledLength = 0;
    }
    const argv = new Argv(buf, isPooled ? pool : count);
    argv.count = count;
    if (isPooled) {
      argv.base = pooledLength;
      pooledLength += 2 * count;
    }
    return argv;
  }

  /** An Argv of given parts; strings are UTF-8. For tests, internal commands and rewriting. */
  static of(...parts: readonly (string | Buffer | number)[]): Argv {
    return Argv.join(parts.map((part) => (Buffer.isBuffer(part) ? part : Buffer.from(String(part)))));
  }

  /** Builds a short-lived Argv from latin1 strings, such as `text()` returns. It is much faster than `of`. */
  static ofWords(words: readonly string[]): Argv {
    const argv = Argv.unfilled(Buffer.from(words.join(""), "latin1"), words.length);
    for (let i = 0, at = 0; i < words.length; i++) {
      const end = at + (words[i] as string).length;
      argv.set(i, at, end);
      at = end;
    }
    return argv;
  }

  /** Like `of`, but takes an array, so JavaScript's limit on function arguments does not apply. */
  static join(buffers: readonly Buffer[]): Argv {
    const argv = new Argv(Buffer.concat(buffers), Math.max(1, buffers.length));
    let at = 0;
    for (const part of buffers) {
      argv.push(at, at + part.length);
      at += part.length;
    }
    return argv;
  }
}
