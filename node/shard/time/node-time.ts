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
  /** Makes the slots that this node leads log their current time, so that `rewind` does not move them back. */
  logSlotTimes: () => void = () => undefined;
  #steady = new SteadyTime();
  /** The majority's time minus the monotonic clock. Without a majority it is NaN, which makes `correct` return the wall clock. */
  #majoritySkewMs = Number.NaN;
  #toleranceMs = MAX_CLOCK_OFFSET_MS;

  /**
   * Sets the time on which most of the cluster's machines agree.
   * @param skewMs their time minus the local monotonic clock, or undefined if no majority agrees.
   * @param isClockWrong if true, their time is used even when the local wall clock is within the tolerance.
   * Otherwise a clock at the edge of the tolerance would make the node flap between the two times.
   */
  useMajority(skewMs: number | undefined, isClockWrong: boolean): void {
    this.#majoritySkewMs = skewMs ?? Number.NaN;
    this.#toleranceMs = isClockWrong ? 0 : MAX_CLOCK_OFFSET_MS;
  }

  /** Returns the wall clock, or the majority's time if the wall clock is too far from it. */
  correct(wallMs: number, monotonicMs: number): number {
    const majorityMs = monotonicMs + this.#majoritySkewMs;
    return Math.abs(wallMs - majorityMs) > this.#toleranceMs ? majorityMs : wallMs;
  }

  /** The time now, in whole ms. */
  advance(wallMs: number, monotonicMs: number): number {
    return this.#steady.advance(this.correct(wallMs, monotonicMs), monotonicMs);
  }

  /**
   * Sets the node's time back to the corrected clock if it is far ahead.
   * Call it when other machines have just confirmed that clock.
   * Without this, a node whose clock was once an hour ahead would expire keys early for two more hours,
   * in every slot that it gets.
   */
  rewind(wallMs: number, monotonicMs: number): void {
    const correctMs = this.correct(wallMs, monotonicMs);
    if (this.advance(wallMs, monotonicMs) - correctMs <= MAX_CLOCK_OFFSET_MS) return;
    // The wall clock was set back, and clients have already seen keys expire by its old time.
    // Log that time, so that those keys stay expired.
    if (correctMs === wallMs) this.logSlotTimes();
    this.#steady = new SteadyTime();
  }
}
