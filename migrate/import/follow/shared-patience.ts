/** Retries interrupted calls with one shared backoff, so that thousands of concurrent calls count as one series of attempts. */

import { codeOf } from "../../../node/base/errors.ts";
import type { Patience } from "../../../operator/redis/patience.ts";

export class SharedPatience {
  readonly #patience: Patience;
  #pause: Promise<void> | undefined;

  constructor(patience: Patience) {
    this.#patience = patience;
  }

  /**
   * Runs `work`, and retries it after `Interrupted`.
   * Rejects with any other error, or with OperatingError `GaveUp` when time runs out.
   */
  insist<Result>(work: () => Promise<Result>): Promise<Result> {
    return work().catch((error: unknown) => this.#retry(work, error));
  }

  /**
   * Retries a failed call after the shared backoff. The backoff is reset only when a retried call gets an answer.
   * Other successful calls do not reset it, because they may have gone to a different, healthy server.
   */
  async #retry<Result>(work: () => Promise<Result>, firstError: unknown): Promise<Result> {
    for (let error = firstError; ;) {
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
