/**
 * How fast a quantity rises, measured over periods from a minute to six days, in constant memory. Pure.
 * Each period has six intervals, and only the lowest value of each counts, which hides temporary peaks. The rate is the
 * median of the five changes between intervals, which hides single jumps in either direction.
 */

import { assert } from "../../../../node/base/assert.ts";

const INTERVAL_COUNT = 6;
const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const INTERVALS_MS = [10_000, MINUTE_MS, 10 * MINUTE_MS, HOUR_MS, 4 * HOUR_MS, 24 * HOUR_MS];
/** No interval stays without a value if values come at least this often. */
export const MAX_STEP_MS = 10_000;

export interface Slope {
  readonly periodMs: number;
  /** The lasting rise. It is 0 if the quantity has fallen or stopped rising. */
  readonly steadyPerMs: number;
  /** The change over the whole period, jumps included. */
  readonly meanPerMs: number;
}

interface Period {
  readonly intervalMs: number;
  /** The lowest value of each finished interval, the oldest first. */
  readonly lows: number[];
  openLow: number;
}

export class Trend {
  readonly #periods: readonly Period[] = INTERVALS_MS.map((intervalMs) => ({ intervalMs, lows: [], openLow: 0 }));
  #elapsedMs = 0;
  #value = 0;

  /** Records a change and the time that it took. A caller hides a span of time by not recording it. */
  add(change: number, durationMs: number): void {
    assert(durationMs > 0 && durationMs <= MAX_STEP_MS, "a step is shorter than the shortest interval");
    const beforeMs = this.#elapsedMs;
    this.#elapsedMs += durationMs;
    this.#value += change;
    for (const period of this.#periods) {
      if (Math.floor(this.#elapsedMs / period.intervalMs) === Math.floor(beforeMs / period.intervalMs)) {
        period.openLow = Math.min(period.openLow, this.#value);
        continue;
      }
      if (period.lows.push(period.openLow) > INTERVAL_COUNT) period.lows.shift();
      period.openLow = this.#value;
    }
  }

  /** One for each period that has been observed in full, the shortest first. */
  slopes(): Slope[] {
    return this.#periods
      .filter(({ lows }) => lows.length === INTERVAL_COUNT)
      .map(({ intervalMs, lows }) => {
        const changes = lows.slice(1).map((low, i) => low - (lows[i] ?? low));
        const mean = changes.reduce((sum, change) => sum + change, 0) / changes.length;
        const median = changes.toSorted((a, b) => a - b)[changes.length >> 1] ?? 0;
        const isRising = (changes.at(-1) ?? 0) > 0 && this.#value > (lows.at(-1) ?? 0);
        return {
          periodMs: INTERVAL_COUNT * intervalMs,
          steadyPerMs: isRising ? Math.max(0, Math.min(median, mean)) / intervalMs : 0,
          meanPerMs: mean / intervalMs,
        };
      });
  }
}
