/** The status of a PikaTable. Pure. */

import type { TableReply } from "../../../node/meta/manager-api.ts";
import { findCrowding, findSoleLeader } from "../../api/v1alpha1/crowding.ts";
import { findFragility } from "../../api/v1alpha1/failover.ts";
import { specInForce } from "../../api/v1alpha1/stored-spec.ts";
import { type Condition, isWritten } from "../../kube/core/status-change.ts";
import { PORTS } from "../../resources/child-names.ts";
import { judgePlaced } from "./balance.ts";
import { type LiveCluster, lastSyncMs } from "./cluster-observation.ts";
import { makeCondition, type ProgressInput, progressConditions, SUSPENDED } from "./conditions.ts";
import { lastConvertedMs } from "./engine-status.ts";
import { judgeAvailable } from "./failover-conditions.ts";
import { judgeOrderedKeys, orderedKeysPartOf } from "./ordered-keys-status.ts";
import { doubtOfTable } from "./password-doubts.ts";
import { RESTORING, restorePartOf } from "./plan-restore.ts";
import type { TablePlan } from "./plan-table.ts";
import { judgeRanges } from "./range-conditions.ts";
import { dynamicUsersPartOf, judgeQuota, judgeUsers, quotaPartOf } from "./table-conditions.ts";
import type { TableObservation, TableStatus, TablesView } from "./table-observation.ts";
import { settleUsage, sizeText, tableUsageOf } from "./usage.ts";
import { findTableWriteFault } from "./write-faults.ts";

/** As long as clusters have by default: for a table whose cluster is not there. */
const DEADLINE_MS = 600_000;

/** A table has no deadline of its own: its cluster's. Suspended it waits for as long as somebody wants. */
export function tableDeadlineMs(cluster: LiveCluster | undefined): number {
  const spec = specInForce(cluster);
  if (!spec) return DEADLINE_MS;
  return spec.suspend ? Number.POSITIVE_INFINITY : spec.progressDeadlineSeconds * 1000;
}

/** While slots move, another count of them is written only with other news. */
export function tableStatusOf(observation: TableObservation, plan: TablePlan): TableStatus {
  const previous = observation.live.status;
  const status = describeTable(observation, plan);
  if (!status.slots?.migrating || !previous?.slots?.migrating) return status;
  const quiet = { ...status, slots: { ...status.slots, migrating: previous.slots.migrating } };
  return isWritten(previous, quiet) ? quiet : status;
}

function describeTable(observation: TableObservation, plan: TablePlan): TableStatus {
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
    ...(usage ? { ...usage.values, size: sizeText(usage.values.bytes), usageTime: usage.time } : {}),
    ...(cluster ? { address: `${host}:${PORTS.client}` } : {}),
    ...(plan.binding === undefined ? {} : { binding: { name: plan.binding } }),
    ...(plan.userBindings?.length ? { userBindings: plan.userBindings.map((name) => ({ name })) } : {}),
    ...dynamicUsersPartOf(observation, known),
    ...orderedKeysPartOf(observation, known),
    ...quotaPartOf(observation, known, usage?.values.bytes),
    ...restorePartOf(observation, plan.isSaid && known, plan.unfinished),
    conditions: progressConditions(tableProgressOf(observation, plan), [
      ...aspects(plan, observation),
      ...doubtOfTable(observation),
      ...judgeCrowding(observation, plan),
      ...judgeUsers(observation, plan),
      ...judgeQuota(observation, known),
      ...judgeRanges(observation, known),
      ...judgeOrderedKeys(observation, known),
    ]),
  };
}

/**
 * The condition `NodeNearlyFull`, present only while it holds. Its words stay while only their figures change, or every look
 * would be a write; and while nobody can say that it is over, or every hand-over would be another event.
 */
function judgeCrowding({ live, spec, manager }: TableObservation, { known }: TablePlan): Condition[] {
  if (spec.leaders !== "Together") return [];
  const told = live.status?.conditions?.find(({ type }) => type === "NodeNearlyFull");
  if (manager.kind === "Away" || !known || !findSoleLeader(known, manager.nodes)) return told ? [told] : [];
  const crowding = findCrowding(known, manager.nodes, told?.reason);
  if (crowding === undefined) return [];
  return [told?.message.startsWith(crowding.head) ? told : makeCondition("NodeNearlyFull", true, crowding)];
}

function slotsOf({ slots: { total, withLeader, underReplicated, migrating = 0 } }: TableReply): TableStatus["slots"] {
  return { total, withLeader, underReplicated, migrating, summary: `${withLeader}/${total}` };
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

export function tableProgressOf(observation: TableObservation, { unfinished, known }: TablePlan): ProgressInput {
  const { live, manager, nowMs } = observation;
  return {
    before: live.status?.conditions,
    generation: live.metadata.generation ?? 0,
    unfinished,
    nowMs,
    deadlineMs: tableDeadlineMs(observation.cluster),
    progressedMs: Math.max(
      lastSyncMs(manager),
      movesOf(manager)?.progressedMs ?? 0,
      lastConvertedMs(observation.cluster, nowMs),
      (unfinished?.reason === RESTORING && known?.restore?.reportedMs) || 0,
    ),
    done: isSuspended(manager)
      ? { reason: SUSPENDED, message: `${manager.message}; the data is kept` }
      : { reason: "Ready", message: "every slot has a leader, and every follower is in sync" },
    // A manager that leads says so: its store refuses what the table needs.
    failures: ["EtcdUnavailable"],
  };
}

function movesOf(manager: TablesView) {
  return manager.kind === "Leads" ? manager.moves : undefined;
}

function aspects({ known, isSaid }: TablePlan, { manager, cluster }: TableObservation): Condition[] {
  if (!known) return [];
  const { withLeader, total, underReplicated } = known.slots;
  const obstacles = manager.kind === "Leads" && withLeader < total ? manager.failoverObstacles : [];
  const writeFault = manager.kind === "Leads" ? findTableWriteFault(known, manager.nodes, cluster) : undefined;
  const isHealthy = underReplicated === 0;
  const fragility = findFragility(known);
  const behind = `${underReplicated} slots have fewer replicas in sync than wanted`;
  const available = judgeAvailable(known.slots, { obstacles, writeFault });
  const isClosed = available.status === "True" && known.restore?.state === "restoring";
  const closed = { reason: RESTORING, message: "clients get -LOADING until the restore has completed" };
  return [
    isClosed ? makeCondition("Available", false, closed) : available,
    makeCondition("ReplicationHealthy", isHealthy, {
      reason: isHealthy ? "InSync" : "ReplicasBehind",
      message: behind,
    }),
    // What the managers say of an earlier spec must not pass for an answer to this one.
    ...(isSaid ? judgePlaced(known, movesOf(manager)) : []),
    ...(fragility ? [makeCondition("AvailabilityAtRisk", true, fragility)] : []),
  ];
}
