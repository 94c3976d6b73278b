/** What a PikaCluster is at this moment, by the API server: a cache may be behind, and must not be believed before some writes. */

import type { KubeObject } from "../../kube/core/api-object.ts";
import { PIKA_CLUSTERS } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";

/** Undefined where it is gone, being deleted, or another one of its name. Throws as the client does. */
export async function readUncached(
  { metadata }: KubeObject,
  runtime: Pick<OperatorRuntime, "client">,
  signal: AbortSignal,
): Promise<KubeObject | undefined> {
  const { namespace = "", name = "", uid } = metadata;
  const now = await runtime.client.get(PIKA_CLUSTERS, { namespace, name }, { signal });
  return now?.metadata.uid === uid && now?.metadata.deletionTimestamp === undefined ? now : undefined;
}

/** Asks the API server whether the PikaCluster still exists with the generation that was planned from. */
export async function isSpecCurrent({ cluster, runtime, signal }: ClusterCall): Promise<boolean> {
  return (await readUncached(cluster, runtime, signal))?.metadata.generation === cluster.metadata.generation;
}

/** The arguments of a request that is made for a PikaCluster. */
export interface ClusterCall {
  readonly runtime: Pick<OperatorRuntime, "isLeading" | "events" | "client">;
  readonly cluster: KubeObject;
  readonly signal: AbortSignal;
}
