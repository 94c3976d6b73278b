/** The status of a PikaTable. Pure. */

import type { TableReply } from "../../../node/meta/manager-api.ts";
import { findFragility } from "../../api/v1alpha1/failover.ts";
import { clusterSpec } from "../../api/v1alpha1/pika-cluster.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import { PORTS } from "../../resources/child-names.ts";
import { type LiveCluster, lastSyncMs } from "./cluster-observation.ts";
import { makeCondition, type ProgressInput, progressConditions, SUSPENDED } from "./conditions.ts";
import { judgeAvailable } from "./failover-conditions.ts";
import { doubtOfTable } from "./password-doubts.ts";
import type { TablePlan } from "./plan-table.ts";
import type { TableObservation, TableStatus, TablesView } from "./table-observation.ts";
import { settleUsage, tableUsageOf } from "./usage.ts";

/** As long as clusters have by default: for a table whose cluster is not there. */
const DEADLINE_MS = 600_000;

/** A table has no deadline of its own: its cluster's. Suspended it waits for as long as somebody wants. */
export function tableDeadlineMs(cluster: LiveCluster | undefined): number {
  const parsed = clusterSpec.safeParse(cluster?.spec);
  if (!parsed.success) return DEADLINE_MS;
  return parsed.data.suspend ? Number.POSITIVE_INFINITY : parsed.data.progressDeadlineSeconds * 1000;
}

export function tableStatusOf(observation: TableObservation, plan: TablePlan): TableStatus {
  const { live, spec, cluster, clusterDomain, manager, nowMs } = observation;
  const { known } = plan;
  const previous = live.status ?? {};
  const replicas = known?.replicas ?? previous.replicas;
  const slots = known ? slotsOf(known) : slotsUnheard(observation);
  const heard = manager.kind === "Leads" ? tableUsageOf(known, manager.nodes) : undefined;
  const usage = settleUsage(usageBefore(previous), heard, nowMs);
  const host = `${spec.clusterRef.name}.${live.metadata.namespace}.svc.${clusterDomain}`;
  return {
    observedGeneration: live.metadata.generation ?? 0,
    ...(replicas === undefined ? {} : { replicas }),
    ...(slots === undefined ? {} : { slots }),
    ...(usage ? { ...usage.values, usageTime: usage.time } : {}),
    ...(cluster ? { address: `${host}:${PORTS.client}` } : {}),
    conditions: progressConditions(tableProgressOf(observation, plan), [
      ...aspects(plan, manager),
      ...doubtOfTable(observation),
    ]),
  };
}

function slotsOf({ slots: { total, withLeader, underReplicated } }: TableReply): TableStatus["slots"] {
  return { total, withLeader, underReplicated, migrating: 0, summary: `${withLeader}/${total}` };
}

/** The last word stays, unless nothing of its suspended cluster runs any more: as the PikaCluster's own status says. */
function slotsUnheard({ live, cluster, manager }: TableObservation): TableStatus["slots"] {
  const { slots } = live.status ?? {};
  if (!slots || !isSuspended(manager) || cluster?.status?.slots?.withLeader !== 0) return slots;
  const { total = 0 } = slots;
  return { ...slots, withLeader: 0, underReplicated: total, summary: `0/${total}` };
}

function isSuspended(manager: TablesView): manager is Extract<TablesView, { readonly kind: "Away" }> {
  return manager.kind === "Away" && manager.reason === SUSPENDED;
}

function usageBefore({ keys, bytes, usageTime }: TableStatus) {
  if (keys === undefined || bytes === undefined || usageTime === undefined) return undefined;
  return { values: { keys, bytes }, time: usageTime };
}

export function tableProgressOf(observation: TableObservation, { unfinished }: TablePlan): ProgressInput {
  const { live, manager, nowMs } = observation;
  return {
    before: live.status?.conditions,
    generation: live.metadata.generation ?? 0,
    unfinished,
    nowMs,
    deadlineMs: tableDeadlineMs(observation.cluster),
    progressedMs: lastSyncMs(manager),
    done: isSuspended(manager)
      ? { reason: SUSPENDED, message: `${manager.message}; the data stay` }
      : { reason: "Ready", message: "every slot has a leader, and every follower is in sync" },
    // A manager that leads says so: its store refuses what the table needs.
    failures: ["EtcdUnavailable"],
  };
}

function aspects({ known }: TablePlan, manager: TablesView): Condition[] {
  if (!known) return [];
  const { withLeader, total, underReplicated } = known.slots;
  const obstacles = manager.kind === "Leads" && withLeader < total ? manager.failoverObstacles : [];
  const isHealthy = underReplicated === 0;
  const fragility = findFragility(known);
  const behind = `${underReplicated} slots have fewer replicas in sync than wanted`;
  return [
    judgeAvailable(known.slots, obstacles),
    makeCondition("ReplicationHealthy", isHealthy, {
      reason: isHealthy ? "InSync" : "ReplicasBehind",
      message: behind,
    }),
    ...(fragility ? [makeCondition("AvailabilityAtRisk", true, fragility)] : []),
  ];
}
