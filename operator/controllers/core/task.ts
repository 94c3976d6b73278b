/** What a task of a reconcile says (docs/operator.md, "Flow"). Pure. */

/** In the order in which they are done; the first that is not complete decides `Ready`. */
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
  | "writes"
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
  /** What is awaited comes as an event. */
  | { readonly kind: "Wait"; readonly reason: string; readonly message: string }
  /** Nobody will tell us: look again. */
  | { readonly kind: "Retry"; readonly reason: string; readonly message: string; readonly afterMs: number }
  /** The spec alone makes it impossible: Stalled. */
  | { readonly kind: "Fail"; readonly reason: string; readonly message: string };

export interface TaskOutcome {
  readonly task: TaskName;
  readonly result: TaskResult;
}

export type Unfinished = Exclude<TaskResult, { readonly kind: "Complete" }>;

export const COMPLETE: TaskResult = { kind: "Complete" };

/** The manager's state is asked for, not watched: so often while something is on its way. */
export const POLL_MS = 1000;

export function waitFor(reason: string, message: string): Unfinished {
  return { kind: "Wait", reason, message };
}

export function retry(reason: string, message: string, afterMs: number = POLL_MS): Unfinished {
  return { kind: "Retry", reason, message, afterMs };
}

/** The level rises ten minutes after an upgrade, which is as long as the default deadline. So this wait has no deadline. */
export const WAITING_FOR_LEVEL = "WaitingForFeatureLevel";

/** A conversion takes as long as the node's data need, so this wait has no deadline either. */
export const CONVERTING_ENGINE = "ConvertingEngine";

export function hasDeadline(reason: string | undefined): boolean {
  return reason !== WAITING_FOR_LEVEL && reason !== CONVERTING_ENGINE;
}

/** The look at the managers that is taken at rest finds the new level. */
export function waitForLevel(field: string, level: number): Unfinished {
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

export function fail(reason: (typeof FINAL_REASONS)[number], message: string): Unfinished {
  return { kind: "Fail", reason, message };
}

/**
 * After how long, ms, the tasks want to be looked at again. Where the API server refused something, what was to be done at
 * once is not: it would be refused as often as it is asked.
 */
export function retriesOf(outcomes: readonly TaskOutcome[], trouble: Unfinished | undefined): number[] {
  const retries = [...outcomes.map(({ result }) => result), trouble].filter((result) => result?.kind === "Retry");
  return retries.map(({ afterMs }) => afterMs).filter((afterMs) => trouble === undefined || afterMs > 0);
}

/**
 * What decides `Ready`; undefined where all is done: a spec that is not valid, since nothing else gets on before that is put
 * right, then what stood in the way of the plan, then the first task that is not complete.
 */
export function firstUnfinished(outcomes: readonly TaskOutcome[], trouble?: Unfinished): Unfinished | undefined {
  const unfinished = outcomes.filter(({ result }) => result.kind !== "Complete");
  const [first] = unfinished;
  const decisive = first?.task === "validate" ? first.result : (trouble ?? first?.result);
  return decisive?.kind === "Complete" ? undefined : decisive;
}
