/**
 * Memory that the cache leaves free, so that garbage can pile up between collections. Without it, a node near its memory limit
 * would force a full garbage collection every few megabytes, and spend a third of its time on that.
 *
 * The reserve grows with the time spent in forced collections, and otherwise decays.
 * It settles at a size at which collections take a few percent of the time.
 */

import type { Clock } from "../base/clock.ts";

/** The reserve grows from 0 to its maximum over this much time spent in forced garbage collections. */
const FULL_AFTER_MS = 500;
const HALF_LIFE_MS = 10_000;

export class GarbageReserve {
  readonly #maxBytes: number;
  readonly #clock: Clock;
  #last = { share: 0, atMs: 0 };

  constructor(maxBytes: number, clock: Clock) {
    this.#maxBytes = maxBytes;
    this.#clock = clock;
  }

  get sizeBytes(): number {
    return this.#share * this.#maxBytes;
  }

  /** Counts a forced collection that has just freed memory. */
  noteCollection(durationMs: number): void {
    this.#last = { share: Math.min(1, this.#share + durationMs / FULL_AFTER_MS), atMs: this.#clock.monotonicMs() };
  }

  get #share(): number {
    return this.#last.share / 2 ** ((this.#clock.monotonicMs() - this.#last.atMs) / HALF_LIFE_MS);
  }
}
