/** Writes the status of a PikaCluster, PikaTable or PikaBackup, and records the events that follow from the change. */

import type { KubeObject, Resource } from "../../kube/core/api-object.ts";
import type { ConditionedStatus } from "../../kube/core/status-change.ts";
import type { ObjectStore } from "../../kube/object-store.ts";
import type { ObjectWithStatus } from "../../kube/status-writer.ts";
import { deadlineLeftMs, type ProgressInput, progressConditions } from "../core/conditions.ts";
import type { Notice, StatusReport } from "../core/health/notices.ts";
import { retryDelayMs } from "../core/task.ts";
import type { StepContext } from "../step-runner.ts";
import type { StatusEvent } from "./core/status-events.ts";

/** The object whose status is written. */
export interface StatusTarget<Status> extends Pick<StepContext, "runtime" | "signal"> {
  readonly resource: Resource;
  readonly live: KubeObject & { readonly status?: Status };
  readonly store: Pick<ObjectStore, "put">;
  readonly eventsOf: (before: Status | undefined, after: Status, notices: readonly Notice[]) => StatusEvent[];
}

/** Writes the status, and records events for its changes. If the status cannot be written yet, returns the retry delay in ms. */
export async function publishStatus<Status extends ConditionedStatus>(
  { status, notices }: StatusReport<Status>,
  { runtime, resource, live, store, eventsOf, signal }: StatusTarget<Status>,
): Promise<number | undefined> {
  const result = await runtime.status.write(live, status, { resource, store, signal });
  const events = result.kind === "Written" ? eventsOf(live.status, status, notices) : [];
  for (const event of events) runtime.events.record({ resource, object: live, ...event });
  return "retryAfterMs" in result ? result.retryAfterMs : undefined;
}

/**
 * Builds the status after a blocker has stopped the reconcile, and schedules the requeue.
 * Only `Ready`, `Reconciling` and `Stalled` change. All other conditions and fields keep their last known values.
 */
export function refuse(
  { live, clock, outcome }: StepContext & { readonly live: ObjectWithStatus },
  refusal: Pick<ProgressInput, "blocker" | "deadlineMs" | "failures">,
): StatusReport<ConditionedStatus> {
  const { generation = 0 } = live.metadata;
  const before = live.status?.conditions ?? [];
  const done = { reason: "Ready", message: "" } as const;
  const progress = { ...refusal, before, generation, nowMs: clock.wallMs(), progressedMs: 0, done };
  const kept = before.filter(({ type }) => !["Ready", "Reconciling", "Stalled"].includes(type));
  const conditions = [...progressConditions(progress), ...kept];
  const status = { ...live.status, observedGeneration: generation, conditions };
  outcome.requeue(retryDelayMs(refusal.blocker), deadlineLeftMs(progress));
  return { status, notices: [] };
}
