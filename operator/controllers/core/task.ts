/**
 * Defines the results of planning tasks and reconcile steps,
 * and chooses the result that `Ready` reports (docs/operator.md, "Flow"). Pure.
 */

import type { AnyReason } from "./reasons/reported-reason.ts";

/**
 * The tasks that a cluster's plan checks. `Ready` normally reports the first incomplete task.
 * The task `clients` takes precedence, because it is incomplete only while clients' commands fail.
 */
export type TaskName =
  | "validate"
  | "statefulsets"
  | "identity"
  | "secrets"
  | "storage class"
  | "config"
  | "network"
  | "etcd"
  | "managers"
  | "nodes"
  | "clients"
  | "desired state"
  | "storage"
  | "volume replacement"
  | "update"
  | "scale in"
  | "slots"
  | "client certificate"
  | "external access";

export type TaskResult =
  | { readonly kind: "Complete" }
  /** A watch event will end the wait. */
  | { readonly kind: "Wait"; readonly reason: AnyReason; readonly message: string }
  /** A wait that no watch event will end. The operator reconciles again after `afterMs`. */
  | { readonly kind: "Retry"; readonly reason: AnyReason; readonly message: string; readonly afterMs: number }
  /** The spec cannot work, so the object is `Stalled` at once. */
  | { readonly kind: "Fail"; readonly reason: AnyReason; readonly message: string };

export interface TaskOutcome {
  readonly task: TaskName;
  readonly result: TaskResult;
}

/** The reason why a task or a step is not complete. */
export type Blocker = Exclude<TaskResult, { readonly kind: "Complete" }>;

export const COMPLETE: TaskResult = { kind: "Complete" };

/** The managers cannot be watched. They are polled at this interval while something is in progress. */
export const POLL_MS = 1000;
/** The retry interval for a problem that usually needs a person to fix it. */
export const BLOCKED_RETRY_MS = 5000;

export function waitFor(reason: AnyReason, message: string): Blocker {
  return { kind: "Wait", reason, message };
}

export function retry(reason: AnyReason, message: string, afterMs: number = POLL_MS): Blocker {
  return { kind: "Retry", reason, message, afterMs };
}

/**
 * The `Ready` reason while a node's restart waits for its successors' replay.
 * No progress deadline applies, because the wait has its own limit, which is as long as the default deadline.
 */
export const WAITING_FOR_REPLAY = "WaitingForReplay";

/**
 * The `Ready` reason while a node warms its successors and hands over its slots before its restart.
 * No progress deadline applies, because the wait has its own limit, and the waits of ten nodes would use up the default deadline.
 */
export const HANDING_OVER = "HandingOver";

export function hasDeadline(reason: string | undefined): boolean {
  return ![WAITING_FOR_REPLAY, HANDING_OVER].includes(reason ?? "");
}

/** The reasons why a spec cannot work. They last until the spec or another object changes. */
const FINAL_REASONS = [
  "BackupFailed",
  "Conflict",
  "EtcdQuorumLost",
  "Immutable",
  "InvalidSpec",
  "MetadataLost",
  "NotSupported",
  "RestoreFailed",
  "TlsModeMissing",
  "UnsupportedVersion",
  "VersionTooOld",
] as const;

export function isFinal(reason: string): boolean {
  return FINAL_REASONS.some((final) => final === reason);
}

export function fail(reason: (typeof FINAL_REASONS)[number], message: string): Blocker {
  return { kind: "Fail", reason, message };
}

/** Returns the delay that a `Retry` asks for, and undefined for any other result. */
export function retryDelayMs(result: TaskResult | undefined): number | undefined {
  return result?.kind === "Retry" ? result.afterMs : undefined;
}

/**
 * Returns the retry delays that the tasks ask for, in ms. If the API server has refused a request, immediate retries are left
 * out, because the request would be refused again.
 */
export function retriesOf(outcomes: readonly TaskOutcome[], stepBlocker: Blocker | undefined): number[] {
  const retries = [...outcomes.map(({ result }) => result), stepBlocker].filter((result) => result?.kind === "Retry");
  return retries.map(({ afterMs }) => afterMs).filter((afterMs) => stepBlocker === undefined || afterMs > 0);
}

/**
 * Returns the blocker that `Ready` reports, or undefined if there is none. The order of precedence is:
 * 1. An invalid spec.
 * 2. `stepBlocker`.
 * 3. The first incomplete task.
 *
 * If clients' commands are failing, `putHarmFirst` merges that failure into the result.
 * A blocked StatefulSet comes before all of these, because no pod of it may return until it is unblocked.
 */
export function chooseBlocker(outcomes: readonly TaskOutcome[], stepBlocker?: Blocker): Blocker | undefined {
  const incomplete = outcomes.flatMap(({ task, result }) => (result.kind === "Complete" ? [] : [{ task, result }]));
  const [harm, blocked] = ["clients", "statefulsets"].map(
    (name) => incomplete.find(({ task }) => task === name)?.result,
  );
  const first = incomplete.find(({ task }) => task !== "clients" && task !== "statefulsets");
  const other = first?.task === "validate" ? first.result : (stepBlocker ?? first?.result);
  if (blocked) {
    const details = [harm, other].flatMap((one) => (!one || one.message.includes(blocked.message) ? [] : one.message));
    // Keep the reason of a refused spec, so that the object stays `Stalled`.
    return { ...(other?.kind === "Fail" ? other : blocked), message: [blocked.message, ...details].join("; ") };
  }
  // If a step is blocked or a node's pod is down, that may be the cause of the clients' errors.
  // So use the reason of `other` in these two cases, because it tells the user what to fix.
  return putHarmFirst(harm, other, stepBlocker !== undefined || first?.task === "nodes");
}

/**
 * Merges two blockers of the same object, with the message of `harm` first.
 * @param harm a blocker that makes clients' commands fail.
 * @param other any other blocker. A `Fail` is returned unchanged, so that the object stays `Stalled`.
 * @param isCause whether `other` may be the cause of `harm`. The result then has the reason of `other`.
 */
export function putHarmFirst(
  harm: Blocker | undefined,
  other: Blocker | undefined,
  isCause: boolean,
): Blocker | undefined {
  if (harm === undefined || other === undefined || other.kind === "Fail") return other ?? harm;
  return { ...(isCause ? other : harm), message: `${harm.message}; ${other.message}` };
}
