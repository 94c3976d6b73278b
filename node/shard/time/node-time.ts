/**
 * The time at which this node executes commands and expires keys. It is the wall clock, with two exceptions:
 *
 * - If most machines agree on the time and the wall clock is far from it, their time is used instead. It is kept relative to the
 *   monotonic clock, so a step of the wall clock is corrected before any command has seen it.
 * - After the clock is set back, the time goes on at half speed until the clock has caught up (steady-time.ts).
 *
 * Invariant: the time goes back only in `rewind`. A slot's time is never before its last entry even then (slot-time.ts).
 */

import { MAX_CLOCK_OFFSET_MS } from "../../meta/reports/clock-report.ts";
import { SteadyTime } from "./steady-time.ts";

export class NodeTime {
  /** Makes the slots that this node leads log their present time, so that they keep it. */
  logSlotTimes: () => void = () => undefined;
  #steady = new SteadyTime();
  /** The majority's time minus the monotonic clock. NaN without a majority, so that no comparison holds. */
  #majoritySkewMs = Number.NaN;
  #toleranceMs = MAX_CLOCK_OFFSET_MS;

  /**
   * @param skewMs the time of most machines minus the monotonic clock; undefined if they do not agree on one.
   * @param isClockWrong the wall clock is not used however near it is, so that an offset at the limit does not alternate.
   */
  useMajority(skewMs: number | undefined, isClockWrong: boolean): void {
    this.#majoritySkewMs = skewMs ?? Number.NaN;
    this.#toleranceMs = isClockWrong ? 0 : MAX_CLOCK_OFFSET_MS;
  }

  /** The wall clock, or the majority's time in its place. */
  correct(wallMs: number, monotonicMs: number): number {
    const majorityMs = monotonicMs + this.#majoritySkewMs;
    return Math.abs(wallMs - majorityMs) > this.#toleranceMs ? majorityMs : wallMs;
  }

  /** The time now, in whole ms. */
  advance(wallMs: number, monotonicMs: number): number {
    return this.#steady.advance(this.correct(wallMs, monotonicMs), monotonicMs);
  }

  /**
   * Drops a large lead over the corrected clock, which other machines have just confirmed. Otherwise a node whose clock
   * was once ahead would expire keys early for twice as long, in every slot that it is given.
   */
  rewind(wallMs: number, monotonicMs: number): void {
    const correctMs = this.correct(wallMs, monotonicMs);
    if (this.advance(wallMs, monotonicMs) - correctMs <= MAX_CLOCK_OFFSET_MS) return;
    // A clock that was set back had been trusted until then, and clients have seen keys expire by it.
    if (correctMs === wallMs) this.logSlotTimes();
    this.#steady = new SteadyTime();
  }
}
