/**
 * The last step of every reconcile of a PikaCluster.
 * It writes the status, updates the metrics, and decides when to reconcile again.
 */

import { keyOf } from "../../../kube/core/api-object.ts";
import { PIKA_CLUSTERS } from "../../../resources/kinds.ts";
import type { ClusterStatus } from "../../core/cluster-observation.ts";
import { deadlineLeftMs, isBriefOutage } from "../../core/conditions.ts";
import type { StatusReport } from "../../core/health/notices.ts";
import { chooseBlocker, POLL_MS, retriesOf } from "../../core/task.ts";
import { progressOf, reportCluster } from "../../status/core/cluster-status.ts";
import { eventsOfCluster } from "../../status/core/status-events.ts";
import { publishStatus, refuse } from "../../status/status-publisher.ts";
import { type ClusterContext, isPlanned, type PlannedCluster } from "../context.ts";

export async function writeClusterStatus(context: ClusterContext): Promise<void> {
  const { live, caches, metrics, outcome, deadlineMs } = context;
  // If the plan has no certificates, take their expiry from the status.
  // The metric is then still exported, even after the operator restarts.
  const certificates = isPlanned(context) ? context.plan.certificates : undefined;
  const notAfterMs = certificates?.notAfterMs ?? Date.parse(live.status?.tls?.notAfter ?? "");
  if (!Number.isNaN(notAfterMs)) metrics.setCertificateExpiry(keyOf(live), notAfterMs);

  if (isPlanned(context)) await writePlanned(context);
  else outcome.requeue(await publish(context, refuse(context, { blocker: outcome.blocker, deadlineMs })));

  // Requeue at once if the cluster id has just been stored, because the children can now be created.
  const hasId = caches.clusters.latest(live)?.status?.clusterID !== undefined;
  if (hasId && live.status?.clusterID === undefined) outcome.requeue(0);
}

async function writePlanned(context: PlannedCluster): Promise<void> {
  const { plan, memory, poller, outcome } = context;
  const { live, manager, nowMs } = context.observation;
  if (manager.kind === "Leads") memory.pauses.report(live, manager.nodes, nowMs);
  const input = { ...context, blocker: chooseBlocker(plan.outcomes, outcome.blocker) };
  const progress = progressOf(input);
  const retryMs = isBriefOutage(progress, manager) ? POLL_MS : await publish(context, reportCluster(input));
  // The status was not written, so requeue for the next attempt and ignore the tasks' retry delays.
  // The next plan depends on the stored status, so an earlier reconcile would gain nothing.
  if (retryMs !== undefined) return outcome.requeue(retryMs);
  const retriesMs = retriesOf(plan.outcomes, outcome.blocker);
  outcome.requeue(...retriesMs, deadlineLeftMs(progress), poller.idleDelayMs(keyOf(live)));
}

async function publish(context: ClusterContext, report: StatusReport<ClusterStatus>): Promise<number | undefined> {
  const store = context.caches.clusters;
  const live = store.latest(context.live);
  // The plan is void if the PikaCluster was deleted, or if another operator has stored a cluster id. Reconcile again at once.
  if (!live || live.status?.clusterID !== context.live.status?.clusterID) return 0;
  return publishStatus(report, { ...context, resource: PIKA_CLUSTERS, live, store, eventsOf: eventsOfCluster });
}
