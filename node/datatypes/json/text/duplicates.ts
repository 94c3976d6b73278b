/**
 * Removes duplicate members from a compact text: a name keeps its first place and its last value.
 * The validator marks the members, and one more pass copies each byte at most once, however the duplicates are nested.
 */

import { copyRange } from "../../../base/bytes/bytes.ts";
import { isPauseDue, PAUSE_BYTES, type Steps } from "../../../base/steps.ts";

/**
 * A member's "cell" is its index in the arrays of `Duplicates`: its offset divided by 4.
 * Members begin at least 4 bytes apart, so cells are unique.
 */
const CELL_SHIFT = 2;
const CELL_MASK = 3;
const DROPPED = -1;

/** A range of the text that is still to be copied. The search for marked members resumes at `cell`. */
interface Run {
  from: number;
  cell: number;
  readonly to: number;
}

export class Duplicates {
  /** For each member's cell: the offset of the later duplicate that replaces it, DROPPED, or 0 if it is unmarked. */
  readonly #sources: Int32Array;
  /** For each marked member's cell: `(end << 2) | (start & 3)`. */
  readonly #ends: Int32Array;

  constructor(maxBytes: number) {
    this.#sources = new Int32Array((maxBytes >> CELL_SHIFT) + 1);
    this.#ends = new Int32Array(this.#sources.length);
  }

  /** Marks the member at `start` as a duplicate of the member at `firstStart`. The caller must call `setEnd` for both. */
  mark(firstStart: number, start: number): void {
    this.#sources[firstStart >> CELL_SHIFT] = start;
    this.#sources[start >> CELL_SHIFT] = DROPPED;
  }

  /** Records where the member at `start` ends. Does nothing unless the member is marked. */
  setEnd(start: number, end: number): void {
    const cell = start >> CELL_SHIFT;
    if (this.#sources[cell] !== 0) this.#ends[cell] = (end << CELL_SHIFT) | (start & CELL_MASK);
  }

  /** Returns the text without its duplicates, in new memory. */
  *remove(text: Buffer): Steps<Buffer> {
    const out = Buffer.allocUnsafe(text.length);
    const runs: Run[] = [{ from: 0, cell: 0, to: text.length }];
    let length = 0;
    for (let run = runs.at(-1); run !== undefined; run = runs.at(-1)) {
      const { from } = run;
      const stop = Math.min(run.to, from + PAUSE_BYTES);
      // Include the cell of `stop`, because dropping a member also drops the comma before it.
      const lastCell = stop >> CELL_SHIFT;
      let { cell } = run;
      while (cell <= lastCell && this.#sources[cell] === 0) cell++;
      const start = cell > lastCell ? run.to : (cell << CELL_SHIFT) | ((this.#ends[cell] as number) & CELL_MASK);
      if (start >= run.to) {
        length = copyRange(text, from, stop, out, length);
        run.from = stop;
        run.cell = cell;
        if (stop === run.to) runs.pop();
      } else {
        const source = this.#sources[cell] as number;
        length = copyRange(text, from, source === DROPPED ? start - 1 : start, out, length);
        run.from = this.#endOf(start);
        run.cell = (run.from + 1) >> CELL_SHIFT;
        if (source !== DROPPED) runs.push({ from: source, cell: (source >> CELL_SHIFT) + 1, to: this.#endOf(source) });
      }
      if (isPauseDue(Math.min(start, stop) - from)) yield;
    }
    return out.subarray(0, length);
  }

  #endOf(start: number): number {
    return (this.#ends[start >> CELL_SHIFT] as number) >> CELL_SHIFT;
  }
}
