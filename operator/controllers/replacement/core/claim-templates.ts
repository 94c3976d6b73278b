/**
 * Gives StatefulSets a new volume claim template. That field is immutable, so each StatefulSet is recreated. Pure.
 * 1. The annotations in which the operator keeps the StatefulSet's state are saved in the PikaCluster's status.
 * 2. The StatefulSet is deleted without its pods, which keep running.
 * 3. A placeholder object with the saved annotations and the new template is added to the observed StatefulSets.
 * 4. The cluster's normal plan reads the placeholder like an existing StatefulSet, and applying that plan creates the new one.
 */

import { dropAbsent, isSameData } from "../../../../node/base/plain-data.ts";
import { MAX_SAVED_SETS, type SavedSet } from "../../../api/v1alpha1/cluster/volume-changes.ts";
import { etcdReplicas } from "../../../resources/addresses.ts";
import { CLUSTER_ID, CREATED_FOR, MEMBERS, SET_STATE, ZONE_LABEL } from "../../../resources/child-names.ts";
import type { PlannedChild } from "../../../resources/cluster-blueprint.ts";
import { STATEFUL_SETS } from "../../../resources/kinds.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import type { ClusterObservation, StatefulSet } from "../../core/cluster-observation.ts";
import { setsOf } from "../../pods/core/node-sets.ts";
import { hasOtherClass, keyOfShape } from "../../volumes/core/replacement-request.ts";
import { requestedBytes, rolesOf, storedStateOf } from "../../volumes/core/volume-roles.ts";
import { type Decision, type Survey, surveyVolumes, working } from "./survey.ts";

/**
 * The minimum age of a StatefulSet before the operator may delete it to change its claim template.
 * Kubernetes' garbage collector needs this time to learn which pods the StatefulSet has adopted (see `hasAdoptedPods`).
 */
const ADOPTION_MS = 5000;

/**
 * Adds a placeholder to `observation.sets` for each StatefulSet that was deleted to change its claim template, and has not been
 * recreated yet. The placeholder is built from `savedSets` in the status, and has no UID.
 */
export function withSavedSets(observation: ClusterObservation): ClusterObservation {
  const placeholders = rolesOf(observation).flatMap((role) =>
    (storedStateOf(observation, role)?.replacement?.savedSets ?? [])
      .filter(({ name }) => !observation.sets.some(({ metadata }) => metadata.name === name))
      .map((saved) => placeholderOf(saved, surveyVolumes(observation, role))),
  );
  return { ...observation, sets: [...observation.sets, ...placeholders] };
}

/** Returns the names of the StatefulSets that were deleted to change their claim template, and have not been recreated yet. */
export function listPlaceholders(observation: ClusterObservation): string[] {
  return listSavedSets(observation)
    .map(({ name }) => name)
    .filter((name) => observation.sets.some(({ metadata }) => metadata.name === name && metadata.uid === undefined));
}

function listSavedSets(observation: ClusterObservation): SavedSet[] {
  return rolesOf(observation).flatMap((role) => storedStateOf(observation, role)?.replacement?.savedSets ?? []);
}

function placeholderOf({ name, zone, annotations }: SavedSet, { observation, role, target }: Survey): StatefulSet {
  const marks = {
    [CLUSTER_ID]: observation.live.status?.clusterID ?? "",
    ...(role === "etcd" && { [MEMBERS]: String(etcdReplicas(observation)) }),
    [CREATED_FOR]: keyOfShape(target),
  };
  const { storageClassName, size: storage } = target;
  const spec = { ...(storageClassName !== undefined && { storageClassName }), resources: { requests: { storage } } };
  return {
    // With a `generation` but no `status`, the placeholder looks like a StatefulSet that Kubernetes has not processed yet.
    // The planners therefore do not rely on the state of its pods.
    metadata: { name, generation: 1, annotations, labels: zone === undefined ? {} : { [ZONE_LABEL]: zone } },
    spec: { selector: {}, template: {}, volumeClaimTemplates: [{ metadata: { annotations: marks }, spec }] },
  };
}

/**
 * Guards the writes to StatefulSets that are being deleted to change their claim template.
 * If the deletion completed just before such a write, the write would recreate the StatefulSet with its old template.
 * So a terminating StatefulSet is dropped from `children`, and any other is written only if its resourceVersion is unchanged.
 */
export function guardSavedSets(observation: ClusterObservation, children: readonly PlannedChild[]): PlannedChild[] {
  const saved = listSavedSets(observation);
  return children.flatMap((child) => {
    const { name } = child.object.metadata;
    if (child.resource !== STATEFUL_SETS || !saved.some((set) => set.name === name)) return child;
    const live = observation.sets.find(({ metadata }) => metadata.name === name)?.metadata;
    return live?.deletionTimestamp ? [] : { ...child, resourceVersion: live?.resourceVersion };
  });
}

/**
 * Whether the StatefulSet has finished adopting its pods, so that it can be deleted while they keep running.
 * If it is deleted earlier, the garbage collector may not know all its pods yet.
 * It then deletes those pods instead of orphaning them (https://github.com/kubernetes/kubernetes/issues/131284).
 */
function hasAdoptedPods({ pods, nowMs }: ClusterObservation, { metadata, status }: StatefulSet): boolean {
  const own = pods.filter((pod) => pod.metadata.name?.replace(/-\d+$/, "") === metadata.name);
  const isNew = Math.abs(nowMs - Date.parse(metadata.creationTimestamp ?? "")) < ADOPTION_MS;
  return !isNew && status?.observedGeneration === metadata.generation && status?.replicas === own.length;
}

function isMissing({ metadata }: StatefulSet): boolean {
  return metadata.uid === undefined || metadata.deletionTimestamp !== undefined;
}

/**
 * Whether the StatefulSet's claim template must be changed to the `target` StorageClass and size.
 * If the template has the `CREATED_FOR` annotation, only that is compared. An admission webhook may alter the class or size of
 * every new template, so comparing those could recreate the StatefulSet forever.
 */
function needsTemplate({ target, outdated }: Survey, { spec }: StatefulSet): boolean {
  const [template] = spec?.volumeClaimTemplates ?? [];
  const createdFor = template?.metadata?.annotations?.[CREATED_FOR];
  if (createdFor !== undefined) return createdFor !== keyOfShape(target);
  return outdated.length > 0 || hasOtherClass(template, target) || requestedBytes(template) > toBytes(target.size);
}

/** Lists the StatefulSets whose change of claim template is unfinished. Each has yet to be deleted, or yet to be recreated. */
export function listPendingSets(survey: Survey): StatefulSet[] {
  const isSaved = ({ metadata }: StatefulSet) => survey.record?.savedSets?.some(({ name }) => name === metadata.name);
  return setsOf(survey.observation, survey.role)
    .filter((set) => (isMissing(set) && isSaved(set)) || needsTemplate(survey, set))
    .toSorted((a, b) => ((a.metadata.name ?? "") < (b.metadata.name ?? "") ? -1 : 1))
    .slice(0, MAX_SAVED_SETS);
}

export function saveSet({ metadata: { name = "", labels, annotations = {} } }: StatefulSet): SavedSet {
  const state = Object.entries(annotations).filter(([key]) => SET_STATE.includes(key));
  return { name, ...dropAbsent({ zone: labels?.[ZONE_LABEL] }), annotations: Object.fromEntries(state) };
}

/**
 * Plans the next step of giving the role's StatefulSets a new claim template. They are deleted and recreated one at a time.
 * @param findBlocker returns the reason why no StatefulSet may be deleted now, if there is one.
 */
export function planTemplates(survey: Survey, findBlocker: () => Decision | undefined): Decision | undefined {
  const pending = listPendingSets(survey);
  const set = pending.find(isMissing) ?? pending[0];
  if (set === undefined) return undefined;
  const progress = working(`StatefulSet ${set.metadata.name} gets another claim template, and its pods keep running`);
  if (isMissing(set)) return progress;
  const isSaved = survey.record?.savedSets?.some((saved) => isSameData(saved, saveSet(set)));
  const isDue = isSaved && hasAdoptedPods(survey.observation, set);
  return findBlocker() ?? (isDue ? { ...progress, action: { kind: "orphanSet", set } } : progress);
}
