/**
 * Estimates how often each key is used, for LFU eviction, in a fixed amount of memory. Pure.
 * It is a count-min sketch: each key hashes to two counters, and a use raises only the lower one, or both if they are equal.
 * All counters are gradually halved, so that past popularity fades. With N keys, each counter is halved once in 16 × N uses.
 */

import { SketchCells, type UseSketch } from "./use-sketch.ts";

const MAX_COUNT = 255;
const USES_A_KEY = 16;
const MIN_KEYS = 256;

export class FrequencySketch implements UseSketch {
  #cells = new SketchCells();
  /**
   * The counters from before the last resize. A key's first use after the resize continues from its count there.
   * They are dropped once all the new counters have been halved once.
   */
  #former: SketchCells | undefined;
  #sweepStep = this.#stepFor(0);
  #sweepDue = 0;
  #sweepAt = 0;

  touch(hash: number): void {
    const cells = this.#cells;
    const { bytes } = cells;
    const count = Math.min(MAX_COUNT, this.rankOf(hash) + 1);
    const first = cells.first(hash);
    const second = cells.second(hash);
    bytes[first] = Math.max(count, bytes[first] as number);
    bytes[second] = Math.max(count, bytes[second] as number);
    for (this.#sweepDue += this.#sweepStep; this.#sweepDue >= 1; this.#sweepDue--) {
      bytes[this.#sweepAt] = (bytes[this.#sweepAt] as number) >> 1;
      this.#sweepAt = (this.#sweepAt + 1) & (bytes.length - 1);
      if (this.#sweepAt === 0) this.#former = undefined;
    }
  }

  rankOf(hash: number): number {
    return countIn(this.#cells, hash) || (this.#former ? countIn(this.#former, hash) : 0);
  }

  coldnessOf(rank: number): number {
    return 1 / (1 + rank);
  }

  fit(keyCount: number, limitBytes: number): void {
    const resized = this.#cells.resized(keyCount, limitBytes);
    if (resized !== undefined) {
      this.#former = this.#cells;
      this.#cells = resized;
      this.#sweepAt = 0;
    }
    this.#sweepStep = this.#stepFor(keyCount);
  }

  /** Returns how many counters to halve on each key access. This gradual halving makes old accesses count less. */
  #stepFor(keyCount: number): number {
    const { length } = this.#cells.bytes;
    return length / (USES_A_KEY * Math.max(MIN_KEYS, Math.min(keyCount, length / 4)));
  }
}

function countIn(cells: SketchCells, hash: number): number {
  return Math.min(cells.bytes[cells.first(hash)] as number, cells.bytes[cells.second(hash)] as number);
}
