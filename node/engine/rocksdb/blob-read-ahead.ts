/**
 * Lets the kernel read ahead in blob files while a scan or a compaction reads them (docs/decisions/0053-disk-reads.md#read-ahead-of-blob-files).
 * RocksDB opens these files for random access, so each value would otherwise cost one disk operation.
 *
 * Invariants
 * 1. The advice is repeated while such work lasts, because RocksDB opens a file only at its first read.
 * 2. Rounds of advice never overlap, and take a fixed share of the thread's time, however many descriptors the process has.
 * 3. The advice is withdrawn after that work, because the kernel mistakes some random reads for sequential ones.
 */

import { assert } from "../../base/assert.ts";
import { type Clock, every, type Timer } from "../../base/clock.ts";
import type { AdviseBlobs } from "./blob-advice.ts";

const POLL_MS = 100;
/** The pause between two rounds of advice is about 50 times the CPU time of a round. */
const PAUSE_MS_PER_DESCRIPTOR = 0.3;
/** Read-ahead stays on for this long after its last use, which bridges the pauses of a throttled copy. */
export const LINGER_MS = 1000;

export interface BlobReadAheadDeps {
  readonly clock: Clock;
  readonly advise: AdviseBlobs;
  /** Whether a compaction is running in a database that has blob files. */
  readonly isCompactingBlobs: () => boolean;
}

export class BlobReadAhead {
  readonly #deps: BlobReadAheadDeps;
  #timer: Timer | undefined;
  #isOn = false;
  /** When blobs were last read in order. */
  #usedMs = 0;
  #nextAdviceMs = 0;

  constructor(deps: BlobReadAheadDeps) {
    this.#deps = deps;
  }

  start(): void {
    this.#timer = every(this.#deps.clock, POLL_MS, () => this.#poll());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Reports that blobs are being read in key order. */
  noteScan(): void {
    this.#usedMs = this.#deps.clock.monotonicMs();
    void this.#adviseIfDue(true);
  }

  #poll(): void {
    const { clock, isCompactingBlobs } = this.#deps;
    if (isCompactingBlobs()) this.noteScan();
    else if (this.#isOn && clock.monotonicMs() >= this.#usedMs + LINGER_MS) void this.#adviseIfDue(false);
  }

  async #adviseIfDue(isOn: boolean): Promise<void> {
    const { clock, advise } = this.#deps;
    if (clock.monotonicMs() < this.#nextAdviceMs) return;
    this.#nextAdviceMs = Number.POSITIVE_INFINITY;
    const count = await advise(isOn).catch(() => undefined);
    assert(this.#nextAdviceMs === Number.POSITIVE_INFINITY, "rounds of advice never overlap");
    // After a failure, some files may still be read ahead.
    this.#isOn = isOn || count === undefined;
    this.#nextAdviceMs = clock.monotonicMs() + (count === undefined ? LINGER_MS : count * PAUSE_MS_PER_DESCRIPTOR);
  }
}
