/**
 * Throttles long commands by pausing between their steps when the machine is short of CPU.
 * Short steps are not always enough to keep other clients' latency low. Each step also creates work for other threads, for the
 * garbage collector, and for followers on the same machine. That work can leave the command thread waiting for a core.
 *
 * Invariant: a command pauses only if the cores are busy and the node is also serving other clients.
 */

import type { Clock } from "./clock.ts";

/** Milliseconds of pause for each millisecond that this thread has waited for a core. */
const REST_FACTOR = 4;
/** A pause lasts at most this many times as long as the step before it. That bounds the slowdown of a command. */
const MAX_REST_STEPS = 8;
/** Clients give up after 2 to 5 s, so one command pauses for at most this long in all. */
const MAX_PAUSED_MS = 1000;
/** If a pause is cut short by MAX_REST_STEPS, the remainder is owed and lengthens later pauses. This caps the time owed. */
const MAX_OWED_MS = 100;
/**
 * If no long command has run a step for this long, the time that the thread waited for a core meanwhile is ignored.
 * Something else caused that wait, so it must not lead to a pause.
 */
const UNRELATED_MS = 250;
/**
 * Once the node has sent this many replies during a long command, some other client must be active. One reply does not prove
 * that: if a follower is replaying the command, the reply may be the one that it relayed to the command's own client.
 */
const SERVED_COUNT = 2;
/** Another client counts as active for this long after its last reply. */
const SERVED_MS = 50;

/** The cores count as busy if this thread has waited for one during `share` of the last window. */
const SHORTAGE = { windowMs: 100, share: 0.1 };

/** The pauses of one long command. */
export interface RunPauses {
  /** Call this after each step of the command, with the step's start time. It determines the pause before the next step. */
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
  #window = { endMs: Number.NEGATIVE_INFINITY, waitMs: 0, answeredCount: 0, isShort: false };

  constructor(clock: Clock, gauges: RestGauges) {
    this.#clock = clock;
    this.#gauges = gauges;
  }

  /** Returns whether the node has lately both served clients and waited for a core. It measures since its previous calls. */
  measureShortage(): boolean {
    const last = this.#window;
    const endMs = this.#clock.monotonicMs();
    if (endMs - last.endMs < SHORTAGE.windowMs) return last.isShort;
    const [waitMs, answeredCount] = [this.#gauges.coreWaitMs(), this.#gauges.answeredCount()];
    const isShort =
      answeredCount !== last.answeredCount && waitMs - last.waitMs > SHORTAGE.share * (endMs - last.endMs);
    this.#window = { endMs, waitMs, answeredCount, isShort };
    return isShort;
  }

  /**
   * Starts tracking the pauses of one long command. It pauses only while other clients are active, which is detected by counting
   * the node's replies. Counting starts after the first step, because earlier replies may have gone to the command's own client.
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
