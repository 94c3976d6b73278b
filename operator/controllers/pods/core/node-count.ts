/**
 * How many nodes a cluster is to have: `spec.nodes.replicas`, and those that were added within `maxReplicas`. Pure.
 *
 * The managers hold the number as that of their expected members, and the status has it too. Either restores the other, so
 * it survives a suspension, a restored metadata store, and a PikaCluster that is created again. It includes pending pods.
 * The pods themselves cannot show it, since a cluster has spare ones while its zones change.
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

/** The nodes that the status counts, unless `replicas` has changed since. */
export function keptNodeCount({ status }: Pick<LiveCluster, "status">, replicas: number): number {
  const { desired = replicas, added = 0 } = status?.nodes ?? {};
  return desired - added === replicas ? desired : replicas;
}

function countExpected({ live, manager }: Observed): number {
  if (manager.kind === "Unavailable" || manager.cluster.clusterId !== live.status?.clusterID) return 0;
  if (manager.cluster.spec) return manager.cluster.spec.nodes;
  // The metadata were rebuilt. If the status is new too, only the members are left to count.
  return live.status.epoch === undefined ? manager.nodes.filter(({ state }) => state === "active").length : 0;
}
