/** A clock that runs `factor` times as fast as the system clock. It shortens waits of minutes in tests with real processes. */

import { type Clock, SystemClock, type Timer } from "../../../node/base/clock.ts";

export class HastyClock implements Clock {
  readonly #factor: number;
  readonly #sparedMs: readonly number[];
  readonly #clock = new SystemClock();
  readonly #startMs = this.#clock.wallMs();

  /** @param sparedMs timers with these delays run in real time. Pass the timeouts within which a real process must answer. */
  constructor(factor: number, sparedMs: readonly number[] = []) {
    this.#factor = factor;
    this.#sparedMs = sparedMs;
  }

  wallMs(): number {
    return Math.floor(this.#startMs + (this.#clock.wallMs() - this.#startMs) * this.#factor);
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs() * this.#factor;
  }

  after(delayMs: number, run: () => void): Timer {
    return this.#clock.after(this.#sparedMs.includes(delayMs) ? delayMs : delayMs / this.#factor, run);
  }
}
