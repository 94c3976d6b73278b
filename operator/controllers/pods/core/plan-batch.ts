/** Which pods the managers may choose from for a batch of restarts, and whether a chosen batch may still go. Pure. */

import type { ClusterObservation, Pod } from "../../core/cluster-observation.ts";
import { wantedNodeCount } from "./node-count.ts";
import { memberNamed } from "./node-places.ts";
import { isReady, podsOf } from "./node-sets.ts";

export interface BatchPlan {
  /** The preferred ones first. */
  readonly candidates: readonly Pod[];
  /** All node pods except the batch's first. They were ready when this was planned. */
  readonly peers: readonly Pod[];
  readonly maxUnavailable: number;
}

/**
 * Undefined if the first pod restarts alone. It does so until a pod of the new revision is ready, so a bad image costs one node.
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

/** Whether a scale-in may be stopping nodes now. The managers would still count them among those that stay. */
function mayScaleInStop(observation: ClusterObservation, pods: readonly Pod[]): boolean {
  if (pods.length <= wantedNodeCount(observation)) return false;
  const members = pods.map(({ metadata }) => memberNamed(observation, metadata.name ?? ""));
  return members.some((node) => node?.state === "draining" && node.replicas === 0);
}

/**
 * Why the rest of a batch must not go any more. The managers do not see that a pod is terminating until its node stops.
 * @param pods the node pods now, after the first was evicted.
 */
export function findChangedPod(first: Pod, { peers }: BatchPlan, pods: readonly Pod[]): string | undefined {
  const ready = pods.filter(isReady);
  // The budget may have been open in between.
  if (ready.some(({ metadata }) => metadata.name === first.metadata.name)) return "it is already back";
  const uids = new Set(ready.map(({ metadata }) => metadata.uid));
  const changed = peers.find(({ metadata }) => !uids.has(metadata.uid));
  return changed && `${changed.metadata.name} went down meanwhile`;
}
