/**
 * Measures the age of one replica's replay backlog, and estimates how long its replay will take. Pure.
 * It works from samples of the log's indexes, so it adds no cost to appending or applying an entry, and needs no wall clock.
 */

import { LagMarks } from "./lag-marks.ts";

/** The speed of the replay is averaged over one to two periods of this length. */
const PERIOD_MS = 3000;
/**
 * The estimate is at most this multiple of the backlog's age.
 * Otherwise a replay that has paused for a moment, for example at a large entry, would seem to need hours.
 */
const MAX_ESTIMATE_PER_AGE = 20;

export interface BacklogSample {
  /** The index up to which the replica may apply its log. */
  readonly endIndex: number;
  readonly appliedIndex: number;
  /** Monotonic ms. */
  readonly atMs: number;
}

export class BacklogMeter {
  readonly #marks = new LagMarks();
  /** The first samples of the previous period and of the current one. */
  #periods: readonly [BacklogSample, BacklogSample] | undefined;

  /** Takes a sample. The age is a lower bound, and 0 if the replica has applied all entries of the previous sample. */
  measure(sample: BacklogSample): { readonly ageMs: number; readonly replayMs: number } {
    const { endIndex, appliedIndex, atMs } = sample;
    const ageMs = this.#marks.measure(endIndex, appliedIndex, atMs);
    // Without an age, the replay may have been idle since the previous sample. That time says nothing about its speed.
    if (ageMs === 0 || this.#periods === undefined) this.#periods = [sample, sample];
    else if (atMs - this.#periods[1].atMs >= PERIOD_MS) this.#periods = [this.#periods[1], sample];
    const [first] = this.#periods;
    const entryMs = (atMs - first.atMs) / Math.max(1, appliedIndex - first.appliedIndex);
    return { ageMs, replayMs: Math.min((endIndex - appliedIndex) * entryMs, MAX_ESTIMATE_PER_AGE * ageMs) };
  }
}
