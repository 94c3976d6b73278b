/**
 * Ready, Reconciling and Stalled of all resources, by the rules of kstatus: the last two are present only while true, and
 * never together. A wait becomes Stalled after the deadline without progress, and each edit restarts the deadline. Pure.
 */

import type { Condition } from "../../kube/core/status-change.ts";
import { SETTLING } from "./cluster-observation.ts";
import type { ConditionType } from "./reasons/condition-types.ts";
import type { AnyReason, ReportedName } from "./reasons/reported-reason.ts";
import { type Blocker, hasDeadline, isFinal, WAITING_FOR_LEVEL } from "./task.ts";

/** The reason of Ready where a cluster runs no pods since its spec says so, of its tables too. */
export const SUSPENDED = "Suspended";

/** The reason of Available, and of a table's Ready, while slots of a consistent table have no majority. */
export const MAJORITY_LOST = "MajorityLost";

/** During the first start a missing part is no failure, so these reasons are replaced. */
const FIRST_REASONS = new Map([
  ["EtcdUnavailable", "WaitingForEtcd"],
  ["ManagerUnavailable", "WaitingForManagers"],
  ["SlotsWithoutLeader", "WaitingForLeaders"],
  [MAJORITY_LOST, "WaitingForLeaders"],
  ["ReplicasBehind", "WaitingForReplicas"],
  ["TablesNotReady", "WaitingForTables"],
]);

export interface Why {
  readonly reason: AnyReason;
  readonly message: string;
}

export interface ProgressInput {
  /** The conditions that were written last. */
  readonly before: readonly Condition[] | undefined;
  readonly generation: number;
  /** What is in the way; undefined: nothing. */
  readonly blocker: Blocker | undefined;
  readonly nowMs: number;
  readonly deadlineMs: number;
  /** When something last got further, ms since 1970; 0 where that is unknown. */
  readonly progressedMs: number;
  /** What a person reads where all is done. */
  readonly done: Why;
  /** Reasons that are failures from the first moment on. */
  readonly failures?: readonly string[];
  /** Nothing of it has run yet. */
  readonly isUnstarted?: boolean;
}

export function makeCondition(
  type: "Ready" | "Reconciling" | "Stalled" | ConditionType | ReportedName,
  status: Condition["status"] | boolean,
  why: Why,
): Condition {
  const word = typeof status === "boolean" ? (status ? "True" : "False") : status;
  return { type, status: word, reason: why.reason, message: why.message.slice(0, 4000) };
}

/**
 * Whether the status stays as it is because the managers have been silent for a few seconds only. Otherwise each election
 * would rewrite the status of every ready object twice. While a new manager is settling, any status stays.
 * A cluster that resumes from a suspension is not covered.
 */
export function isBriefOutage(
  { before, generation, blocker }: ProgressInput,
  manager: { readonly kind: string; readonly isBrief?: boolean; readonly code?: string },
): boolean {
  const ready = before?.find(({ type }) => type === "Ready");
  if (ready?.observedGeneration !== generation || ready.reason === SUSPENDED || manager.isBrief !== true) return false;
  return manager.code === SETTLING || (ready.status === "True" && blocker?.reason === "ManagerUnavailable");
}

/** The three, each about `generation`, and behind them the other aspects. */
export function progressConditions(input: ProgressInput, aspects: readonly Condition[] = []): Condition[] {
  const { blocker, generation, done } = input;
  const about = (condition: Condition): Condition => ({ ...condition, observedGeneration: generation });
  if (!blocker) return [about(makeCondition("Ready", true, done)), ...aspects];
  const isStalled = blocker.kind === "Fail" || isOverdue(input);
  const isFirst = isBeginning(input) && !isStalled;
  const conditions = [
    about(makeCondition("Ready", isFirst ? "Unknown" : "False", blocker)),
    about(makeCondition(isStalled ? "Stalled" : "Reconciling", true, blocker)),
    ...aspects,
  ];
  return isFirst && isProgressing(blocker, input) ? conditions.map(asFirst) : conditions;
}

/** Whether clients may depend on the object: it is past its first start, and not resuming from a suspension. */
export function isServing(conditions: readonly Condition[] | undefined): boolean {
  return !isBeginning({ before: conditions });
}

const SPEC_REFUSALS = ["InvalidSpec", "NotSupported", "UnsupportedVersion"];

/** It was never ready and stalled only for a refused spec, or runs again after its spec had said that it should not. */
function isBeginning({ before, isUnstarted }: Pick<ProgressInput, "before" | "isUnstarted">): boolean {
  const ready = before?.find(({ type }) => type === "Ready");
  if (isUnstarted && ready && SPEC_REFUSALS.includes(ready.reason)) return true;
  return ready === undefined || ready.status === "Unknown" || ready.reason === SUSPENDED;
}

/** Whether nothing stands in the way: a Secret that is missing, say, is a reason for all that is not there. */
function isProgressing({ reason }: Blocker, { failures = [] }: ProgressInput): boolean {
  const isBegun = ["Applying", "Creating", "WaitingForNodes", WAITING_FOR_LEVEL].includes(reason);
  return isBegun || (FIRST_REASONS.has(reason) && !failures.includes(reason));
}

function asFirst(condition: Condition): Condition {
  return { ...condition, reason: FIRST_REASONS.get(condition.reason) ?? condition.reason };
}

function isOverdue(input: ProgressInput): boolean {
  const { before, blocker, generation, nowMs, deadlineMs, progressedMs } = input;
  if (!hasDeadline(blocker?.reason)) return false;
  const stalled = before?.find(({ type }) => type === "Stalled");
  // What was impossible is possible since another object changed: waiting begins now. The same reason again is a manager's,
  // which is asked again and again.
  if (stalled && isFinal(stalled.reason) && stalled.reason !== blocker?.reason) return false;
  if (stalled) return stalled.observedGeneration === generation && progressedMs < timeOf(stalled);
  const sinceMs = waitingSinceMs(input);
  return sinceMs !== undefined && nowMs - sinceMs > deadlineMs;
}

/** Undefined where it did not wait. An edit begins it anew: its `lastTransitionTime` is then about to be (status-change.ts). */
function waitingSinceMs({ before, generation, nowMs, progressedMs }: ProgressInput): number | undefined {
  const reconciling = before?.find(({ type }) => type === "Reconciling");
  if (!reconciling || !hasDeadline(reconciling.reason)) return undefined;
  return reconciling.observedGeneration === generation ? Math.max(timeOf(reconciling), progressedMs) : nowMs;
}

function timeOf({ lastTransitionTime }: Condition): number {
  return lastTransitionTime === undefined ? 0 : Date.parse(lastTransitionTime);
}

/** When the deadline is over, for a look then; undefined where nothing is awaited, or for ever. */
export function deadlineLeftMs(input: ProgressInput): number | undefined {
  const sinceMs = waitingSinceMs(input);
  if (sinceMs === undefined || input.blocker === undefined || input.blocker.kind === "Fail") return undefined;
  if (input.deadlineMs === Number.POSITIVE_INFINITY) return undefined;
  return Math.max(1000, sinceMs + input.deadlineMs - input.nowMs + 1000);
}
