/**
 * Deletes the claims of retired nodes, as planned. Only this file and volume-replacer.ts delete a bound claim.
 * Each goes by UID and version, under a fresh Lease, and after the API server itself was asked for the PikaCluster and the
 * pod: a cache may be behind.
 */

import { statusOf } from "../../kube/api-error.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import { CLAIMS, PIKA_CLUSTERS, PODS } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { readUncached } from "../cluster/presence.ts";
import type { Claim } from "../core/cluster-observation.ts";
import { claimNameOf } from "../pods/core/node-places.ts";

export interface RemovalCall {
  readonly runtime: Pick<OperatorRuntime, "isLeading" | "events" | "client">;
  readonly cluster: KubeObject;
  readonly signal: AbortSignal;
}

/** What changed meanwhile is left for the next look. */
export async function removeClaims(claims: readonly Claim[], call: RemovalCall): Promise<void> {
  const { runtime, cluster, signal } = call;
  // What is wanted now may be that the volumes stay.
  const now = await readUncached(cluster, runtime, signal);
  if (now?.metadata.generation !== cluster.metadata.generation) return;
  for (const { metadata } of claims) {
    const { namespace = "", name = "", uid, resourceVersion } = metadata;
    if (uid === undefined || resourceVersion === undefined) continue;
    const pod = name.replace(claimNameOf(""), "");
    const isPodThere = (await runtime.client.get(PODS, { namespace, name: pod }, { signal })) !== undefined;
    if (isPodThere || !runtime.isLeading) continue;
    try {
      const isDeleted = await runtime.client.delete(CLAIMS, { namespace, name }, { uid, resourceVersion, signal });
      if (!isDeleted) continue;
    } catch (error) {
      if (statusOf(error) !== 409) throw error;
      continue;
    }
    runtime.events.record({
      resource: PIKA_CLUSTERS,
      object: cluster,
      type: "Normal",
      reason: "VolumeDeleted",
      action: "Scale",
      message: `deleted the volume ${name} of a removed node, because spec.nodes.storage.onScaleIn is Delete`,
    });
  }
}
