/** Builds the status of a PikaTable from its observed state and its plan. Pure. */

import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { countMarkOf } from "../../../../node/meta/tables/key-count.ts";
import { specInForce } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { presentLeadersOf } from "../../../api/v1alpha1/table/leaders.ts";
import { isWritten } from "../../../kube/core/status-change.ts";
import { PORTS } from "../../../resources/child-names.ts";
import { RESTORING } from "../../backup/core/judge-restore.ts";
import { restorePartOf } from "../../backup/core/plan-restore.ts";
import { type LiveCluster, lastSyncMs } from "../../core/cluster-observation.ts";
import { type ProgressInput, progressConditions, SUSPENDED } from "../../core/conditions.ts";
import { healthOfTable } from "../../core/health/health.ts";
import { joinReports, type Report, reportedPartOf, type StatusReport } from "../../core/health/notices.ts";
import { judgeAvailable, judgeReplication } from "../../core/health/readiness.ts";
import { warningsOfTable } from "../../core/health/warnings.ts";
import {
  isUnfilled,
  lastCopiedMs,
  standbyConditions,
  standbyPartOf,
  UNFILLED,
} from "../../standby/core/standby-status.ts";
import { judgePlaced } from "../../status/core/balance.ts";
import { judgeTablePasswords } from "../../status/core/password-warnings.ts";
import { settleUsage, sizeText, tableUsageOf } from "../../status/core/usage.ts";
import { judgeOrderedKeys, orderedKeysPartOf } from "./ordered-keys-status.ts";
import { generatedSecretPartOf } from "./plan-password.ts";
import type { TablePlan } from "./plan-table.ts";
import { judgeReadOnly } from "./read-only-status.ts";
import { CONFLICT_DEADLINE_MS } from "./successor.ts";
import { dynamicUsersPartOf, quotaPartOf, reportUnknownPassword, reportUsers } from "./table-conditions.ts";
import type { TableObservation, TableStatus, TablesView } from "./table-observation.ts";

/** The progress deadline of a table whose cluster does not exist. It equals a cluster's default deadline. */
const DEADLINE_MS = 600_000;

/** A table uses its cluster's progress deadline. There is no deadline while the cluster is suspended. */
export function tableDeadlineMs(cluster: LiveCluster | undefined): number {
  const spec = specInForce(cluster);
  if (!spec) return DEADLINE_MS;
  return spec.suspend ? Number.POSITIVE_INFINITY : spec.progressDeadlineSeconds * 1000;
}

/** Builds the table's status. While slots move, a change of `slots.migrating` alone is ignored, so that it causes no status write. */
export function reportTable(observation: TableObservation, plan: TablePlan): StatusReport<TableStatus> {
  const previous = observation.live.status;
  const report = reportConditions(observation, plan);
  const { notices } = report;
  const status = describeTable(observation, plan, report);
  if (!status.slots?.migrating || !previous?.slots?.migrating) return { status, notices };
  const quiet = { ...status, slots: { ...status.slots, migrating: previous.slots.migrating } };
  return { status: isWritten(previous, quiet) ? quiet : status, notices };
}

/** All conditions but `Ready`, `Reconciling` and `Stalled`. */
function reportConditions(observation: TableObservation, plan: TablePlan): Required<Report> {
  const { known, isApplied } = plan;
  const health = healthOfTable(observation, known);
  const conditions = [
    ...(known
      ? [isUnfilled(known) ? UNFILLED : judgeAvailable(health, known.slots), judgeReplication(health, known.slots)]
      : []),
    // Omit `Placed` until the managers have the current spec. Until then, their report refers to an earlier spec.
    ...(known && isApplied ? judgePlaced(known, movesOf(observation.manager)) : []),
    ...judgeTablePasswords(observation),
    ...judgeOrderedKeys(observation, known),
    ...judgeReadOnly(observation, plan),
    ...standbyConditions(observation, plan),
  ];
  return joinReports([
    { conditions },
    warningsOfTable(observation, known, health),
    reportUsers(observation, plan),
    reportUnknownPassword(observation, plan),
  ]);
}

function describeTable(observation: TableObservation, plan: TablePlan, report: Report): TableStatus {
  const { live, spec, cluster, clusterDomain, manager, nowMs } = observation;
  const { known } = plan;
  const previous = live.status ?? {};
  const replicas = known?.replicas ?? previous.replicas;
  const mode = known?.mode ?? previous.mode;
  const leaders = known ? presentLeadersOf(known) : previous.leaders;
  const slots = known ? slotsOf(known) : slotsUnheard(observation);
  const heard = manager.kind === "Leads" ? tableUsageOf(known, manager.nodes) : undefined;
  // Report no usage during a restore or a standby's first fill. Usage is updated at most every 20 s, so a partial count would
  // stay in the status after the table has opened.
  const isClosed = known?.restore?.state === "restoring" || isUnfilled(known);
  const usage = isClosed ? undefined : settleUsage(usageBefore(previous), heard, nowMs);
  const host = `${spec.clusterRef.name}.${live.metadata.namespace}.svc.${clusterDomain}`;
  return {
    observedGeneration: live.metadata.generation ?? 0,
    ...(replicas === undefined ? {} : { replicas }),
    ...(mode === undefined ? {} : { mode }),
    ...(leaders === undefined ? {} : { leaders }),
    ...(slots === undefined ? {} : { slots }),
    ...(usage
      ? { ...usage.values, size: countMarkOf({ spec }) + sizeText(usage.values.bytes), usageTime: usage.time }
      : {}),
    ...(cluster ? { address: `${host}:${PORTS.client}` } : {}),
    ...generatedSecretPartOf(observation),
    ...(plan.binding === undefined ? {} : { binding: { name: plan.binding } }),
    ...(plan.userBindings?.length ? { userBindings: plan.userBindings.map((name) => ({ name })) } : {}),
    ...dynamicUsersPartOf(observation, known),
    ...orderedKeysPartOf(observation, known),
    ...quotaPartOf(observation, known, usage?.values.bytes),
    ...restorePartOf(observation, plan.isApplied && known, plan.blocker),
    ...standbyPartOf(observation, known),
    ...reportedPartOf(previous, report),
    conditions: progressConditions(tableProgressOf(observation, plan), report.conditions),
  };
}

function slotsOf({ slots: { total, withLeader, underReplicated, migrating = 0 } }: TableReply): TableStatus["slots"] {
  return { total, withLeader, underReplicated, migrating, summary: `${withLeader}/${total}` };
}

/**
 * Returns `status.slots` for when no manager reports the table. Normally these are the previous counts.
 * Once a suspension has stopped the cluster, all slots are shown without a leader.
 */
function slotsUnheard({ live, cluster, manager }: TableObservation): TableStatus["slots"] {
  const { slots } = live.status ?? {};
  if (!slots || !isSuspended(manager) || !hasStopped(cluster)) return slots;
  const { total = 0 } = slots;
  return { ...slots, withLeader: 0, underReplicated: total, summary: `0/${total}` };
}

/**
 * Whether a suspended cluster's status shows that its nodes have stopped.
 * The count of leaders alone does not show that, because it is also 0 if the managers' last report is older than the first table.
 */
function hasStopped(cluster: LiveCluster | undefined): boolean {
  const { observedGeneration, nodes, slots } = cluster?.status ?? {};
  return observedGeneration === cluster?.metadata.generation && nodes?.ready === 0 && slots?.withLeader === 0;
}

function isSuspended(manager: TablesView): manager is Extract<TablesView, { readonly kind: "Unavailable" }> {
  return manager.kind === "Unavailable" && manager.reason === SUSPENDED;
}

function usageBefore({ keys, bytes, usageTime }: TableStatus) {
  if (keys === undefined || bytes === undefined || usageTime === undefined) return undefined;
  return { values: { keys, bytes }, time: usageTime };
}

export function tableProgressOf(observation: TableObservation, { blocker, known }: TablePlan): ProgressInput {
  const { live, manager, nowMs } = observation;
  const progress: ProgressInput = {
    before: live.status?.conditions,
    generation: live.metadata.generation ?? 0,
    blocker,
    nowMs,
    deadlineMs: tableDeadlineMs(observation.cluster),
    progressedMs: Math.max(
      lastSyncMs(manager),
      movesOf(manager)?.progressedMs ?? 0,
      (blocker?.reason === RESTORING && known?.restore?.reportedMs) || 0,
      lastCopiedMs(known),
    ),
    done: isSuspended(manager)
      ? { reason: SUSPENDED, message: `${manager.message}; the data is kept` }
      : {
          reason: "Ready",
          message: "every slot has a leader, and every follower is in sync",
        },
    // Never present `EtcdUnavailable` as a normal wait of a new table.
    // Here it means that etcd refused the leading manager's request.
    failures: ["EtcdUnavailable"],
  };
  if (blocker?.reason !== "Conflict") return progress;
  // A `Conflict` (two PikaTables declare the same table) gets a short, fixed deadline.
  // Clear `progressedMs`, so that unrelated progress in the cluster does not extend that deadline.
  return { ...progress, deadlineMs: Math.min(progress.deadlineMs, CONFLICT_DEADLINE_MS), progressedMs: 0 };
}

function movesOf(manager: TablesView) {
  return manager.kind === "Leads" ? manager.status.moves : undefined;
}
