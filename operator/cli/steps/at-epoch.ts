/**
 * Retries for manual operations. Leaders also move automatically, so the epoch may change between reading the status and sending
 * a request.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import type { Output } from "../output.ts";

export interface StepDeps {
  readonly output: Output;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const MAX_TRIES = 10;
/**
 * How long a manual operation is retried. It is long enough for a new manager to be elected and to give up on a dead node.
 * It also exceeds the timeout of a hand-over.
 */
export const STEP_TIMEOUT_MS = 20_000;
export const POLL_MS = 100;
const TRANSIENT_CODES = ["EpochChanged", "ManagerSettling", "NoLeader"];

/** Runs `step` with the current epoch, and retries if the epoch has changed meanwhile. */
export async function atEpoch<T>(
  source: { status(): Promise<{ readonly epoch: number }> },
  step: (expectedEpoch: number) => Promise<T>,
): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await step((await source.status()).epoch);
    } catch (error) {
      if (codeOf(error) !== "EpochChanged" || tries === MAX_TRIES) throw error;
    }
  }
}

/**
 * Retries a request after transient errors. Epoch changes and manager elections are most likely during incidents, when these
 * commands are needed.
 */
export async function untilAnswered<T>(
  { clock, signal }: StepDeps,
  ask: () => Promise<T>,
  ...alsoTransient: string[]
): Promise<T> {
  for (const untilMs = clock.monotonicMs() + STEP_TIMEOUT_MS; ; await delay(clock, POLL_MS, signal)) {
    try {
      return await ask();
    } catch (error) {
      if (![...TRANSIENT_CODES, ...alsoTransient].includes(codeOf(error) ?? "") || clock.monotonicMs() >= untilMs)
        throw error;
    }
  }
}
