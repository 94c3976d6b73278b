/**
 * Evaluates the annotation that allows the managers to rebuild an empty etcd from the nodes (docs/operations/metadata.md).
 * Its value must be the cluster's id, so that a copied manifest cannot start a rebuild of another cluster. Pure.
 */

import type { Condition } from "../../../kube/core/status-change.ts";
import { REBUILD_METADATA } from "../../../resources/child-names.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";

export const REBUILD_ALLOWED = "MetadataRebuildAllowed";

/**
 * Builds the `MetadataRebuildAllowed` condition,
 * which says whether the user's `pika.io/rebuild-metadata` annotation takes effect.
 * Returns undefined if the PikaCluster lacks that annotation.
 */
export function judgeRebuild(observation: ClusterObservation): Condition | undefined {
  const { metadata, status } = observation.live;
  const given = metadata.annotations?.[REBUILD_METADATA];
  if (given === undefined) return undefined;
  if (given !== status?.clusterID) {
    const message = `the annotation ${REBUILD_METADATA} has no effect, because its value is not status.clusterID`;
    return makeCondition(REBUILD_ALLOWED, false, { reason: "OtherClusterID", message });
  }
  const message = `an empty etcd is filled from the nodes: remove the annotation ${REBUILD_METADATA} once the cluster is Ready, because a lost etcd member is not replaced while it is set`;
  return makeCondition(REBUILD_ALLOWED, true, { reason: "RebuildRequested", message });
}
