/**
 * Waits for operators to become idle.
 * One quiet poll is not enough, because one controller's poll may trigger the other controller.
 */

import { waitFor } from "../../support/wait-for.ts";
import type { RunningOperator } from "./operator-ground.ts";

/** The number of consecutive polls without a write, for each operator, after which the operators count as idle. */
const QUIET_POLLS = 3;
const WAIT_MS = 60_000;

/**
 * Waits until the operators have polled their managers several times in a row without any write to the API server.
 * @throws Error on a timeout, with the latest writes.
 */
export async function untilRest(...operators: readonly RunningOperator[]): Promise<void> {
  const polls = () => operators.reduce((sum, operator) => sum + operator.polls(), 0);
  let last: readonly string[] = [];
  const isQuiet = async (): Promise<boolean> => {
    const before = operators.map((operator) => operator.writes().length);
    const wanted = polls() + QUIET_POLLS * operators.length;
    await waitFor(() => polls() >= wanted, { timeoutMs: WAIT_MS, what: "polls" });
    last = operators.flatMap((operator, i) => operator.writes().slice(before[i]));
    return last.length === 0;
  };
  await waitFor(isQuiet, { timeoutMs: WAIT_MS, what: "rest" }).catch((error: unknown) => {
    throw new Error(`no rest: ${last.join(", ") || "no polls"}`, { cause: error });
  });
}
