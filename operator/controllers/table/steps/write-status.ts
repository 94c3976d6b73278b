/** The last step of every reconcile of a PikaTable. It writes the status, and decides when to reconcile again. */

import { PIKA_TABLES } from "../../../resources/kinds.ts";
import { deadlineLeftMs, isBriefOutage } from "../../core/conditions.ts";
import type { StatusReport } from "../../core/health/notices.ts";
import { type Blocker, POLL_MS, retryDelayMs } from "../../core/task.ts";
import { withDeliveries } from "../../delivery/core/delivery-status.ts";
import { forbiddenOrThrow } from "../../forbidden.ts";
import { eventsOfTable } from "../../status/core/status-events.ts";
import { publishStatus, refuse } from "../../status/status-publisher.ts";
import { clusterKeyOf, isPlanned, type PlannedTable, type TableContext } from "../context.ts";
import type { TablePlan } from "../core/plan-table.ts";
import { type TableStatus, tableNameOf } from "../core/table-observation.ts";
import { reportTable, tableDeadlineMs, tableProgressOf } from "../core/table-status.ts";
import { callManagers } from "../manager-calls.ts";

/** Writes the table's status. If the reconcile was stopped without a blocker, the status is left unchanged. */
export async function writeTableStatus(context: TableContext): Promise<void> {
  const { isStopped, blocker } = context.outcome;
  try {
    if (!isStopped && isPlanned(context)) await writePlanned(context);
    else if (blocker) await writeRefusal(context, blocker);
  } catch (error) {
    await writeRefusal(context, forbiddenOrThrow(error));
  }
}

/** Writes the status that follows from `plan`. Returns the delay in ms before another attempt, if it was not written. */
export async function publishPlan(context: PlannedTable, plan: TablePlan): Promise<number | undefined> {
  const { observation } = context;
  if (isBriefOutage(tableProgressOf(observation, plan), observation.manager)) return POLL_MS;
  return publish(context, reportTable(observation, plan));
}

async function writePlanned(context: PlannedTable): Promise<void> {
  const { live, observation, runtime, poller, outcome } = context;
  const plan = { ...context.plan, blocker: outcome.blocker ?? context.plan.blocker };
  // `sendSpec` first marks the status as in progress, and then sends the spec to the managers.
  // If it stopped before sending, do not write the status again here.
  if (!plan.desired || context.isSent) outcome.requeue(await publishPlan(context, plan));
  // Report a quota that awaits confirmation to the managers too, for `kubectl pika status` and the console.
  // A refusal is ignored, because the next reconcile repeats the report.
  const heldQuota = plan.users?.heldQuota?.report;
  if (heldQuota && !plan.desired && runtime.isLeading)
    await callManagers(context, observation.cluster, (port) => port.putTable(tableNameOf(live), heldQuota));
  const pollMs = retryDelayMs(plan.blocker) ?? poller.idleDelayMs(clusterKeyOf(live));
  outcome.requeue(pollMs, deadlineLeftMs(tableProgressOf(observation, plan)));
}

async function writeRefusal(context: TableContext, blocker: Blocker): Promise<void> {
  const deadlineMs = tableDeadlineMs(context.caches.clusters.byKey(clusterKeyOf(context.live)));
  context.outcome.requeue(await publish(context, refuse(context, { blocker, deadlineMs, failures: [blocker.reason] })));
}

async function publish(context: TableContext, report: StatusReport<TableStatus>): Promise<number | undefined> {
  const store = context.caches.tables;
  const live = store.latest(context.live);
  // The PikaTable was deleted meanwhile. A new one of the same name must not inherit this status, or it could skip its restore.
  if (!live) return 0;
  const status = withDeliveries(report.status, context.live, context.deliveries);
  return publishStatus(
    { ...report, status },
    { ...context, resource: PIKA_TABLES, live, store, eventsOf: eventsOfTable },
  );
}
