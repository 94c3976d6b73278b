/**
 * Removes duplicate object members from a compact JSON text. The last value wins, at the position of the first:
 * `{"a":1,"b":2,"a":3}` becomes `{"a":3,"b":2}`.
 * The validator marks the duplicates. A second pass then copies each byte at most once, however deeply they are nested.
 */

import { copyRange } from "../../../base/bytes/bytes.ts";
import { isPauseDue, PAUSE_BYTES, type Steps } from "../../../base/steps.ts";

/**
 * `offset >> CELL_SHIFT` converts the text offset of an object member to its "cell", its index in the arrays of `Duplicates`.
 * Members begin at least 4 bytes apart, so no two share a cell.
 */
const CELL_SHIFT = 2;
const CELL_MASK = 3;
const DROPPED = -1;

/** A range [from, to) of the text that is still to be copied. `cell` is the next index of `#sources` to check for a duplicate. */
interface Run {
  from: number;
  cell: number;
  readonly to: number;
}

export class Duplicates {
  /**
   * What to do with each object member, indexed by `offset >> CELL_SHIFT`:
   * - 0: keep it.
   * - DROPPED: remove it.
   * - A positive number: replace it with the later duplicate at that offset.
   */
  readonly #sources: Int32Array;
  /**
   * The end offset of each duplicated member, indexed by `start >> 2`.
   * It is packed as `(end << 2) | (start & 3)`, to keep the two bits of `start` that the index drops.
   */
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
      // Also check for a member that begins exactly at `stop`. If it is dropped, the comma at `stop - 1` must not be copied.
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
