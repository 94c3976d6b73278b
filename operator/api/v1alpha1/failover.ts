/**
 * `spec.failover` and `minInSyncReplicas` as managers take them, and what a table's choice costs. Pure.
 * Defaults are left out, since managers of 0.1.0 drop both fields.
 */

import { DEFAULT_DETECTION_MS } from "../../../node/meta/lease-rules.ts";
import type { ClusterSpec, TableReply, TableSpec } from "../../../node/meta/manager-api.ts";

type Failover = NonNullable<ClusterSpec["failover"]>;

export function failoverOf({ failover }: { readonly failover: Failover }): Pick<ClusterSpec, "failover"> {
  const isDefault = failover.mode === "Automatic" && failover.detectionSeconds * 1000 === DEFAULT_DETECTION_MS;
  return isDefault ? {} : { failover };
}

type MinInSync = Pick<TableSpec, "minInSyncReplicas">;

export function minInSyncOf({ minInSyncReplicas }: MinInSync): MinInSync {
  return minInSyncReplicas ? { minInSyncReplicas } : {};
}

/** What one node's restart or death will cost the table; undefined if its other replicas keep it up. */
export function findFragility({
  replicas,
  spec,
  presentConsistency = spec.consistency,
}: TableReply): { readonly reason: string; readonly message: string } | undefined {
  const minInSyncReplicas = presentConsistency === "Consistent" ? 0 : (spec.minInSyncReplicas ?? 0);
  if (replicas > minInSyncReplicas + 1) return undefined;
  if (minInSyncReplicas === 0) {
    return {
      reason: "SingleReplica",
      message:
        "each slot has one replica: it pauses while its node restarts or is away, and is lost with that node's disk",
    };
  }
  const cost = "a slot refuses writes (NOREPLICAS) while one of its nodes restarts or is away";
  return {
    reason: "NoSpareFollower",
    message: `minInSyncReplicas is ${minInSyncReplicas} with ${replicas} replicas: ${cost}; ${minInSyncReplicas + 2} replicas avoid that`,
  };
}
