/**
 * Decides when a request to the API server is retried. A rejected request (429, or 5xx with Retry-After) was not executed, so it
 * is always safe to retry. A request that got no response is retried only if repeating it is harmless.
 * All retries share one budget, so that they do not multiply the load on a server that is down.
 * Pure: time and the random number are arguments.
 */

import { backoffMs } from "../../../node/base/backoff.ts";

export type RequestOutcome =
  /** The server responded with this HTTP status. For 401 (token rejected), the request is retried only once. */
  | { readonly kind: "answered"; readonly status: number; readonly retryAfterMs: number | undefined }
  /**
   * There was no response. `wasSent` is false if the request cannot have reached the server,
   * because no connection was established.
   */
  | { readonly kind: "unanswered"; readonly wasSent: boolean };

/** The maximum number of attempts of a request, including the first. Further retries are up to the work queue or the reflector. */
export const MAX_TRIES = 4;
const BACKOFF = { initialMs: 100, maxMs: 5_000 };
/**
 * If the API server's Retry-After is longer than this, the request fails at once instead of blocking its caller.
 * The controller's work queue then schedules the retry.
 */
export const MAX_PAUSE_MS = 5_000;
/**
 * Retries of API requests share a token bucket.
 * It allows a burst of this many retries, and after that one retry per ten requests.
 */
export const BUDGET_BURST = 20;
const BUDGET_PER_REQUEST = 0.1;

export class RetryBudget {
  #tokens = BUDGET_BURST;

  /** Adds a fraction of a retry to the budget. Called once for each request. */
  deposit(): void {
    this.#tokens = Math.min(BUDGET_BURST, this.#tokens + BUDGET_PER_REQUEST);
  }

  /** Takes one retry from the budget. Returns false if the budget is used up. */
  withdraw(): boolean {
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }
}

/**
 * Returns the delay in ms before a request is retried, or undefined if it must not be retried.
 * @param options.tries the number of attempts so far, at least 1.
 * @param options.isRepeatable whether the request is idempotent.
 * @param options.random in [0, 1).
 */
export function retryDelayMs(
  outcome: RequestOutcome,
  options: { readonly tries: number; readonly isRepeatable: boolean; readonly random: number },
): number | undefined {
  if (options.tries >= MAX_TRIES) return undefined;
  if (outcome.kind === "answered" && (outcome.retryAfterMs ?? 0) > MAX_PAUSE_MS) return undefined;
  const waitMs = backoffMs(BACKOFF, options.tries - 1, options.random);
  if (outcome.kind === "unanswered") return options.isRepeatable || !outcome.wasSent ? waitMs : undefined;
  if (outcome.status === 401) return options.tries === 1 ? 0 : undefined;
  if (outcome.status === 429) return Math.max(waitMs, outcome.retryAfterMs ?? 1000);
  if (outcome.status < 500) return undefined;
  if (outcome.retryAfterMs !== undefined) return Math.max(waitMs, outcome.retryAfterMs);
  return options.isRepeatable ? waitMs : undefined;
}
