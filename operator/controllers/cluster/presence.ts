/** Reads a PikaCluster directly from the API server, before writes that must not rely on a possibly stale cache. */

import type { KubeObject } from "../../kube/core/api-object.ts";
import { PIKA_CLUSTERS } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";

/**
 * Reads the PikaCluster from the API server. Returns undefined if it is gone, is being deleted, or has been recreated.
 * Throws API errors.
 */
export async function readUncached(
  { metadata }: KubeObject,
  runtime: Pick<OperatorRuntime, "client">,
  signal: AbortSignal,
): Promise<KubeObject | undefined> {
  const { namespace = "", name = "", uid } = metadata;
  const now = await runtime.client.get(PIKA_CLUSTERS, { namespace, name }, { signal });
  return now?.metadata.uid === uid && now?.metadata.deletionTimestamp === undefined ? now : undefined;
}

/** Asks the API server whether the PikaCluster still exists, and whether its spec is unchanged since the plan was made. */
export async function isSpecCurrent({ cluster, runtime, signal }: ClusterCall): Promise<boolean> {
  return (await readUncached(cluster, runtime, signal))?.metadata.generation === cluster.metadata.generation;
}

/** The arguments of a request that is made for a PikaCluster. */
export interface ClusterCall {
  readonly runtime: Pick<OperatorRuntime, "isLeading" | "events" | "client">;
  readonly cluster: KubeObject;
  readonly signal: AbortSignal;
}
