/**
 * What the log says of calls to managers that fail. At the start of a cluster nodes are often there before managers, so
 * managers that nobody reaches yet are waited for, which is said once, and are a trouble after a while.
 */

import type { Clock } from "../base/clock.ts";
import { codeOf, messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";

/** Different failures in a row that are logged: each manager may have a few. */
const MAX_LOGGED_FAILURES = 16;
/** A manager that starts at the same time leads by then. */
const PATIENCE_MS = 15_000;
/** Nobody listens there yet, or it has no address yet; and what a manager says that does not lead yet. */
const AWAITED: readonly unknown[] = [
  ...["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN"],
  ...["NoLeader", "StoreUnavailable", "ManagerSettling"],
];

export class ManagerTroubles {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Since the last success: managers fail in different ways, and the first failure may say the least. */
  readonly #logged = new Set<string>();
  /** Until when managers are waited for; −Infinity once one has answered. */
  #patientUntilMs: number;
  /** Shared by all that wait for the same managers. */
  readonly #wait: { isLogged: boolean };

  /** Made when the first call begins. */
  constructor(clock: Clock, logger: Logger, wait: { isLogged: boolean }) {
    this.#clock = clock;
    this.#wait = wait;
    this.#logger = logger;
    this.#patientUntilMs = clock.monotonicMs() + PATIENCE_MS;
  }

  /** A call succeeded. */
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
