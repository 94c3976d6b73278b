/**
 * Measures how fast a quantity grows, over periods from a minute to six days, in constant memory. Pure.
 * Each period is split into six intervals. Only the minimum of each interval is kept, which filters out temporary peaks.
 * The growth rate is the median of the five differences between those minimums, which filters out one-off jumps.
 */

import { assert, present } from "../../../../node/base/assert.ts";

const INTERVAL_COUNT = 6;
const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const INTERVALS_MS = [10_000, MINUTE_MS, 10 * MINUTE_MS, HOUR_MS, 4 * HOUR_MS, 24 * HOUR_MS];
/** The longest allowed time between samples. It ensures that every interval has a sample. */
export const MAX_STEP_MS = 10_000;
const SLOWED_SHARE = 1 / 2;

export interface Slope {
  readonly periodMs: number;
  /** The sustained growth rate, or 0 if the quantity has fallen or stopped rising. */
  readonly steadyPerMs: number;
  /** The mean rate of change over the whole period, jumps included. */
  readonly meanPerMs: number;
  /** Like `meanPerMs`, but it also takes in a very recent drop, from the interval that is still being measured. */
  readonly netPerMs: number;
  /**
   * A correction factor for growth that has just slowed down sharply. It is 1 at all other times.
   * A slowdown is sharp if the growth rate held for a whole interval, and then fell by more than half.
   * The factor is then the last minute's rate divided by `meanPerMs`.
   */
  readonly pace: number;
}

interface Period {
  readonly intervalMs: number;
  /** The lowest value of each finished interval, the oldest first. */
  readonly lows: number[];
  openLow: number;
  /** The lowest one-minute growth rate within each finished interval. */
  readonly slowest: number[];
  openSlowest: number;
}

export class Trend {
  readonly #periods: readonly Period[] = INTERVALS_MS.map((intervalMs) => ({
    intervalMs,
    lows: [],
    openLow: 0,
    slowest: [],
    openSlowest: 0,
  }));
  #elapsedMs = 0;
  #value = 0;

  /**
   * Records that the tracked value, such as disk usage, changed by `change` over `durationMs`.
   * The trend has no clock of its own, so it ignores any time that is not passed to this method.
   */
  add(change: number, durationMs: number): void {
    assert(durationMs > 0 && durationMs <= MAX_STEP_MS, "a step is shorter than the shortest interval");
    const beforeMs = this.#elapsedMs;
    this.#elapsedMs += durationMs;
    this.#value += change;
    const recentPerMs = this.#recentPerMs;
    for (const period of this.#periods) {
      period.openSlowest = Math.min(period.openSlowest, recentPerMs);
      if (Math.floor(this.#elapsedMs / period.intervalMs) === Math.floor(beforeMs / period.intervalMs)) {
        period.openLow = Math.min(period.openLow, this.#value);
        continue;
      }
      if (period.lows.push(period.openLow) > INTERVAL_COUNT) period.lows.shift();
      period.openLow = this.#value;
      if (period.slowest.push(period.openSlowest) > INTERVAL_COUNT) period.slowest.shift();
      period.openSlowest = recentPerMs;
    }
  }

  /** The mean growth per ms over the shortest period, which is the last minute. */
  get #recentPerMs(): number {
    const { lows, intervalMs } = present(this.#periods[0], "a period");
    return Math.max(0, (lows.at(-1) ?? 0) - (lows[0] ?? 0)) / ((INTERVAL_COUNT - 1) * intervalMs);
  }

  /** Returns a slope for each period that has been observed in full, the shortest first. */
  slopes(): Slope[] {
    return this.#periods
      .filter(({ lows }) => lows.length === INTERVAL_COUNT)
      .map(({ intervalMs, lows, slowest }) => {
        const changes = lows.slice(1).map((low, i) => low - (lows[i] ?? low));
        const mean = changes.reduce((sum, change) => sum + change, 0) / changes.length;
        const median = changes.toSorted((a, b) => a - b)[changes.length >> 1] ?? 0;
        const isRising = (changes.at(-1) ?? 0) > 0 && this.#value > (lows.at(-1) ?? 0);
        const net = Math.min(mean, (this.#value - (lows[0] ?? 0)) / changes.length);
        const hasSlowed = mean > 0 && this.#recentPerMs < SLOWED_SHARE * Math.max(...slowest);
        return {
          periodMs: INTERVAL_COUNT * intervalMs,
          steadyPerMs: isRising ? Math.max(0, Math.min(median, mean)) / intervalMs : 0,
          meanPerMs: mean / intervalMs,
          netPerMs: net / intervalMs,
          pace: hasSlowed ? Math.min(1, (this.#recentPerMs * intervalMs) / mean) : 1,
        };
      });
  }
}
