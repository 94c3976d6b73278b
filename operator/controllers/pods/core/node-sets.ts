/** Reads the current state of a cluster's StatefulSets and pods, and chooses the desired settings of each StatefulSet. Pure. */

import {
  COMPONENT_LABEL,
  type Component,
  CREATED_REVISION,
  nameOf,
  nodeSetName,
  RESTARTED_AT,
  RESTARTS_SINCE,
  REVISION_LABEL,
  type Role,
  TABLE_LABEL,
} from "../../../resources/child-names.ts";
import type { NodeSpread } from "../../../resources/node-spread.ts";
import type { SetChoice } from "../../../resources/stateful-sets.ts";
import type { ClusterObservation, Pod, StatefulSet } from "../../core/cluster-observation.ts";

/** The StatefulSets of a role. They are matched by name, because labels can be edited. */
export function setsOf({ live, sets }: ClusterObservation, role: Role): readonly StatefulSet[] {
  const first = nameOf(live.metadata.name ?? "", role);
  return sets.filter(({ metadata: { name = "" } }) => name === first || name.startsWith(`${first}-`));
}

/** Returns the StatefulSet that creates the pod of this name, or undefined while it is missing. */
export function setOfPod({ sets }: Pick<ClusterObservation, "sets">, pod: string): StatefulSet | undefined {
  return sets.find(({ metadata }) => metadata.uid !== undefined && metadata.name === pod.replace(/-\d+$/, ""));
}

export function podsOf(observation: Pick<ClusterObservation, "pods">, role: Component): readonly Pod[] {
  return observation.pods.filter(({ metadata }) => metadata.labels?.[COMPONENT_LABEL] === role);
}

/** Whether the pod belongs to a Job or a Deployment. */
export function isAuxiliaryPod({ metadata }: Pod): boolean {
  return ["archiver", "restore", "replicator", "volume-trial"].includes(metadata.labels?.[COMPONENT_LABEL] ?? "");
}

/** Whether the pod runs a `kubectl pika restore`, or is about to. */
export function isManualRestore({ metadata: { labels = {} }, status }: Pod): boolean {
  const hasEnded = status?.phase === "Succeeded" || status?.phase === "Failed";
  return labels[COMPONENT_LABEL] === "restore" && labels[TABLE_LABEL] === undefined && !hasEnded;
}

export function isReady(pod: Pod): boolean {
  if (pod.metadata.deletionTimestamp !== undefined) return false;
  return pod.status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") ?? false;
}

/**
 * Returns the StatefulSet revision from which the pod was created. This can differ from the pod's revision label, which the
 * operator may have updated since (plan-revisions.ts).
 */
export function createdRevisionOf({ metadata }: Pod): string | undefined {
  return metadata.annotations?.[CREATED_REVISION] ?? metadata.labels?.[REVISION_LABEL];
}

/** Returns when the pod became ready, in ms since 1970, or 0 if it is not ready. */
export function becameReadyMs(pod: Pod): number {
  const ready = pod.status?.conditions?.find(({ type, status }) => type === "Ready" && status === "True");
  return ready?.lastTransitionTime === undefined ? 0 : Date.parse(ready.lastTransitionTime);
}

/**
 * Returns the desired settings of each zone's StatefulSet.
 * While no manager is available, a missing StatefulSet is not created, because its size depends on the managers' list of nodes.
 * Nor is it while the managers have another PikaCluster's spec. They refuse empty nodes only once they know of the adoption.
 */
export function nodeChoices(
  observation: ClusterObservation,
  { spread, unfilled }: { readonly spread: NodeSpread; readonly unfilled: ReadonlySet<string> },
  openSets: ReadonlySet<string>,
): ReadonlyMap<string, SetChoice> {
  const { live, manager } = observation;
  const mayCreate = manager.kind === "Leads" && (!manager.cluster.owner || manager.cluster.owner === live.metadata.uid);
  const choices = new Map<string, SetChoice>();
  for (const [zone, members] of spread) {
    const set = setsOf(observation, "node").find(
      ({ metadata }) => metadata.name === nodeSetName(live.metadata.name ?? "", zone),
    );
    if (!set && !mayCreate) continue;
    choices.set(zone, { ...setChoice(observation, set, { members, openSets }), isUnfilled: unfilled.has(zone) });
  }
  return choices;
}

/** Returns the desired settings of one StatefulSet. An existing claim template is kept, because it is immutable. */
export function setChoice(
  { spec }: ClusterObservation,
  set: StatefulSet | undefined,
  { members, openSets }: { readonly members: number; readonly openSets: ReadonlySet<string> },
): SetChoice {
  const [claim] = set?.spec?.volumeClaimTemplates ?? [];
  const claimSize = claim?.spec?.resources?.requests?.storage;
  const claimAnnotations = claim?.metadata?.annotations;
  const restartsSince = set?.metadata.annotations?.[RESTARTS_SINCE] ?? restartOf(set);
  return {
    replicas: spec.suspend ? 0 : members,
    members,
    isRestarting: openSets.has(set?.metadata.name ?? ""),
    ...(claimSize === undefined ? {} : { claimSize }),
    ...(claim && { claimClass: { storageClassName: claim.spec?.storageClassName } }),
    ...(claimAnnotations === undefined ? {} : { claimAnnotations }),
    ...(restartsSince === undefined ? {} : { restartsSince }),
  };
}

/** The timestamp of the last `kubectl rollout restart` of the StatefulSet. */
function restartOf(set: StatefulSet | undefined): string | undefined {
  return set?.spec?.template.metadata?.annotations?.[RESTARTED_AT];
}

/** Whether someone has run `kubectl rollout restart` on the StatefulSet since this pod was created. */
export function awaitsRestart(pod: Pod, set: StatefulSet | undefined): boolean {
  const since = set?.metadata.annotations?.[RESTARTS_SINCE];
  const wanted = restartOf(set);
  if (since === undefined || wanted === undefined || wanted === since) return false;
  return pod.metadata.annotations?.[RESTARTED_AT] !== wanted;
}
