/**
 * Finds the pods that can get the label of their StatefulSet's newest revision without
 * a restart (docs/operator.md, "Revisions"). Pure.
 *
 * The operator restarts no pod for some template changes, such as inherited labels or the image of etcd's init container.
 * But Kubernetes reports an unfinished rollout until every pod has the newest revision's label.
 * So the operator relabels the pods.
 *
 * It does so only once the whole cluster is updated and ready, which shows that the new image works.
 * That matters because Kubernetes creates all later pods from the newest revision.
 */

import { controllerUidOf } from "../../../kube/core/api-object.ts";
import { INPUT_HASH, REVISION_LABEL } from "../../../resources/child-names.ts";
import type { ClusterObservation, Pod, StatefulSet } from "../../core/cluster-observation.ts";
import { isReady } from "./node-sets.ts";

export interface RevisionChange {
  readonly set: StatefulSet;
  /** The set's newest revision. */
  readonly revision: string;
  /** The StatefulSet's pods whose revision label differs from `revision`. */
  readonly pods: readonly [Pod, ...Pod[]];
}

/**
 * Lists, for each StatefulSet, the pods that are up to date but lack the label of its newest revision.
 * @param outdatedCount the number of pods in the cluster that still need a restart. Nothing is listed until it is 0.
 */
export function planRevisions(
  { sets, pods }: Pick<ClusterObservation, "sets" | "pods">,
  outdatedCount: number,
): RevisionChange[] {
  const podsBySet = Map.groupBy(pods, controllerUidOf);
  const podsOfSet = (set: StatefulSet): readonly Pod[] => podsBySet.get(set.metadata.uid) ?? [];
  if (outdatedCount > 0 || !sets.every((set) => isSettled(set, podsOfSet(set)))) return [];
  return sets.flatMap((set): RevisionChange[] => {
    const revision = set.status?.updateRevision;
    const [first, ...others] = podsOfSet(set).filter(({ metadata }) => metadata.labels?.[REVISION_LABEL] !== revision);
    return revision !== undefined && first ? [{ set, revision, pods: [first, ...others] }] : [];
  });
}

/** Whether the StatefulSet's status is up to date, and all its pods are ready and have the same `INPUT_HASH` as its template. */
function isSettled({ metadata, spec, status }: StatefulSet, pods: readonly Pod[]): boolean {
  const hash = spec?.template.metadata?.annotations?.[INPUT_HASH];
  return (
    status?.observedGeneration === metadata.generation &&
    pods.length === spec?.replicas &&
    pods.every((pod) => isReady(pod) && pod.metadata.annotations?.[INPUT_HASH] === hash)
  );
}
