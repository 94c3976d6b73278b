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
   * Sets the time on which most machines agree.
   * @param skewMs that time minus the monotonic clock, or undefined if they do not agree.
   * @param isClockWrong whether to ignore the wall clock even when it is within the tolerance.
   * That keeps an offset near the limit from flapping between the two times.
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
   * Resets the node's time if it is far ahead of the corrected clock. Call it when other machines have just confirmed that clock.
   * Otherwise a node whose clock was once ahead would expire keys early, in every slot that it gets, for twice the length of its
   * lead.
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
