/** Leaders move by themselves, so the epoch may change between a look at the cluster and a person's step. */

import { codeOf } from "../../node/base/errors.ts";

const MAX_TRIES = 10;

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
