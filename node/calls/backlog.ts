/**
 * Work that would hold others up if all of it were done at once. It waits here in the order of its arrival and gets
 * some milliseconds behind each turn, so a small command waits for one slice and not for forty large commands.
 * Invariant: each slice does at least one job. The jobs are bounded by the callers: a lane, a connection and a long run
 * have at most one here.
 */

import type { Clock } from "../base/clock.ts";
import type { Turn } from "./turn.ts";

/** What the backlog gets of each turn, and what one connection's pipeline does before it comes here. */
export const SLICE_MS = 3;
/** What commands of unknown cost may take of a turn together before the next ones come here. */
const DIRECT_MS = 8;

export class Backlog {
  readonly #clock: Clock;
  readonly #turn: Turn;
  readonly #jobs: (() => void)[] = [];
  /** Since the last slice, or since the start of the one that runs. */
  #spentMs = 0;
  #isRunning = false;
  #isScheduled = false;

  constructor(clock: Clock, turn: Turn) {
    this.#clock = clock;
    this.#turn = turn;
  }

  /** Whether a command that may take long can run now. One that is known to be heavy does not pass those that wait. */
  admits(isHeavy: boolean): boolean {
    if (this.#isRunning) return this.#spentMs < SLICE_MS;
    return isHeavy ? this.#spentMs < SLICE_MS && this.#jobs.length === 0 : this.#spentMs < DIRECT_MS;
  }

  /** A command that was admitted has taken so long. */
  spend(elapsedMs: number): void {
    this.#spentMs += elapsedMs;
    this.#schedule();
  }

  add(job: () => void): void {
    this.#jobs.push(job);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    // Immediates run in the order in which they were set, so the turn's replies leave before the slice begins.
    this.#turn.schedule();
    setImmediate(this.#runSlice);
  }

  readonly #runSlice = (): void => {
    const endMs = this.#clock.monotonicMs() + SLICE_MS;
    this.#spentMs = 0;
    this.#isRunning = true;
    do this.#jobs.shift()?.();
    while (this.#jobs.length > 0 && this.#clock.monotonicMs() < endMs && !this.#turn.isHalfFull);
    this.#isRunning = false;
    this.#isScheduled = false;
    this.#spentMs = 0;
    if (this.#jobs.length > 0) this.#schedule();
  };
}
