/**
 * When each key was last used, in fixed memory. Time is counted in epochs, each of which ends after a sixteenth of the keys were
 * used. A use writes the epoch into both cells of the key, and the older of the two is its estimate. Pure.
 *
 * Invariant: epoch numbers come round, so a sweep clears each cell before its number is used again.
 */

import { assert } from "../../base/assert.ts";
import { SketchCells, type UseSketch } from "./use-sketch.ts";

/** Epochs are numbered from 1 to this. A cell of 0 knows of no use. */
const EPOCHS = 255;
const EPOCHS_A_TURNOVER = 16;
const MIN_EPOCH_KEYS = 8;
/** The sweep clears cells of this age, and passes each cell within so many epochs. */
const HORIZON_EPOCHS = 160;
const SWEEP_EPOCHS = 64;
/** After a change of size, the former cells answer for keys that the new ones do not know. */
const FORMER_EPOCHS = 28;
/** `noteEvictable` sweeps at most this many cells at once. */
const MAX_SWEPT_CELLS = 256 * 1024;
const UNKNOWN_RANK = -1;
/** Smaller differences of idle time mean nothing between nodes. */
const LEAST_IDLE_MS = 20;

export class RecencySketch implements UseSketch {
  #cells = new SketchCells();
  #former: SketchCells | undefined;
  #formerEpochsLeft = 0;
  #epoch = 1;
  /** By epoch. They differ, so that they can serve as ranks. */
  readonly #startsMs = new Float64Array(EPOCHS + 1);
  /** By epoch: its last use. An epoch lasts long where the same few keys are used again and again. */
  readonly #endsMs = new Float64Array(EPOCHS + 1);
  #epochKeys = MIN_EPOCH_KEYS;
  #usedKeys = 0;
  #sweepAt = 0;

  constructor(nowMs: number) {
    this.#startsMs.fill(nowMs);
    this.#endsMs.fill(nowMs);
  }

  touch(hash: number, nowMs: number): void {
    const cells = this.#cells;
    const { bytes } = cells;
    const first = cells.first(hash);
    const second = cells.second(hash);
    this.#endsMs[this.#epoch] = nowMs;
    if (bytes[first] === this.#epoch && bytes[second] === this.#epoch) return;
    bytes[first] = bytes[second] = this.#epoch;
    this.#advance(1, nowMs);
  }

  /**
   * For policies that may evict only some of the keys. If those are few, they would all be replaced within one epoch, and tie.
   * So an epoch also ends when a sixteenth of them are new.
   */
  noteEvictable(newCount: number, evictableCount: number, nowMs: number): void {
    const usesAKey = (EPOCHS_A_TURNOVER * this.#epochKeys) / evictableCount - 1;
    const most = Math.min(this.#epochKeys - this.#usedKeys, MAX_SWEPT_CELLS / this.#cellsAUse);
    const useCount = Math.round(Math.min(most, newCount * usesAKey));
    if (useCount > 0) this.#advance(useCount, nowMs);
  }

  /** When the epoch of its last use began. */
  rankOf(hash: number): number {
    const epoch = this.#lastEpoch(this.#cells, hash) || (this.#former ? this.#lastEpoch(this.#former, hash) : 0);
    return epoch === 0 ? UNKNOWN_RANK : (this.#startsMs[epoch] as number);
  }

  /** The least time for which keys of this rank have been idle. */
  coldnessOf(rank: number, nowMs: number): number {
    let epoch = this.#epoch;
    for (let age = 1; age < EPOCHS && (this.#startsMs[epoch] as number) > rank; age++) epoch = epoch - 1 || EPOCHS;
    return LEAST_IDLE_MS + Math.max(0, nowMs - (this.#endsMs[epoch] as number));
  }

  fit(keyCount: number, limitBytes: number): void {
    const resized = this.#cells.resized(keyCount, limitBytes);
    if (resized !== undefined) {
      this.#former = this.#cells;
      this.#formerEpochsLeft = FORMER_EPOCHS;
      this.#cells = resized;
      this.#sweepAt = 0;
    }
    // With more keys than cells, the sketch tells only the most recent ones apart.
    const knownKeys = Math.min(keyCount, this.#cells.bytes.length / 2);
    const epochKeys = Math.max(MIN_EPOCH_KEYS, Math.floor(knownKeys / EPOCHS_A_TURNOVER));
    this.#usedKeys = Math.floor((this.#usedKeys * epochKeys) / this.#epochKeys);
    this.#epochKeys = epochKeys;
  }

  get #cellsAUse(): number {
    return Math.ceil(this.#cells.bytes.length / (SWEEP_EPOCHS * this.#epochKeys));
  }

  #advance(useCount: number, nowMs: number): void {
    this.#sweep(useCount * this.#cellsAUse);
    this.#usedKeys += useCount;
    if (this.#usedKeys >= this.#epochKeys) this.#endEpoch(nowMs);
  }

  #lastEpoch(cells: SketchCells, hash: number): number {
    const first = cells.bytes[cells.first(hash)] as number;
    const second = cells.bytes[cells.second(hash)] as number;
    if (first === 0 || second === 0) return 0;
    return this.#ageOf(first) > this.#ageOf(second) ? first : second;
  }

  #ageOf(epoch: number): number {
    return epoch <= this.#epoch ? this.#epoch - epoch : this.#epoch - epoch + EPOCHS;
  }

  #sweep(count: number): void {
    const { bytes } = this.#cells;
    for (let i = 0; i < count; i++) {
      const epoch = bytes[this.#sweepAt] as number;
      if (epoch !== 0 && this.#ageOf(epoch) >= HORIZON_EPOCHS) {
        assert(this.#ageOf(epoch) < EPOCHS - FORMER_EPOCHS, "a cell is cleared before its epoch comes round");
        bytes[this.#sweepAt] = 0;
      }
      this.#sweepAt = (this.#sweepAt + 1) & (bytes.length - 1);
    }
  }

  #endEpoch(nowMs: number): void {
    const startMs = Math.max(nowMs, (this.#startsMs[this.#epoch] as number) + 0.001);
    this.#epoch = (this.#epoch % EPOCHS) + 1;
    this.#startsMs[this.#epoch] = this.#endsMs[this.#epoch] = startMs;
    this.#usedKeys = 0;
    if (--this.#formerEpochsLeft <= 0) this.#former = undefined;
  }
}
