import type { Clock, Timer } from "../../../../node/base/clock.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** A clock with one repeating timer that the test fires by hand. The timer's callback may wait for real file I/O. */
export class ManualClock implements Clock {
  nowMs = 0;
  #run: (() => void) | undefined;

  wallMs(): number {
    return this.nowMs;
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  after(_delayMs: number, run: () => void): Timer {
    this.#run = run;
    return { cancel: () => {} };
  }

  /** Lets the time pass, fires the timer, and waits until it is set again. */
  async fire(afterMs: number): Promise<void> {
    const run = this.#run;
    this.#run = undefined;
    this.nowMs += afterMs;
    run?.();
    await waitFor(() => this.#run !== undefined);
  }
}
