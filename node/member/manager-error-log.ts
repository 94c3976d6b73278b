/**
 * Logs failed calls to the managers. When a cluster starts, nodes are often up before the managers.
 * So at first, unreachable managers cause only one "waiting" line. Warnings begin after PATIENCE_MS.
 */

import type { Clock } from "../base/clock.ts";
import { codeOf, messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";

/** The most distinct failures that are logged between two successes. Each manager may fail in a few ways. */
const MAX_LOGGED_FAILURES = 16;
/** The grace period at startup. It is long enough for a manager that started with the node to become the leader. */
const PATIENCE_MS = 15_000;
/** The error codes that are expected during startup: the manager does not listen yet, has no DNS entry yet, or does not lead yet. */
const AWAITED: readonly unknown[] = [
  ...["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN"],
  ...["NoLeader", "StoreUnavailable", "ManagerSettling"],
];

export class ManagerErrorLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The failures logged since the last success. Each distinct failure is logged, because the first may be the least informative. */
  readonly #logged = new Set<string>();
  /** The end of the grace period at startup. It is −Infinity once a manager has answered. */
  #patientUntilMs: number;
  /** Shared by all loops that call the same managers, so that the "waiting" line is logged only once. */
  readonly #wait: { isLogged: boolean };

  /** Construct this just before the first call, because the grace period starts here. */
  constructor(clock: Clock, logger: Logger, wait: { isLogged: boolean }) {
    this.#clock = clock;
    this.#wait = wait;
    this.#logger = logger;
    this.#patientUntilMs = clock.monotonicMs() + PATIENCE_MS;
  }

  /** Records a successful call to a manager. This ends the startup grace period, and lets earlier errors be logged again. */
  end(): void {
    this.#logged.clear();
    this.#patientUntilMs = Number.NEGATIVE_INFINITY;
  }

  add(error: unknown): void {
    const text = messageOf(error);
    const cause = error instanceof Error ? error.cause : undefined;
    const isAwaited = AWAITED.includes(codeOf(error)) || AWAITED.includes(codeOf(cause));
    if (isAwaited && this.#clock.monotonicMs() < this.#patientUntilMs) {
      if (!this.#wait.isLogged) this.#logger.info({ last: text }, "waiting for the managers");
      this.#wait.isLogged = true;
      return;
    }
    if (this.#logged.has(text) || this.#logged.size >= MAX_LOGGED_FAILURES) return;
    this.#logged.add(text);
    this.#logger.warn({ error: text }, "a call to the managers failed");
  }
}
