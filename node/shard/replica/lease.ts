/**
 * The node's lease: the time until which it may serve the slots that it leads. One lease covers all those slots.
 * Invariant: an expired lease is renewed only after the local leaders that were replaced meanwhile have stepped down.
 */

import type { Clock } from "../../base/clock.ts";

/**
 * The smallest jump of the wall clock, relative to the monotonic clock, that is taken as real.
 * Smaller ones are noise: the clocks are not read at the same instant, and the wall clock has only whole milliseconds.
 */
const LEAST_JUMP_MS = 3;

export class Lease {
  /** When the lease expires, on the scale of `nowMs`. Infinity if the node needs no lease votes. */
  untilMs = Number.POSITIVE_INFINITY;
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  #skewMs = Number.POSITIVE_INFINITY;
  #sleptMs = 0;
  #isSurrendered = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the lease is valid now. It reads the clocks on each call. */
  get isHeld(): boolean {
    return this.untilMs === Number.POSITIVE_INFINITY || this.nowMs() < this.untilMs;
  }

  /**
   * Returns the time in which leases are measured: the monotonic clock plus all forward jumps of the wall clock.
   * The jumps count because the monotonic clock stands still while a machine is suspended.
   */
  nowMs(wallMs = this.#clock.wallMs(), monotonicMs = this.#clock.monotonicMs()): number {
    const skewMs = wallMs - monotonicMs;
    if (skewMs - this.#skewMs > LEAST_JUMP_MS) this.#sleptMs += skewMs - this.#skewMs;
    this.#skewMs = skewMs;
    return monotonicMs + this.#sleptMs;
  }

  set(untilMs: number): void {
    if (this.#isSurrendered) return;
    const wasHeld = this.isHeld;
    this.untilMs = untilMs;
    if (!wasHeld && this.isHeld) for (const listener of [...this.#listeners]) listener();
  }

  /** Ends the lease permanently, because the node is shutting down. Later lease votes do not renew it. */
  surrender(): void {
    this.set(Number.NEGATIVE_INFINITY);
    this.#isSurrendered = true;
  }

  /** Calls `listener` whenever an expired lease is regained. Returns a function that removes the listener. */
  onRegained(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
