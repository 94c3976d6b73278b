/**
 * Decides whether a status has changed, and computes the transition times of its conditions.
 * Source: Kubernetes API conventions, "Typical status properties". Pure.
 */

import { canonicalJson } from "./intent.ts";

export interface Condition {
  readonly type: string;
  readonly status: "True" | "False" | "Unknown";
  readonly reason: string;
  readonly message: string;
  readonly observedGeneration?: number;
  /**
   * When the condition's `status` last changed, in RFC 3339 with whole seconds.
   * For the `Reconciling` condition, a change of the spec also resets this time (see `PER_GENERATION_TYPES`).
   */
  readonly lastTransitionTime?: string;
}

export interface ConditionedStatus {
  readonly conditions?: readonly Condition[];
}

/**
 * For these condition types, each new `metadata.generation` resets `lastTransitionTime`, even if the status stays the same.
 * This restarts the progress deadline after each spec change, as in a Deployment's Progressing condition.
 */
const PER_GENERATION_TYPES: ReadonlySet<string> = new Set(["Reconciling"]);

/**
 * The condition reasons for steps that may take any time, and so are exempt from the progress deadline.
 * That deadline counts from `lastTransitionTime`.
 * The time is reset when such a step ends, so that the next step gets the full deadline.
 */
const UNTIMED_REASONS: ReadonlySet<string> = new Set(["WaitingForReplay", "HandingOver"]);

/** Returns `next` with its conditions sorted by type, and with `lastTransitionTime` set on each. */
export function withTransitionTimes<S extends ConditionedStatus>(
  previous: ConditionedStatus | undefined,
  next: S,
  nowMs: number,
): S {
  if (next.conditions === undefined) return next;
  const now = `${new Date(nowMs).toISOString().slice(0, 19)}Z`;
  const conditions = next.conditions
    .map((condition) => {
      const before = previous?.conditions?.find(({ type }) => type === condition.type);
      const since = before && keepsTransitionTime(before, condition) ? before.lastTransitionTime : undefined;
      return { ...condition, lastTransitionTime: since ?? now };
    })
    .sort((a, b) => (a.type < b.type ? -1 : 1));
  return { ...next, conditions };
}

function keepsTransitionTime(before: Condition, { type, status, reason, observedGeneration }: Condition): boolean {
  const hasLeftUntimedWait = UNTIMED_REASONS.has(before.reason) && before.reason !== reason;
  const isTimeReset =
    PER_GENERATION_TYPES.has(type) && (before.observedGeneration !== observedGeneration || hasLeftUntimedWait);
  return before.status === status && !isTimeReset;
}

/**
 * Whether two statuses are equal, apart from these differences:
 * - a field that is absent in one and null in the other,
 * - the order of the conditions,
 * - ids and times inside the API errors that conditions quote.
 */
export function isSameStatus(a: ConditionedStatus | undefined, b: ConditionedStatus | undefined): boolean {
  return canonicalJson(comparable(a ?? {})) === canonicalJson(comparable(b ?? {}));
}

/** Whether writing `next` would change nothing. */
export function isWritten(previous: ConditionedStatus | undefined, next: ConditionedStatus): boolean {
  return isSameStatus(previous, withTransitionTimes(previous, next, 0));
}

function comparable(status: ConditionedStatus): unknown {
  const conditions = (status.conditions ?? []).map(withoutIds).sort((a, b) => (a.type < b.type ? -1 : 1));
  return dropAbsent({ ...status, conditions });
}

/** The condition reasons whose messages quote an error from the API server or an admission webhook. */
const QUOTING_REASONS = new Set(["EvictionBlocked", "Failed", "Forbidden", "InvalidSpec", "PodsRefused"]);
/**
 * Matches the parts of an error message that change with each retry:
 * - a UUID,
 * - a time of day,
 * - a word of five or more characters that contains a digit, such as a request id or a port.
 */
const VOLATILE_WORDS = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}|\d\d:\d\d:\d\d(\.\d+)?|\b(?=[a-z]*\d)[a-z\d]{5,}/gi;

/**
 * Masks the ids and times in a condition message that quotes an API error.
 * Otherwise each retry would change the message and cause a status write.
 */
function withoutIds(condition: Condition): Condition {
  if (!QUOTING_REASONS.has(condition.reason)) return condition;
  return { ...condition, message: condition.message.replaceAll(VOLATILE_WORDS, "#") };
}

function dropAbsent(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(dropAbsent);
  if (typeof value !== "object" || value === null) return value;
  const kept = Object.entries(value)
    .map(([name, inner]) => [name, dropAbsent(inner)] as const)
    .filter(([, inner]) => inner !== null && inner !== undefined);
  return Object.fromEntries(kept);
}
