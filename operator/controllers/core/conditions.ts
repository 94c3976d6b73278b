/**
 * Builds the conditions `Ready`, `Reconciling` and `Stalled` by the rules of kstatus. Pure.
 * `Reconciling` and `Stalled` are present only while true, and never together.
 * A resource becomes `Stalled` if it makes no progress within the deadline. Each edit of the spec restarts the deadline.
 */

import type { Condition } from "../../kube/core/status-change.ts";
import { SETTLING } from "./cluster-observation.ts";
import type { ConditionType } from "./reasons/condition-types.ts";
import type { AnyReason, ReportedName } from "./reasons/reported-reason.ts";
import { type Blocker, hasDeadline, isFinal } from "./task.ts";

/** The `Ready` reason of a cluster that `spec.suspend` has stopped, and of its tables. */
export const SUSPENDED = "Suspended";

/** The reason of Available, and of a table's Ready, while slots of a consistent table have no majority. */
export const MAJORITY_LOST = "MajorityLost";

/**
 * Maps an alarming `Ready` reason to a milder one.
 * It applies during a resource's first start, when missing components are normal.
 */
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
  /** The current blocker. Undefined if the resource is ready. */
  readonly blocker: Blocker | undefined;
  readonly nowMs: number;
  readonly deadlineMs: number;
  /** When progress was last made, in ms since 1970; 0 if unknown. */
  readonly progressedMs: number;
  /** The reason and message of `Ready` when there is no blocker. */
  readonly done: Why;
  /** Reasons that are reported unchanged even during the first start, instead of being softened by `FIRST_REASONS`. */
  readonly failures?: readonly string[];
  /** True for a PikaCluster that has never run, which means that its status has no `epoch` yet. */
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
 * Whether to skip the status write because the managers have been unavailable for only a few seconds.
 * Otherwise each manager election would rewrite the status of every ready object twice.
 * - For a ready object, the write is skipped.
 * - For an unready object, it is skipped only while a newly elected manager is learning the nodes' state.
 * - For a cluster that resumes from a suspension, it is never skipped.
 */
export function isBriefOutage(
  { before, generation, blocker }: ProgressInput,
  manager: { readonly kind: string; readonly isBrief?: boolean; readonly code?: string },
): boolean {
  const ready = before?.find(({ type }) => type === "Ready");
  if (ready?.observedGeneration !== generation || ready.reason === SUSPENDED || manager.isBrief !== true) return false;
  return manager.code === SETTLING || (ready.status === "True" && blocker?.reason === "ManagerUnavailable");
}

/**
 * Returns the resource's full list of conditions. It begins with `Ready`, plus `Reconciling` or `Stalled` if there is a blocker.
 * These get `input.generation` as their `observedGeneration`.
 * @param aspects all other conditions, which are appended.
 */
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

/**
 * Whether the resource is starting for the first time, or is resuming from a suspension.
 * The first start ends when the resource becomes `Ready` or `Stalled`.
 * A cluster that has never run because its spec was refused still counts as starting.
 */
function isBeginning({ before, isUnstarted }: Pick<ProgressInput, "before" | "isUnstarted">): boolean {
  const ready = before?.find(({ type }) => type === "Ready");
  if (isUnstarted && ready && SPEC_REFUSALS.includes(ready.reason)) return true;
  return ready === undefined || ready.status === "Unknown" || ready.reason === SUSPENDED;
}

/** Whether the reason is a normal stage of starting up, rather than a real blocker such as a missing Secret. */
function isProgressing({ reason }: Blocker, { failures = [] }: ProgressInput): boolean {
  const isBegun = ["Applying", "Creating", "WaitingForNodes"].includes(reason);
  return isBegun || (FIRST_REASONS.has(reason) && !failures.includes(reason));
}

function asFirst(condition: Condition): Condition {
  return { ...condition, reason: FIRST_REASONS.get(condition.reason) ?? condition.reason };
}

function isOverdue(input: ProgressInput): boolean {
  const { before, blocker, generation, nowMs, deadlineMs, progressedMs } = input;
  if (!hasDeadline(blocker?.reason)) return false;
  const stalled = before?.find(({ type }) => type === "Stalled");
  // If the resource was stalled by a permanent failure and the reason has now changed, that failure is fixed.
  // Start a new deadline.
  // If the reason is the same, the operator is only retrying a request that the managers refused, so the resource stays stalled.
  if (stalled && isFinal(stalled.reason) && stalled.reason !== blocker?.reason) return false;
  if (stalled) return stalled.observedGeneration === generation && progressedMs < timeOf(stalled);
  const sinceMs = waitingSinceMs(input);
  return sinceMs !== undefined && nowMs - sinceMs > deadlineMs;
}

/**
 * Returns the time from which the progress deadline counts: the start of the current wait, or its last progress.
 * Returns undefined if the resource was not waiting.
 * After a spec edit, returns `nowMs`, because status-change.ts is about to reset `lastTransitionTime`.
 */
function waitingSinceMs({ before, generation, nowMs, progressedMs }: ProgressInput): number | undefined {
  const reconciling = before?.find(({ type }) => type === "Reconciling");
  if (!reconciling || !hasDeadline(reconciling.reason)) return undefined;
  return reconciling.observedGeneration === generation ? Math.max(timeOf(reconciling), progressedMs) : nowMs;
}

function timeOf({ lastTransitionTime }: Condition): number {
  return lastTransitionTime === undefined ? 0 : Date.parse(lastTransitionTime);
}

/**
 * Returns the delay for a requeue just after the progress deadline.
 * Returns undefined if the resource is not waiting, or waits without a deadline.
 */
export function deadlineLeftMs(input: ProgressInput): number | undefined {
  const sinceMs = waitingSinceMs(input);
  if (sinceMs === undefined || input.blocker === undefined || input.blocker.kind === "Fail") return undefined;
  if (input.deadlineMs === Number.POSITIVE_INFINITY) return undefined;
  return Math.max(1000, sinceMs + input.deadlineMs - input.nowMs + 1000);
}
