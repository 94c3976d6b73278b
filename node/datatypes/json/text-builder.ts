/** Joins pieces of JSON text in a buffer whose greatest size is known beforehand. */

import { assert } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";

/** Copying is about 16 times as fast as scanning, so n copied bytes are reported to `isPauseDue` as `n >> COPY_COST_SHIFT`. */
export const COPY_COST_SHIFT = 4;
export const COPY_STEP_BYTES = 256 * 1024;
const COMMA = 0x2c;
const OPEN_BRACE = 0x7b;

export class TextBuilder {
  readonly #buf: Buffer;
  #length = 0;

  constructor(capacityBytes: number) {
    this.#buf = Buffer.allocUnsafe(capacityBytes);
  }

  addByte(byte: number): void {
    this.#buf[this.#length++] = byte;
  }

  /** Adds the comma before the next member or element. Adds nothing at the start of the text, or right after `{`. */
  separate(): void {
    if (this.#length > 0 && this.#buf[this.#length - 1] !== OPEN_BRACE) this.addByte(COMMA);
  }

  *add(text: Buffer, start = 0, end = text.length): Steps {
    for (let from = start; from < end; from += COPY_STEP_BYTES) {
      const to = Math.min(end, from + COPY_STEP_BYTES);
      this.#length = copyRange(text, from, to, this.#buf, this.#length);
      if (isPauseDue((to - from) >>> COPY_COST_SHIFT)) yield;
    }
  }

  /** Returns the built text. A short text is copied, so that it does not keep the unused capacity alive. */
  finish(): Buffer {
    assert(this.#length <= this.#buf.length, "a text fits the capacity of its builder");
    const text = this.#buf.subarray(0, this.#length);
    return text.length < Math.min(this.#buf.length / 2, COPY_STEP_BYTES) ? Buffer.from(text) : text;
  }
}
