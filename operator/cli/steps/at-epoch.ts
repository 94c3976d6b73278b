/** Leaders move by themselves, so the epoch may change between a look at the cluster and a person's step. */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import type { Output } from "../output.ts";

export interface StepDeps {
  readonly output: Output;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const MAX_TRIES = 10;
/** This covers an election and the new manager's wait for a dead node, or a hand-over that is given up. */
export const PATIENCE_MS = 20_000;
export const POLL_MS = 100;
const PASSING = ["EpochChanged", "ManagerSettling", "NoLeader"];

/** Takes the step at the present epoch, and again where that has passed meanwhile. */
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

/** Epochs change and managers are elected just when people need these steps, so such refusals are tried again. */
export async function untilAnswered<T>(
  { clock, signal }: StepDeps,
  ask: () => Promise<T>,
  ...alsoPassing: string[]
): Promise<T> {
  for (const untilMs = clock.monotonicMs() + PATIENCE_MS; ; await delay(clock, POLL_MS, signal)) {
    try {
      return await ask();
    } catch (error) {
      if (![...PASSING, ...alsoPassing].includes(codeOf(error) ?? "") || clock.monotonicMs() >= untilMs) throw error;
    }
  }
}
