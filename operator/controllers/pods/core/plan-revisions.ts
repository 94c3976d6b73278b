/**
 * Finds the pods that can join their StatefulSet's newest revision without a restart (docs/operator.md, "Revisions"). Pure.
 *
 * A template can change in ways that restart nothing, such as inherited labels or the image of etcd's init container.
 * Kubernetes reports an unfinished rollout until every pod has the newest revision's label. From then on it creates pods from
 * that revision. So pods are relabelled only if the whole cluster is updated and ready, which shows that the image works.
 */

import { controllerUidOf } from "../../../kube/core/api-object.ts";
import { INPUT_HASH, REVISION_LABEL } from "../../../resources/child-names.ts";
import type { ClusterObservation, Pod, StatefulSet } from "../../core/cluster-observation.ts";
import { isReady } from "./node-sets.ts";

export interface RevisionChange {
  readonly set: StatefulSet;
  /** The set's newest revision. */
  readonly revision: string;
  /** The set's pods that have the label of another revision. */
  readonly pods: readonly [Pod, ...Pod[]];
}

/** @param outdatedCount the number of pods in the cluster that still need a restart. */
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

/** Whether the status describes the current template, and all pods are ready and have that template's inputs. */
function isSettled({ metadata, spec, status }: StatefulSet, pods: readonly Pod[]): boolean {
  const hash = spec?.template.metadata?.annotations?.[INPUT_HASH];
  return (
    status?.observedGeneration === metadata.generation &&
    pods.length === spec?.replicas &&
    pods.every((pod) => isReady(pod) && pod.metadata.annotations?.[INPUT_HASH] === hash)
  );
}
