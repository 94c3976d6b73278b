/**
 * Has a range compacted once reads keep passing its deleted keys. RocksDB steps over each of them at every read until a
 * compaction removes it, and nothing starts one where no more is written. LevelDB does this by itself.
 * Invariant: compactions run one at a time, and each waits until reads have wasted as much time as the last one took.
 */

import type { StoreRange } from "../store.ts";

/** What a read may take without deleted keys. */
const USUAL_MS = { seek: 0.2, perEntry: 0.005, perByte: 1e-5 };
/** The thread's CPU time may lag by a tick of the kernel, so less than this proves nothing. */
const LEAST_TRIP_WASTE_MS = 10;
const LEAST_WASTE_MS = 1000;

export interface SlowSeeksDeps {
  readonly monotonicMs: () => number;
  /** Of this thread. A read that waits for the disk or for a core wastes none. */
  readonly cpuMs: () => number;
  readonly compact: (range: StoreRange) => Promise<void>;
}

export interface PassedRange {
  readonly count: number;
  readonly sizeBytes: number;
  /** The part of the range that the read has passed. */
  readonly range: () => StoreRange;
}

export class SlowSeeks {
  readonly #deps: SlowSeeksDeps;
  #wastedMs = 0;
  #limitMs = LEAST_WASTE_MS;
  #isCompacting = false;

  constructor(deps: SlowSeeksDeps) {
    this.#deps = deps;
  }

  /** Makes the reads of one trip, and measures them. */
  measure<Read>(reads: readonly Read[], read: (each: Read) => PassedRange): void {
    const { monotonicMs, cpuMs } = this.#deps;
    const cpuBeforeMs = cpuMs();
    let slowest: PassedRange | undefined;
    let [slowestMs, usualSumMs] = [0, 0];
    for (const each of reads) {
      const startMs = monotonicMs();
      const passed = read(each);
      const usualMs = USUAL_MS.seek + USUAL_MS.perEntry * passed.count + USUAL_MS.perByte * passed.sizeBytes;
      const excessMs = monotonicMs() - startMs - usualMs;
      usualSumMs += usualMs;
      if (excessMs > slowestMs) [slowest, slowestMs] = [passed, excessMs];
    }
    if (slowest === undefined || this.#isCompacting) return;
    const wastedMs = cpuMs() - cpuBeforeMs - usualSumMs;
    if (wastedMs < LEAST_TRIP_WASTE_MS) return;
    this.#wastedMs += wastedMs;
    if (this.#wastedMs >= this.#limitMs) void this.#compact(slowest.range());
  }

  async #compact(range: StoreRange): Promise<void> {
    const { monotonicMs, compact } = this.#deps;
    const startMs = monotonicMs();
    this.#isCompacting = true;
    // RocksDB keeps a background error, and the next write reports it.
    await compact(range).catch(() => undefined);
    this.#isCompacting = false;
    this.#wastedMs = 0;
    this.#limitMs = Math.max(LEAST_WASTE_MS, monotonicMs() - startMs);
  }
}
