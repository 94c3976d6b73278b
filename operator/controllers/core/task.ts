/** The result of a task of a reconcile (docs/operator.md, "Flow"). Pure. */

import type { AnyReason } from "./reasons/reported-reason.ts";

/** `clients` is incomplete while clients' commands fail. Of the others, the first that is incomplete decides `Ready`. */
export type TaskName =
  | "validate"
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
  | "update"
  | "scale in"
  | "slots"
  | "client certificate"
  | "external access"
  | "feature level";

export type TaskResult =
  | { readonly kind: "Complete" }
  /** A watch event will end the wait. */
  | { readonly kind: "Wait"; readonly reason: AnyReason; readonly message: string }
  /** No event will come, so the operator polls. */
  | { readonly kind: "Retry"; readonly reason: AnyReason; readonly message: string; readonly afterMs: number }
  /** The spec alone makes it impossible: Stalled. */
  | { readonly kind: "Fail"; readonly reason: AnyReason; readonly message: string };

export interface TaskOutcome {
  readonly task: TaskName;
  readonly result: TaskResult;
}

export type Blocker = Exclude<TaskResult, { readonly kind: "Complete" }>;

export const COMPLETE: TaskResult = { kind: "Complete" };

/** The managers cannot be watched. They are polled at this interval while something is in progress. */
export const POLL_MS = 1000;
/** The interval for a blocker, which usually waits for a person. */
export const BLOCKED_RETRY_MS = 5000;

export function waitFor(reason: AnyReason, message: string): Blocker {
  return { kind: "Wait", reason, message };
}

export function retry(reason: AnyReason, message: string, afterMs: number = POLL_MS): Blocker {
  return { kind: "Retry", reason, message, afterMs };
}

/** The level rises ten minutes after an upgrade, which is as long as the default deadline. So this wait has no deadline. */
export const WAITING_FOR_LEVEL = "WaitingForFeatureLevel";

/** A conversion takes as long as the node's data need, so this wait has no deadline either. */
export const CONVERTING_ENGINE = "ConvertingEngine";

export function hasDeadline(reason: string | undefined): boolean {
  return reason !== WAITING_FOR_LEVEL && reason !== CONVERTING_ENGINE;
}

/** The poll at rest finds the new level. */
export function waitForLevel(field: string, level: number): Blocker {
  const remedy =
    "it rises once the PikaCluster has run a spec.version that knows it for ten healthy minutes, unless spec.featureLevel holds it";
  return waitFor(WAITING_FOR_LEVEL, `${field} needs feature level ${level}: ${remedy}`);
}

/** Reasons of what the spec makes impossible as things are. Another object may change that. */
const FINAL_REASONS = [
  "BackupFailed",
  "Conflict",
  "EtcdQuorumLost",
  "Immutable",
  "InvalidSpec",
  "MetadataLost",
  "NotSupported",
  "RestoreFailed",
  "UnsupportedVersion",
] as const;

export function isFinal(reason: string): boolean {
  return FINAL_REASONS.some((final) => final === reason);
}

export function fail(reason: (typeof FINAL_REASONS)[number], message: string): Blocker {
  return { kind: "Fail", reason, message };
}

/**
 * The delays in ms after which the tasks want another reconcile. After a refusal by the API server there is no immediate
 * retry, because it would be refused again.
 */
export function retriesOf(outcomes: readonly TaskOutcome[], stepBlocker: Blocker | undefined): number[] {
  const retries = [...outcomes.map(({ result }) => result), stepBlocker].filter((result) => result?.kind === "Retry");
  return retries.map(({ afterMs }) => afterMs).filter((afterMs) => stepBlocker === undefined || afterMs > 0);
}

/**
 * What decides `Ready`; undefined if all is done. The cause is an invalid spec, else what blocked the plan (`trouble`), else
 * the first incomplete task. Harm to clients comes before it in the message.
 */
export function chooseBlocker(outcomes: readonly TaskOutcome[], stepBlocker?: Blocker): Blocker | undefined {
  const incomplete = outcomes.flatMap(({ task, result }) => (result.kind === "Complete" ? [] : [{ task, result }]));
  const harm = incomplete.find(({ task }) => task === "clients")?.result;
  const first = incomplete.find(({ task }) => task !== "clients");
  const other = first?.task === "validate" ? first.result : (stepBlocker ?? first?.result);
  // Pods that do not run explain the harm, and their reason says what to fix.
  return putHarmFirst(harm, other, stepBlocker !== undefined || first?.task === "nodes");
}

/**
 * Joins harm to clients with whatever else a resource waits for. A failure stays as it is, because it must keep `Stalled`.
 * @param isCause whether `other` may be the cause of the harm. It then keeps its reason.
 */
export function putHarmFirst(
  harm: Blocker | undefined,
  other: Blocker | undefined,
  isCause: boolean,
): Blocker | undefined {
  if (harm === undefined || other === undefined || other.kind === "Fail") return other ?? harm;
  return { ...(isCause ? other : harm), message: `${harm.message}; ${other.message}` };
}
