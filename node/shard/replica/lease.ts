/**
 * Until when this node may serve the slots that it leads. There is one lease for all of them.
 * Invariant: after a lapse it is renewed only once the replicas that were replaced meanwhile have stopped leading.
 */

import type { Clock } from "../../base/clock.ts";

/** The two clocks are not read at the same instant, and the wall clock has whole milliseconds. */
const LEAST_JUMP_MS = 3;

export class Lease {
  /** By `nowMs`. Infinity where no grant is needed. */
  untilMs = Number.POSITIVE_INFINITY;
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  #skewMs = Number.POSITIVE_INFINITY;
  #sleptMs = 0;
  #isSurrendered = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Reads the clocks anew. */
  get isHeld(): boolean {
    return this.untilMs === Number.POSITIVE_INFINITY || this.nowMs() < this.untilMs;
  }

  /**
   * The time that grants are counted in. The monotonic clock stands still while a machine is suspended, so whatever the
   * wall clock jumps ahead of it counts as time that has passed.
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

  /** The node stops: its lease ends now, and no vote renews it. */
  surrender(): void {
    this.set(Number.NEGATIVE_INFINITY);
    this.#isSurrendered = true;
  }

  /** Calls `listener` whenever the lease is held again after a lapse. Returns how to stop that. */
  onRegained(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
