/**
 * A clock that moves only when a test advances it. Timers fire in the order of their due times, and in creation order if those
 * are equal. While a timer runs, the wall clock and the monotonic clock both show its due time.
 * `settle` runs the microtasks between timers.
 */

import type { Clock, Timer } from "../../../node/base/clock.ts";
import { type Pending, TimerHeap } from "./timer-heap.ts";

export class VirtualClock implements Clock {
  #monotonicMs = 0;
  #wallOffsetMs: number;
  readonly #pending = new TimerHeap();

  constructor(wallMs = 1_700_000_000_000) {
    this.#wallOffsetMs = wallMs;
  }

  wallMs(): number {
    return Math.floor(this.#monotonicMs + this.#wallOffsetMs);
  }

  monotonicMs(): number {
    return this.#monotonicMs;
  }

  after(delayMs: number, run: () => void): Timer {
    return this.#pending.add(this.#monotonicMs + Math.max(0, delayMs), run);
  }

  /** Moves only the wall clock, as an administrator or NTP would. */
  jumpWall(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }

  /** Advances the time without firing any timer, to simulate a blocked event loop. */
  stall(byMs: number): void {
    this.#monotonicMs += byMs;
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  /** Advances by `byMs`, and fires every timer that becomes due. */
  advance(byMs: number): void {
    const endMs = this.#monotonicMs + byMs;
    for (let next = this.#due(endMs); next; next = this.#due(endMs)) this.#fire(next);
    this.#monotonicMs = Math.max(this.#monotonicMs, endMs);
  }

  /** Like `advance`, but after each timer lets the callbacks of resolved promises run. */
  async advanceAsync(byMs: number): Promise<void> {
    const endMs = this.#monotonicMs + byMs;
    await this.settle();
    for (let next = this.#due(endMs); next; next = this.#due(endMs)) {
      this.#fire(next);
      await this.settle();
    }
    this.#monotonicMs = endMs;
  }

  /** Advances to the next timer and fires only that one. */
  step(): void {
    const next = this.#pending.first;
    if (next) this.#fire(next);
  }

  /** Waits for the work that must end before `advanceAsync` moves the time. */
  protected settle(): Promise<void> {
    return settle();
  }

  #due(endMs: number): Pending | undefined {
    const next = this.#pending.first;
    return next && next.atMs <= endMs ? next : undefined;
  }

  #fire(timer: Pending): void {
    timer.cancel();
    this.#monotonicMs = Math.max(this.#monotonicMs, timer.atMs);
    timer.run();
  }
}

/** A simulated process's view of a shared clock. After `kill`, none of the process's timers fires. */
export class ProcessClock implements Clock {
  readonly #clock: Clock;
  #isAlive = true;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  wallMs(): number {
    return this.#clock.wallMs();
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  after(delayMs: number, run: () => void): Timer {
    return this.#clock.after(delayMs, () => {
      if (this.#isAlive) run();
    });
  }

  kill(): void {
    this.#isAlive = false;
  }
}

/** Waits for one iteration of the event loop, so that all pending promise callbacks run. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
