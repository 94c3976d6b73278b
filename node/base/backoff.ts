/**
 * Exponential backoff with jitter. Each wait is a random time between 50 % and 100 % of the exponential value.
 * Pure: the caller supplies the random number.
 */

export interface BackoffOptions {
  /** The longest wait before the first retry, in ms. Jitter shortens each wait by up to half. */
  readonly initialMs: number;
  /** The upper limit for any one wait, in ms. */
  readonly maxMs: number;
  /** The factor by which the wait grows with each retry. Defaults to 2. */
  readonly factor?: number;
}

/**
 * The wait before try number `attempt` (0 for the first retry), ms.
 * @param random a number in [0, 1).
 */
export function backoffMs(options: BackoffOptions, attempt: number, random: number): number {
  const step = Math.min(options.maxMs, options.initialMs * (options.factor ?? 2) ** attempt);
  return step / 2 + (step / 2) * random;
}
