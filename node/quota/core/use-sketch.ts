/**
 * The parts that the LRU and LFU sketches share. A sketch tracks key accesses approximately, without storing the keys. Pure.
 * It is an array of one-byte cells, and each key hashes to two of them. The array grows with the number of keys, up to a limit.
 * If keys share a cell, a key can look more used than it is, but never less.
 */

const CELLS_A_KEY = 8;
const MIN_CELLS = 32 * 1024;
const MAX_CELLS = 2 ** 30;

export interface UseSketch {
  /** Notes a use of the key with this unsigned 32-bit hash. */
  touch(hash: number, nowMs: number): void;
  /** Returns a key's rank. The key with the lowest rank is evicted first, and using a key never lowers its rank. */
  rankOf(hash: number): number;
  /** Returns the coldness of a rank: a positive number that nodes can compare. Colder keys are less worth keeping. */
  coldnessOf(rank: number, nowMs: number): number;
  /** Resizes the sketch for `keyCount` keys, within `limitBytes` of memory. */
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

  /**
   * Returns new, empty cells that are sized for `keyCount` keys, or undefined if the current size is close enough.
   * Small differences are ignored, because a resize loses the recorded key accesses.
   */
  resized(keyCount: number, limitBytes: number): SketchCells | undefined {
    const { length } = this.bytes;
    const most = Math.max(MIN_CELLS, Math.min(MAX_CELLS, 2 ** Math.floor(Math.log2(limitBytes))));
    const wanted = Math.min(most, Math.max(MIN_CELLS, 2 ** Math.ceil(Math.log2(CELLS_A_KEY * keyCount))));
    const isTooSmall = wanted >= 4 * length || (wanted > length && wanted === most);
    return isTooSmall || length > most || length >= 16 * wanted ? new SketchCells(wanted) : undefined;
  }
}
