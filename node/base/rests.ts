/**
 * When long commands rest between their steps. Each step also makes work for other threads, for the collector and for
 * followers, which may share this machine. Where that keeps this thread waiting for a core, short turns do not help
 * small commands, and only less work does. With cores to spare nothing rests.
 */

import type { Clock } from "./clock.ts";

/** Rest for each millisecond that this thread has waited for a core. */
const REST_FACTOR = 4;
/** A rest is at most so many times its step, which bounds how much longer a command takes. */
const MAX_REST_STEPS = 8;
/** Waits beyond this are forgotten. */
const MAX_OWED_MS = 100;
/** What the thread has waited in a longer time without a step was not for the steps' sake. */
const UNRELATED_MS = 250;

export class Rests {
  readonly #clock: Clock;
  readonly #coreWaitMs: () => number;
  #seenWaitMs = 0;
  #owedMs = 0;
  #untilMs = Number.NEGATIVE_INFINITY;

  /** @param coreWaitMs how long this thread has been ready to run without running, in all. */
  constructor(clock: Clock, coreWaitMs: () => number) {
    this.#clock = clock;
    this.#coreWaitMs = coreWaitMs;
  }

  /** A step that began at `fromMs` has just ended. */
  noteStep(fromMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const waitMs = this.#coreWaitMs();
    const isRelated = fromMs - this.#untilMs < UNRELATED_MS;
    const owedMs = isRelated ? Math.min(MAX_OWED_MS, this.#owedMs + REST_FACTOR * (waitMs - this.#seenWaitMs)) : 0;
    const restMs = Math.min(owedMs, MAX_REST_STEPS * (nowMs - fromMs));
    this.#seenWaitMs = waitMs;
    this.#owedMs = owedMs - restMs;
    this.#untilMs = Math.max(nowMs, this.#untilMs) + restMs;
  }

  /** Calls `run` when the rest is over: at once where less is left than a timer can wait. */
  after(run: () => void): void {
    const leftMs = this.#untilMs - this.#clock.monotonicMs();
    if (leftMs < 1) run();
    else this.#clock.after(leftMs, run);
  }
}
