/** Retries with backoff after temporary errors of the source or the target, and gives up when nothing has succeeded for too long. */

import { backoffMs } from "../../node/base/backoff.ts";
import { type Clock, delay } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";

export interface Printer {
  line(text: string): void;
  /** Replaces the status line. An empty text removes it. */
  status(text: string): void;
}

export interface ImportDeps {
  readonly clock: Clock;
  readonly output: Printer;
  readonly random: () => number;
  readonly signal: AbortSignal;
}

const BACKOFF = { initialMs: 50, maxMs: 2000 };

export class Patience {
  readonly #limitSeconds: number;
  readonly #deps: ImportDeps;
  #attempt = 0;
  #sinceMs = 0;

  constructor(limitSeconds: number, deps: ImportDeps) {
    this.#limitSeconds = limitSeconds;
    this.#deps = deps;
  }

  noteSuccess(): void {
    this.#attempt = 0;
  }

  /**
   * Waits before the next attempt. Rethrows `error` unless its code is `Interrupted`.
   * Throws OperatingError `GaveUp` once the time limit has passed.
   */
  async waitAfter(error: unknown): Promise<void> {
    if (codeOf(error) !== "Interrupted") throw error;
    const { clock, output, random, signal } = this.#deps;
    if (this.#attempt === 0) {
      this.#sinceMs = clock.monotonicMs();
      output.line(`${messageOf(error)}; trying again for up to ${this.#limitSeconds} s`);
    }
    if (clock.monotonicMs() - this.#sinceMs >= 1000 * this.#limitSeconds) {
      throw new OperatingError("GaveUp", `gave up after ${this.#limitSeconds} s: ${messageOf(error)}`, {
        cause: error,
      });
    }
    await delay(clock, backoffMs(BACKOFF, this.#attempt++, random()), signal);
  }

  async insist<Result>(work: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        const result = await work();
        this.noteSuccess();
        return result;
      } catch (error) {
        await this.waitAfter(error);
      }
    }
  }
}
