/** Tracks the replicator's failures, to decide which problem to report and how long to back off. Each new reason is logged once. */

import { backoffMs } from "../../../node/base/backoff.ts";
import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { StandbyProblem } from "../../../node/meta/api/standby-api.ts";

/** `SlotUnavailable` is reported only after this long, so that an ordinary failover raises no problem. */
const FAILOVER_MS = 5000;
/**
 * A problem is no longer reported after this long without a new failure.
 * Waiting for a success would be too slow, because an attempt that copies slots can take very long.
 */
const STALE_MS = 30_000;
const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 2000;
const MAX_PROMOTION_PAUSE_MS = 1000;
/** These problems get a longer backoff. They last until a person acts, and each attempt sends a whole cut. */
const COSTLY_REASONS: ReadonlySet<string> = new Set(["NoRoom", "EntryTooNew", "BadEntries"]);
const MAX_COSTLY_PAUSE_MS = 15_000;

export class ProblemTracker {
  readonly #clock: Clock;
  readonly #logger: Logger;
  #failure: { problem: StandbyProblem; firstMs: number; lastMs: number; count: number } | undefined;

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
  }

  get problem(): StandbyProblem | undefined {
    if (this.#failure === undefined) return undefined;
    const { problem, firstMs, lastMs } = this.#failure;
    if (problem.reason === "SlotUnavailable" && lastMs - firstMs < FAILOVER_MS) return undefined;
    return this.#clock.monotonicMs() - lastMs < STALE_MS ? problem : undefined;
  }

  /** Whether at least two attempts in a row have failed for the same reason. `SlotUnavailable` does not count. */
  get isLasting(): boolean {
    return (this.#failure?.count ?? 0) > 1 && (this.problem?.reason ?? "SlotUnavailable") !== "SlotUnavailable";
  }

  /** Records a failed attempt. Returns the pause before the next attempt, in ms. */
  noteFailure(problem: StandbyProblem, isPromoting: boolean): number {
    const nowMs = this.#clock.monotonicMs();
    const { reason, message } = problem;
    const earlier = this.#failure?.problem.reason === reason ? this.#failure : undefined;
    if (earlier === undefined) this.#logger.warn({ reason }, message);
    const count = earlier?.count ?? 0;
    this.#failure = { problem, firstMs: earlier?.firstMs ?? nowMs, lastMs: nowMs, count: count + 1 };
    const followingMs = COSTLY_REASONS.has(reason) ? MAX_COSTLY_PAUSE_MS : MAX_PAUSE_MS;
    return backoffMs(
      { initialMs: FIRST_PAUSE_MS, maxMs: isPromoting ? MAX_PROMOTION_PAUSE_MS : followingMs },
      count,
      1,
    );
  }

  noteSuccess(): void {
    if (this.#failure !== undefined) this.#logger.info({}, "replication continues");
    this.#failure = undefined;
  }
}
