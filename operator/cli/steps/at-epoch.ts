/**
 * Retry helpers for manual operations, such as `pika failover`.
 * Each request carries the topology epoch that the client last read, and the manager refuses it if the epoch has changed.
 * That can happen at any time, because the manager also changes the topology on its own.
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
 * How long the CLI retries a manual operation, such as a failover. The time covers the election of a new leading manager, plus
 * that manager's wait for a dead node. It is also longer than the timeout of a hand-over.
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
 * Retries a request to the managers after transient errors, such as an epoch change or a manager election.
 * These are common during incidents, which is when users run manual operations.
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
