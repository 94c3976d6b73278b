/**
 * How long to wait before the next try: exponential with full jitter between half and the whole of the step.
 * Pure: the random number is an argument.
 */

export interface BackoffOptions {
  /** The longest wait before the first retry, in ms. Jitter shortens each wait by up to half. */
  readonly initialMs: number;
  /** No step is longer, ms. */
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
