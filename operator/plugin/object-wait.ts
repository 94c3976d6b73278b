/** Waits for the operator to carry out a request. */

import { delay } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { StepDeps } from "../cli/steps/at-epoch.ts";

const POLL_MS = 1000;

export interface ObjectWait {
  readonly timeoutMs: number;
  /** What the error says at the deadline, before the last progress. */
  readonly lateText: string;
  /** Returns the progress, or undefined when the wait is over. */
  readonly poll: () => Promise<string | undefined>;
}

/** An API server that does not answer is waited for too. @throws OperatingError `TimedOut`, or what `poll` throws otherwise. */
export async function awaitOperator(wait: ObjectWait, { output, clock, signal }: StepDeps): Promise<void> {
  try {
    for (const untilMs = clock.monotonicMs() + wait.timeoutMs; ; await delay(clock, POLL_MS, signal)) {
      const progress = await wait.poll().catch((error: unknown) => {
        if (codeOf(error) !== "KubectlFailed") throw error;
        return messageOf(error);
      });
      if (progress === undefined) return;
      if (clock.monotonicMs() >= untilMs) throw new OperatingError("TimedOut", `${wait.lateText}: ${progress}`);
      output.status(progress);
    }
  } finally {
    output.status("");
  }
}
