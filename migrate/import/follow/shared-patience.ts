/** Lets thousands of concurrent calls wait out an interruption together, as one series of tries. */

import { codeOf } from "../../../node/base/errors.ts";
import type { Patience } from "../../../operator/redis/patience.ts";

export class SharedPatience {
  readonly #patience: Patience;
  #pause: Promise<void> | undefined;

  constructor(patience: Patience) {
    this.#patience = patience;
  }

  /** Rejects with any error other than an interruption, and with OperatingError `GaveUp` in the end. */
  insist<Result>(work: () => Promise<Result>): Promise<Result> {
    return work().catch((error: unknown) => this.#retry(work, error));
  }

  /** Only an answer to a call that had failed ends the series: calls to the healthy servers succeed all the time. */
  async #retry<Result>(work: () => Promise<Result>, firstError: unknown): Promise<Result> {
    for (let error = firstError; ; ) {
      if (codeOf(error) !== "Interrupted") throw error;
      this.#pause ??= this.#patience.waitAfter(error).finally(() => {
        this.#pause = undefined;
      });
      await this.#pause;
      try {
        const result = await work();
        this.#patience.noteSuccess();
        return result;
      } catch (next) {
        if (codeOf(next) !== "Interrupted") this.#patience.noteSuccess();
        error = next;
      }
    }
  }
}
