/** Prints compact JSON text, piece by piece, as it is or with the white space that JSON.GET's options ask for. */

import { PAUSE_BYTES } from "../../../base/steps.ts";

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_ARRAY = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
/** The most bytes that one call of `print` copies if it adds no white space, that is, without a `Layout`. */
const COPY_STEP_BYTES = 256 * 1024;

export interface Layout {
  /** Printed at the start of a line, once per nesting level. */
  readonly indent: Buffer;
  /** Printed before each member, each element, and the closing bracket of a non-empty container. */
  readonly newline: Buffer;
  /** Printed after a member's colon. */
  readonly space: Buffer;
}

export interface Sink {
  raw(buf: Buffer, start: number, end: number): void;
}

export class Printer {
  /** The number of bytes printed so far. */
  sizeBytes = 0;
  readonly #layout: Layout | undefined;
  readonly #sink: Sink | undefined;
  /** A cached newline with the deepest indentation needed so far. Lines with less indentation use a prefix of it. */
  #lineStart: Buffer | undefined;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  #isJustOpened = false;

  /** Without a `sink`, the printer only counts the bytes. */
  constructor(layout: Layout | undefined, sink?: Sink) {
    this.#layout = layout;
    this.#sink = sink;
  }

  /** Prints the next piece of the text, or as much of it as fits between two pauses. Returns the offset that it reached. */
  print(text: Buffer, start: number, end: number): number {
    if (this.#layout !== undefined) return this.#printWithLayout(this.#layout, text, start, end);
    const stop = Math.min(end, start + COPY_STEP_BYTES);
    this.#emit(text, start, stop);
    return stop;
  }

  #printWithLayout(layout: Layout, text: Buffer, start: number, end: number): number {
    const maxBytes = this.sizeBytes + PAUSE_BYTES;
    const stop = Math.min(end, start + PAUSE_BYTES);
    let from = start;
    let at = start;
    for (; at < stop && this.sizeBytes < maxBytes; at++) {
      const byte = text[at];
      if (this.#isInString) {
        this.#isInString = this.#isEscaped || byte !== QUOTE;
        this.#isEscaped = !this.#isEscaped && byte === BACKSLASH;
        continue;
      }
      const isClosing = byte === CLOSE_ARRAY || byte === CLOSE_OBJECT;
      if (isClosing) this.#depth--;
      if (isClosing !== this.#isJustOpened) {
        this.#emit(text, from, at);
        from = at;
        this.#breakLine(layout);
      }
      this.#isJustOpened = byte === OPEN_ARRAY || byte === OPEN_OBJECT;
      this.#isInString = byte === QUOTE;
      if (this.#isJustOpened) this.#depth++;
      if (byte === COMMA || byte === COLON) {
        this.#emit(text, from, at + 1);
        from = at + 1;
        if (byte === COMMA) this.#breakLine(layout);
        else this.#emit(layout.space, 0, layout.space.length);
      }
    }
    this.#emit(text, from, at);
    return at;
  }

  #breakLine({ newline, indent }: Layout): void {
    const sizeBytes = newline.length + this.#depth * indent.length;
    if (this.#lineStart === undefined || this.#lineStart.length < sizeBytes) {
      this.#lineStart = Buffer.concat([newline, ...Array.from({ length: 2 * this.#depth }, () => indent)]);
    }
    this.#emit(this.#lineStart, 0, sizeBytes);
  }

  #emit(buf: Buffer, start: number, end: number): void {
    this.sizeBytes += end - start;
    this.#sink?.raw(buf, start, end);
  }
}
