/**
 * Throttles long commands by pausing between their steps when the machine is short of CPU.
 * Each step also creates work for other threads, for the garbage collector, and for followers that may share this machine.
 * If that work keeps this thread waiting for a core, short steps alone do not help small commands. Only doing less work does.
 *
 * Invariant: there is no pause while cores are free, or while the node serves no other client between a command's steps.
 */

import type { Clock } from "./clock.ts";

/** Milliseconds of pause for each millisecond that this thread has waited for a core. */
const REST_FACTOR = 4;
/** A pause lasts at most this many times as long as the step before it. That bounds the slowdown of a command. */
const MAX_REST_STEPS = 8;
/** Clients give up after 2 to 5 s, so one command pauses for at most this long in all. */
const MAX_PAUSED_MS = 1000;
/** The cap on pause time that is carried over to later steps. */
const MAX_OWED_MS = 100;
/** After this long without a step, the thread's wait for a core is not blamed on long commands, and causes no pause. */
const UNRELATED_MS = 250;
/**
 * This many replies during a long command prove that another client is active.
 * One is not enough: on a follower, it may have gone to the command's own client.
 */
const SERVED_COUNT = 2;
/** Another client counts as active for this long after its last reply. */
const SERVED_MS = 50;

/** The pauses of one long command. */
export interface RunPauses {
  /** A step that began at `fromMs` has just ended. */
  noteStep(fromMs: number): void;
  /** Calls `run` when the pause is over. Calls it at once if less than 1 ms is left, which is too short for a timer. */
  after(run: () => void): void;
}

export interface RestGauges {
  /** Returns the total time that this thread has waited for a core. */
  readonly coreWaitMs: () => number;
  /** Grows whenever clients are answered. */
  readonly answeredCount: () => number;
}

export class Rests {
  readonly #clock: Clock;
  readonly #gauges: RestGauges;
  #seenWaitMs = 0;
  #owedMs = 0;
  #untilMs = Number.NEGATIVE_INFINITY;
  #servedMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, gauges: RestGauges) {
    this.#clock = clock;
    this.#gauges = gauges;
  }

  /**
   * Starts tracking the pauses of one long command. Replies before its first step are ignored, because they may be for its own
   * client.
   */
  begin(): RunPauses {
    let firstCount: number | undefined;
    let lastCount: number | undefined;
    let pausedMs = 0;
    const noteStep = (fromMs: number): void => {
      if (MAX_PAUSED_MS - pausedMs < 1) return;
      const count = this.#gauges.answeredCount();
      firstCount ??= count;
      if (count !== lastCount && count - firstCount >= SERVED_COUNT) this.#servedMs = fromMs;
      lastCount = count;
      this.#noteStep(fromMs);
    };
    const after = (run: () => void): void => {
      const leftMs = Math.min(this.#untilMs - this.#clock.monotonicMs(), MAX_PAUSED_MS - pausedMs);
      if (leftMs < 1) run();
      else {
        pausedMs += leftMs;
        this.#clock.after(leftMs, run);
      }
    };
    return { noteStep, after };
  }

  #noteStep(fromMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const waitMs = this.#gauges.coreWaitMs();
    const isOwed = fromMs - this.#untilMs < UNRELATED_MS && fromMs - this.#servedMs < SERVED_MS;
    const owedMs = isOwed ? Math.min(MAX_OWED_MS, this.#owedMs + REST_FACTOR * (waitMs - this.#seenWaitMs)) : 0;
    const restMs = Math.min(owedMs, MAX_REST_STEPS * (nowMs - fromMs));
    this.#seenWaitMs = waitMs;
    this.#owedMs = owedMs - restMs;
    this.#untilMs = Math.max(nowMs, this.#untilMs) + restMs;
  }
}
