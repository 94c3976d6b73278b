/**
 * Builds a PikaCluster's condition `ReplicasSpread`. Pure.
 * It says whether the replicas of each slot are on different machines, and in several zones.
 */

import type { ReplicaSpread } from "../../../../node/meta/api/machines-api.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { makeCondition, type Why } from "../../core/conditions.ts";
import { findingsOfCondition, formatFindings, type Health } from "../../core/health/health.ts";
import { reportedReason } from "../../core/reasons/reported-reason.ts";

/**
 * Builds `ReplicasSpread`, which does not affect `Ready`. The condition is absent while no node reports its machine.
 * It keeps its previous value while no manager answers or the managers lack the cluster's spec.
 */
export function spreadConditions({ live, manager }: ClusterObservation, health: Health): Condition[] {
  if (manager.kind === "Unavailable" || manager.cluster.spec === null)
    return live.status?.conditions?.filter(({ type }) => type === "ReplicasSpread") ?? [];
  const { spread } = manager.status;
  if (spread === undefined) return [];
  const findings = findingsOfCondition(health, "ReplicasSpread");
  const [worst] = findings;
  if (worst === undefined) return [makeCondition("ReplicasSpread", true, describeSuccess(spread))];
  return [
    makeCondition("ReplicasSpread", false, { reason: reportedReason(worst.reason), message: formatFindings(findings) }),
  ];
}

function describeSuccess({ zones }: ReplicaSpread): Why {
  const apart = "the replicas of each slot are on different machines";
  if (zones > 1)
    return { reason: "AcrossZones", message: `${apart}, and in several zones if the table may use several` };
  const why =
    zones === 1
      ? "the nodes run in only one known zone"
      : "no zone is known: the Kubernetes nodes have no label topology.kubernetes.io/zone, or the operator may not get Nodes (chart value rbac.readNodes)";
  return { reason: "AcrossMachines", message: `${apart}; ${why}` };
}
