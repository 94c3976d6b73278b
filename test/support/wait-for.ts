/** Waiting for a condition with a deadline, instead of sleeping. */

import { delay, SystemClock } from "../../node/base/clock.ts";

const clock = new SystemClock({ keepsAlive: true });
/** Only a fault costs that long; less than a test may take, whose end would not say what was awaited. */
const DEFAULT_TIMEOUT_MS = 25_000;
/** Between two questions: a twentieth of what was waited already, so that long waits do not keep busy what they wait for. */
const [LEAST_PAUSE_MS, MOST_PAUSE_MS] = [10, 150];

/**
 * Asks until the answer is not undefined, null or false, and gives it.
 * @throws Error with `what` (or the code of `ask`) and the last error when the deadline passes.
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

/** Asks until the answer is one that `isGood` accepts; with the deadline's error it says the last answer. */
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
