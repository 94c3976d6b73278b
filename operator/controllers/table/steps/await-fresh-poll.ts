/** Postpones the reconcile while the cached poll of the managers predates our last request for this table. */

import { type StepResult, stop } from "../../step-runner.ts";
import type { TableContext } from "../context.ts";
import { tableCaller } from "../manager-calls.ts";

export function awaitFreshPoll({ poller, live, outcome }: TableContext): StepResult {
  const behindMs = poller.behindMs(tableCaller(live));
  if (behindMs === 0) return;
  outcome.requeue(behindMs);
  return stop();
}
