/** Retries a task with backoff until it succeeds, and exposes the current failure as `problem`. Each new reason is logged once. */

import { backoffMs } from "../../node/base/backoff.ts";
import { delay } from "../../node/base/clock.ts";
import type { BackupProblem } from "../../node/meta/api/backup-api.ts";
import { type ArchiverContext, problemOf } from "./table-context.ts";

const BACKOFF = { initialMs: 250, maxMs: 10_000 };

export class Retrier {
  /** The problem of the last attempt, if it failed. */
  problem: BackupProblem | undefined;
  readonly #context: Pick<ArchiverContext, "clock" | "logger">;
  readonly #fields: Readonly<Record<string, string>>;
  readonly #maxWaitsMs: Readonly<Record<string, number>>;

  /**
   * @param fields log fields that identify the task.
   * @param maxWaitsMs higher backoff limits, keyed by the problem's reason.
   */
  constructor(
    context: Pick<ArchiverContext, "clock" | "logger">,
    fields: Readonly<Record<string, string>>,
    maxWaitsMs: Readonly<Record<string, number>> = {},
  ) {
    this.#maxWaitsMs = maxWaitsMs;
    this.#context = context;
    this.#fields = fields;
  }

  /** Calls `task` until it succeeds, and returns its result. Rejects only if the signal aborts. */
  async run<T>(signal: AbortSignal, task: () => Promise<T>): Promise<T> {
    const { clock, logger } = this.#context;
    for (let attempt = 0; ; attempt++) {
      try {
        const result = await task();
        if (this.problem !== undefined) logger.info(this.#fields, "the backup continues");
        this.problem = undefined;
        return result;
      } catch (error) {
        signal.throwIfAborted();
        const problem = problemOf(error);
        if (problem.reason !== this.problem?.reason)
          logger.warn({ ...this.#fields, reason: problem.reason }, problem.message);
        this.problem = problem;
        const maxMs = this.#maxWaitsMs[problem.reason] ?? BACKOFF.maxMs;
        await delay(clock, backoffMs({ ...BACKOFF, maxMs }, attempt, 1), signal);
      }
    }
  }
}
