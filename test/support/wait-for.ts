/** Polls for a condition until a deadline. Tests use this instead of sleeping. */

import { delay, SystemClock } from "../../node/base/clock.ts";

const clock = new SystemClock({ keepsAlive: true });
/**
 * The default is long enough that only a real failure reaches it.
 * It is shorter than a test's timeout, whose error would not say what the test was waiting for.
 */
const DEFAULT_TIMEOUT_MS = 25_000;
/**
 * The bounds of the pause between two polls.
 * The pause is a twentieth of the time waited so far, so that a long wait puts little load on the process that it polls.
 */
const [LEAST_PAUSE_MS, MOST_PAUSE_MS] = [10, 150];

/**
 * Calls `ask` until it returns something other than undefined, null or false, and returns that value. Errors are retried too.
 * @throws Error at the deadline. Its message has `what` or the source code of `ask`, and its cause is the last poll's error.
 */
export async function waitFor<T>(
  ask: () => T | Promise<T>,
  options: { readonly timeoutMs?: number; readonly what?: string } = {},
): Promise<NonNullable<T>> {
  const startMs = clock.monotonicMs();
  const deadline = startMs + (options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
  let last: unknown;
  for (;;) {
    try {
      const answer = await ask();
      last = undefined;
      if (answer !== undefined && answer !== null && answer !== false) return answer;
    } catch (error) {
      last = error;
    }
    const nowMs = clock.monotonicMs();
    if (nowMs > deadline) {
      throw new Error(`waited in vain for ${options.what ?? ask}`, { cause: last });
    }
    await delay(clock, Math.min(Math.max((nowMs - startMs) / 20, LEAST_PAUSE_MS), MOST_PAUSE_MS));
  }
}

/** Calls `ask` until `isGood` accepts the result, and returns that result. The cause of a timeout error shows the last result. */
export async function eventually<T>(
  ask: () => Promise<T>,
  isGood: (answer: T) => boolean,
  deadlineMs = 30_000,
): Promise<T> {
  const poll = async () => {
    const answer = await ask();
    if (!isGood(answer)) throw new Error(`the last answer was ${JSON.stringify(answer)}`);
    return { answer };
  };
  return (await waitFor(poll, { timeoutMs: deadlineMs, what: `${isGood}` })).answer;
}
