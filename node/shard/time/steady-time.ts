/**
 * A time that neither goes back nor stands still. The clock can be behind this time if it was set back, or if the time came from
 * a node whose clock is ahead. The time then advances at half speed until the clock catches up.
 * So TTLs last at most twice as long, and a small step back is soon made up.
 * Invariant: the results of `advance` never decrease.
 */

/**
 * The speed while the time is ahead of the clock. It is slow enough for the clock to catch up, and fast enough that expiries are
 * not much delayed.
 */
const SPEED = 0.5;

export class SteadyTime {
  /** The current time, not rounded. `advance` runs many times per millisecond, so rounding would lose its small increments. */
  #ms = 0;
  #monotonicMs = 0;

  /** Returns the current time in whole ms. That is `clockMs`, unless the clock is behind. */
  advance(clockMs: number, monotonicMs: number): number {
    const ownMs = this.#ms + (monotonicMs - this.#monotonicMs) * SPEED;
    this.#monotonicMs = monotonicMs;
    this.#ms = Math.max(clockMs, ownMs);
    return Math.floor(this.#ms);
  }
}
