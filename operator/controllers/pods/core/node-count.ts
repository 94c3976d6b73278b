/**
 * Computes a cluster's desired node count: `spec.nodes.replicas` plus the nodes added automatically within `maxReplicas`. Pure.
 * The count includes nodes whose pods are still pending.
 *
 * The count cannot be derived from the pods, because a cluster has extra pods while its zones change.
 * So both the managers and the status store it, and a lost copy is restored from the other.
 * It thus survives a suspension, a restore of the metadata and a recreated PikaCluster.
 */

import type { ClusterObservation, LiveCluster } from "../../core/cluster-observation.ts";

type Observed = Pick<ClusterObservation, "live" | "spec" | "manager">;

export function wantedNodeCount(observation: Observed): number {
  const { live, spec } = observation;
  const { replicas, maxReplicas } = spec.nodes;
  if (maxReplicas === undefined) return keptNodeCount(live, replicas);
  const known = Math.max(live.status?.nodes?.desired ?? 0, countExpected(observation));
  return Math.max(replicas, Math.min(maxReplicas, known));
}

/**
 * Returns the desired node count from the status, which includes the nodes that were added automatically.
 * If the user has edited `spec.nodes.replicas` since the status was written, returns the new `replicas` instead.
 */
export function keptNodeCount({ status }: Pick<LiveCluster, "status">, replicas: number): number {
  const { desired = replicas, added = 0 } = status?.nodes ?? {};
  return desired - added === replicas ? desired : replicas;
}

function countExpected({ live, manager }: Observed): number {
  if (manager.kind === "Unavailable" || manager.cluster.clusterId !== live.status?.clusterID) return 0;
  if (manager.cluster.spec) return manager.cluster.spec.nodes;
  // The managers have no spec, so their metadata were rebuilt. Return 0, which makes the caller use the count in the status.
  // If the PikaCluster was recreated too (no `epoch`), that count is also lost, so count the active nodes.
  return live.status.epoch === undefined ? manager.nodes.filter(({ state }) => state === "active").length : 0;
}
