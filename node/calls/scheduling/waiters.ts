/** A list of callbacks that wait for a change. One shared timer wakes them after `longestMs` even without a change. */

import type { Clock, Timer } from "../../base/clock.ts";

export class Waiters {
  readonly #clock: Clock;
  readonly #longestMs: number;
  #waiting: (() => void)[] = [];
  #timer: Timer | undefined;

  constructor(clock: Clock, longestMs: number) {
    this.#clock = clock;
    this.#longestMs = longestMs;
  }

  add(wake: () => void): void {
    this.#waiting.push(wake);
    this.#timer ??= this.#clock.after(this.#longestMs, () => this.wakeAll());
  }

  /** Wakes all waiters in order, in a microtask. */
  wakeAll(): void {
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.#waiting = [];
    this.#timer?.cancel();
    this.#timer = undefined;
    queueMicrotask(() => {
      for (const wake of waiting) wake();
    });
  }
}
