/** Waits for the operator to carry out a request. */

import { delay } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { StepDeps } from "../cli/steps/at-epoch.ts";

const POLL_MS = 1000;

export interface ObjectWait {
  readonly timeoutMs: number;
  /** The message of the timeout error. The last progress text is appended to it. */
  readonly lateText: string;
  /** Returns a progress message, or undefined when the wait is over. */
  readonly poll: () => Promise<string | undefined>;
}

/**
 * Polls until the request is done, and retries while the API server is unreachable.
 * @throws OperatingError `TimedOut`, or any other error of `poll`.
 */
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
