/** Selects the candidate pods for a batch of restarts, and checks that the batch chosen by the managers is still safe. Pure. */

import type { ClusterObservation, Pod } from "../../core/cluster-observation.ts";
import { wantedNodeCount } from "./node-count.ts";
import { memberNamed } from "./node-places.ts";
import { isReady, podsOf } from "./node-sets.ts";

export interface BatchPlan {
  /** The pods that may join the batch, in order of preference. */
  readonly candidates: readonly Pod[];
  /** All of the cluster's node pods, except the first pod of the restart batch. All were ready when the batch was planned. */
  readonly peers: readonly Pod[];
  readonly maxUnavailable: number;
}

/**
 * Plans a batch, or returns undefined if the first pod must restart alone.
 * Pods restart alone until a pod of the new revision is ready, so that a bad image takes down only one node.
 * @param choice.candidates the other outdated pods that could restart now.
 */
export function planBatch(
  observation: ClusterObservation,
  choice: { readonly first: Pod; readonly candidates: readonly Pod[]; readonly isNew: (pod: Pod) => boolean },
): BatchPlan | undefined {
  const { first, candidates, isNew } = choice;
  const { maxUnavailable = 1 } = observation.spec.update;
  const pods = podsOf(observation, "node");
  if (maxUnavailable === 1 || candidates.length === 0 || !pods.every(isReady) || !pods.some(isNew)) return undefined;
  if (mayScaleInStop(observation, pods)) return undefined;
  return { candidates, peers: pods.filter((pod) => pod !== first), maxUnavailable };
}

/**
 * Whether a scale-in may be stopping nodes now. No batch restart may start then, because the managers' safety check would count
 * those nodes as running.
 */
function mayScaleInStop(observation: ClusterObservation, pods: readonly Pod[]): boolean {
  if (pods.length <= wantedNodeCount(observation)) return false;
  const members = pods.map(({ metadata }) => memberNamed(observation, metadata.name ?? ""));
  return members.some((node) => node?.state === "draining" && node.replicas === 0);
}

/**
 * Checks that the pods have not changed since a batch restart was planned. If they have, returns the reason to cancel the rest.
 * The managers' safety check is not enough, because they do not notice a terminating pod until its node stops.
 * @param pods the current node pods, listed after the first pod was evicted.
 */
export function findChangedPod(first: Pod, { peers }: BatchPlan, pods: readonly Pod[]): string | undefined {
  const ready = pods.filter(isReady);
  // Do not continue the batch if its first pod is ready again. The disruption budget may then have allowed another eviction.
  if (ready.some(({ metadata }) => metadata.name === first.metadata.name)) return "it is already back";
  const uids = new Set(ready.map(({ metadata }) => metadata.uid));
  const changed = peers.find(({ metadata }) => !uids.has(metadata.uid));
  return changed && `${changed.metadata.name} went down meanwhile`;
}
