/**
 * What the sketches of recency and frequency share: one byte a cell, two cells a key, and a size that follows the number of
 * keys up to a limit. Keys that share cells can only look more used than they are. Pure.
 */

const CELLS_A_KEY = 8;
const MIN_CELLS = 32 * 1024;
const MAX_CELLS = 2 ** 30;

export interface UseSketch {
  /** Notes a use of the key with this unsigned 32-bit hash. */
  touch(hash: number, nowMs: number): void;
  /** The key with the lowest rank is evicted first. A use never lowers it. */
  rankOf(hash: number): number;
  /** A positive number that grows as keys of this rank are less worth keeping. Nodes compare it. */
  coldnessOf(rank: number, nowMs: number): number;
  /** Adapts to so many keys, within so many bytes. */
  fit(keyCount: number, limitBytes: number): void;
}

export class SketchCells {
  readonly bytes: Uint8Array;
  readonly #shift: number;

  /** @param count a power of two. */
  constructor(count = MIN_CELLS) {
    this.bytes = new Uint8Array(count);
    this.#shift = 32 - Math.log2(count);
  }

  first(hash: number): number {
    return hash & (this.bytes.length - 1);
  }

  second(hash: number): number {
    return Math.imul(hash ^ (hash >>> 15), 0x9e3779b1) >>> this.#shift;
  }

  /** Empty cells of a better size. Undefined where these are good enough, since a change loses history. */
  resized(keyCount: number, limitBytes: number): SketchCells | undefined {
    const { length } = this.bytes;
    const most = Math.max(MIN_CELLS, Math.min(MAX_CELLS, 2 ** Math.floor(Math.log2(limitBytes))));
    const wanted = Math.min(most, Math.max(MIN_CELLS, 2 ** Math.ceil(Math.log2(CELLS_A_KEY * keyCount))));
    const isTooSmall = wanted >= 4 * length || (wanted > length && wanted === most);
    return isTooSmall || length > most || length >= 16 * wanted ? new SketchCells(wanted) : undefined;
  }
}
