/**
 * Computes a cluster's desired node count: `spec.nodes.replicas` plus the nodes added automatically within `maxReplicas`. Pure.
 *
 * The count includes pending pods. It is stored both by the managers and in the status, and either copy restores the other.
 * So it survives a suspension, a restored metadata store and a recreated PikaCluster.
 * It cannot be derived from the pods, because a cluster has extra pods while its zones change.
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

/** The desired node count from the status, or `replicas` if that has changed since the status was written. */
export function keptNodeCount({ status }: Pick<LiveCluster, "status">, replicas: number): number {
  const { desired = replicas, added = 0 } = status?.nodes ?? {};
  return desired - added === replicas ? desired : replicas;
}

function countExpected({ live, manager }: Observed): number {
  if (manager.kind === "Unavailable" || manager.cluster.clusterId !== live.status?.clusterID) return 0;
  if (manager.cluster.spec) return manager.cluster.spec.nodes;
  // The managers have no spec, so their metadata were rebuilt. If the PikaCluster's status is new too, neither has the node
  // count, so count the active nodes.
  return live.status.epoch === undefined ? manager.nodes.filter(({ state }) => state === "active").length : 0;
}
