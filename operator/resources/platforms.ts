/**
 * Settings that a cluster's objects need for managed Kubernetes platforms,
 * service meshes and the cluster autoscaler (docs/operations/platforms.md). Pure.
 */

type Fields = Readonly<Record<string, unknown>>;

const EVICTABLE_VOLUMES = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

/**
 * Adds the annotation that lets the cluster autoscaler evict a pod despite the `emptyDir` volumes among `volumes`.
 * A value that the user has set is kept.
 */
export function withEvictableVolumes<T extends { readonly annotations: Fields }>(
  metadata: T,
  volumes: readonly Fields[],
): T {
  const names = volumes.filter(({ emptyDir }) => emptyDir !== undefined).map(({ name }) => name);
  // Join the names without spaces, because the cluster autoscaler splits the list at commas and does not trim it.
  return { ...metadata, annotations: { [EVICTABLE_VOLUMES]: names.join(","), ...metadata.annotations } };
}

const NODE_RUNS = { exec: { command: ["/usr/local/bin/node", "--version"] }, periodSeconds: 30, timeoutSeconds: 30 };

/**
 * Dummy probes for a Job's container, because AKS Automatic refuses containers without a readiness and a liveness probe.
 * The container has no port to probe, so both run `node --version`. That says nothing about the Job's progress, so the huge
 * `failureThreshold` keeps the liveness probe from ever restarting the container.
 */
export const JOB_PROBES = { readiness: NODE_RUNS, liveness: { ...NODE_RUNS, failureThreshold: 1_000_000 } };

/**
 * The port through which Istio's ambient mode tunnels all connections between pods.
 * NetworkPolicies must allow it, because they see this port instead of the real destination port.
 */
export const MESH_TUNNEL_PORT = 15_008;
