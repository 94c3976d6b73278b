/**
 * Estimates when each key was last used, for LRU eviction, in a fixed amount of memory. Pure.
 *
 * Time is counted in epochs, which are unrelated to the topology's epoch.
 * An epoch ends when a sixteenth of the keys have been used.
 * Each key hashes to two one-byte cells, and a use of the key writes the current epoch into both.
 * Other keys may overwrite either cell, so the older of the two is the estimate.
 *
 * Invariant: epoch numbers wrap around, but a sweep clears each cell before the number in it is used again.
 */

import { assert } from "../../base/assert.ts";
import { SketchCells, type UseSketch } from "./use-sketch.ts";

/** Epochs are numbered from 1 to this value. A cell that holds 0 has no recorded use. */
const EPOCHS = 255;
const EPOCHS_A_TURNOVER = 16;
const MIN_EPOCH_KEYS = 8;
/**
 * A gradual sweep clears each cell whose last use is HORIZON_EPOCHS or more ago, so that epoch numbers can be reused.
 * One pass over all cells takes at most SWEEP_EPOCHS.
 */
const HORIZON_EPOCHS = 160;
const SWEEP_EPOCHS = 64;
/** A resized sketch starts empty. For this many epochs, a key with no recorded use is therefore also looked up in the old cells. */
const FORMER_EPOCHS = 28;
/** `noteEvictable` sweeps at most this many cells at once. */
const MAX_SWEPT_CELLS = 256 * 1024;
const UNKNOWN_RANK = -1;
/** Added to every idle time before nodes compare their keys. They compare by ratio, so otherwise 1 ms and 2 ms would be far apart. */
const LEAST_IDLE_MS = 20;

export class RecencySketch implements UseSketch {
  #cells = new SketchCells();
  #former: SketchCells | undefined;
  #formerEpochsLeft = 0;
  #epoch = 1;
  /** The start time of each epoch. The times are strictly increasing, so that they can serve as ranks. */
  readonly #startsMs = new Float64Array(EPOCHS + 1);
  /**
   * The time of the last key access in each epoch. It can be long after the epoch's start, because repeated accesses to the same
   * keys do not end an epoch.
   */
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
   * Speeds up the sketch's epochs under `volatile-lru`, where only keys with an expiry are evictable.
   * An epoch normally ends after a sixteenth of all keys were used. If few keys are evictable, they could all be written within
   * one epoch, and would look equally old.
   * With this method, an epoch also ends once a sixteenth of the evictable keys are new.
   */
  noteEvictable(newCount: number, evictableCount: number, nowMs: number): void {
    const usesAKey = (EPOCHS_A_TURNOVER * this.#epochKeys) / evictableCount - 1;
    const most = Math.min(this.#epochKeys - this.#usedKeys, MAX_SWEPT_CELLS / this.#cellsAUse);
    const useCount = Math.round(Math.min(most, newCount * usesAKey));
    if (useCount > 0) this.#advance(useCount, nowMs);
  }

  /** Returns the start time of the epoch in which the key was last used, or UNKNOWN_RANK. */
  rankOf(hash: number): number {
    const epoch = this.#lastEpoch(this.#cells, hash) || (this.#former ? this.#lastEpoch(this.#former, hash) : 0);
    return epoch === 0 ? UNKNOWN_RANK : (this.#startsMs[epoch] as number);
  }

  /** Returns how long keys of this rank have been idle at least, in milliseconds, plus LEAST_IDLE_MS. */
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
    // Each key uses two cells, which limits how many keys the sketch can track.
    // Beyond that, it ranks only the most recently used keys.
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
