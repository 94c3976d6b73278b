/**
 * Chooses the next pod of a rolling update (docs/operator.md, "Rolling updates"). Pure.
 * The progress of the update is read from the pods and StatefulSets. The rules are:
 * - The roles restart in order: etcd, then managers, then nodes.
 * - Within a role, a broken pod restarts first.
 * - A healthy pod restarts only while all pods of its role and of the earlier roles are ready.
 * - A restart switches only the chosen pod's StatefulSet to the newest revision, and only until the evicted pods are replaced.
 * - Pods that restart together in a batch therefore all belong to one StatefulSet.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import { INPUT_HASH, type Role } from "../../../resources/child-names.ts";
import { type ClusterBlueprint, etcdIsManaged } from "../../../resources/cluster-blueprint.ts";
import { inputHash } from "../../../resources/pod-inputs.ts";
import { type ClusterObservation, type Pod, type StatefulSet, weakSlots } from "../../core/cluster-observation.ts";
import { type Blocker, COMPLETE, retry, type TaskResult, waitFor } from "../../core/task.ts";
import { diagnosePod } from "./diagnose-pods.ts";
import { claimNameOf, memberNamed } from "./node-places.ts";
import { awaitsRestart, createdRevisionOf, isReady, podsOf, setsOf } from "./node-sets.ts";
import { type BatchPlan, planBatch } from "./plan-batch.ts";

/** The roles, in the order in which they restart. */
const ROLES: readonly Role[] = ["etcd", "manager", "node"];
/** A pod that is not ready this long after its start counts as broken. */
const START_MS = 60_000;

export interface PodRestart {
  readonly pod: Pod;
  readonly role: Role;
  /** The pod serves nothing and will not recover, so it restarts without the managers' safety check. */
  readonly isBroken: boolean;
  /** The cluster has a disruption budget for this role, because the role has several pods. */
  readonly hasBudget?: boolean;
  /** The StatefulSet that will create the replacement pod. Absent until it has the desired template. */
  readonly set?: StatefulSet;
  /** Present if other nodes may restart together with this one. */
  readonly batch?: BatchPlan;
}

export interface UpdatePlan {
  readonly result: TaskResult;
  /** StatefulSets whose new pods get the newest revision. */
  readonly openSets: ReadonlySet<string>;
  /** The next pod to restart. If the restart is allowed, its StatefulSet is added to `openSets`. */
  readonly turn?: PodRestart;
  /** The pod to evict now. Set only once its StatefulSet is ready to create the replacement from the newest revision. */
  readonly next?: PodRestart;
  /** The number of pods that still need a restart. */
  readonly outdatedCount: number;
}

/**
 * Plans the next step of the rolling update.
 * @param restartBlocker why the next pod must not restart now. While it is set, that pod's StatefulSet stays on its old revision.
 * That way, a pod that happens to be recreated during the wait is not updated ahead of its turn.
 */
export function planUpdate(
  observation: ClusterObservation,
  blueprint: ClusterBlueprint,
  restartBlocker?: Blocker,
): UpdatePlan {
  const openSets = new Set(
    observation.sets.filter((set) => isOnDelete(set) && hasGap(observation, set)).map(nameOfSet),
  );
  const roles = etcdIsManaged(blueprint) ? ROLES : ROLES.slice(1);
  const outdated = roles.map((role) => ({ role, pods: outdatedPods(observation, role, inputHash(blueprint, role)) }));
  const outdatedCount = outdated.reduce((sum, { pods }) => sum + pods.length, 0);
  const turn = outdated.find(({ pods }) => pods.length > 0);
  const { suspend, update } = observation.spec;
  if (!suspend && !update.paused) for (const set of findRefused(observation, blueprint, roles)) openSets.add(set);
  if (!suspend) for (const set of findStaleEmpty(observation, blueprint, roles)) openSets.add(set);
  if (!turn || suspend || update.paused) return { result: COMPLETE, openSets, outdatedCount };
  const wait = (why: string) =>
    waitFor("Updating", `${countOf(outdatedCount, "pod needs", "pods need")} a restart: ${why}`);
  const hash = inputHash(blueprint, turn.role);
  const broken = turn.pods.find((pod) => !isReady(pod));
  const blocker = broken
    ? findRepairBlocker(observation, { ...turn, hash, broken })
    : findInstability(observation, turn.role);
  if (blocker) return { result: retry("Updating", wait(blocker).message), openSets, outdatedCount };
  // Restart draining nodes last. They may be removed before their turn, which saves a restart.
  const isStaying = ({ metadata }: Pod) => memberNamed(observation, metadata.name ?? "")?.state !== "draining";
  const pod = broken ?? turn.pods.findLast(isStaying) ?? turn.pods.at(-1);
  const dying = pod && findDyingVolume(observation, pod);
  if (dying) return { result: wait(dying), openSets, outdatedCount };
  const set = pod && setOfPod(observation, turn.role, pod);
  if (!pod || !set) return { result: COMPLETE, openSets, outdatedCount };
  if (restartBlocker) return { result: restartBlocker, openSets, outdatedCount };
  openSets.add(nameOfSet(set));
  const mayFollow = (other: Pod) =>
    other !== pod && setNameOf(other) === setNameOf(pod) && isStaying(other) && !findDyingVolume(observation, other);
  const candidates = turn.role === "node" ? turn.pods.filter(mayFollow).toReversed() : [];
  const isNew = (other: Pod) => isCurrent(observation, other, { role: turn.role, hash });
  const batch = planBatch(observation, { first: pod, candidates, isNew });
  const step = {
    pod,
    role: turn.role,
    isBroken: broken !== undefined && !isStarting(broken, observation.nowMs),
    hasBudget: podsOf(observation, turn.role).length > 1,
    ...(hashOfTemplate(set) === hash ? { set } : {}),
    ...(batch && { batch }),
  };
  const others = batch ? `, with up to ${Math.min(batch.maxUnavailable - 1, candidates.length)} more` : "";
  const result = wait(`${pod.metadata.name} is next${others}`);
  return { result, openSets, outdatedCount, turn: step, ...(isOpen(set, hash) ? { next: step } : {}) };
}

/**
 * The role's pods that need a restart, for example because their input hash differs or a restart was requested.
 * Sorted by ordinal, then zone.
 */
export function outdatedPods(observation: ClusterObservation, role: Role, hash: string): Pod[] {
  return podsOf(observation, role)
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .filter((pod) => !isCurrent(observation, pod, { role, hash }) || isLeftBehind(observation, role, pod))
    .toSorted((a, b) => ordinalOf(a) - ordinalOf(b) || (setNameOf(a) < setNameOf(b) ? -1 : 1));
}

/**
 * Whether the pod needs no restart: it was built from the current settings (`hash`),
 * and after the last `kubectl rollout restart`.
 */
export function isCurrent(
  observation: ClusterObservation,
  pod: Pod,
  { role, hash }: { readonly role: Role; readonly hash: string },
): boolean {
  return hashOf(pod) === hash && !awaitsRestart(pod, setOfPod(observation, role, pod));
}

function setOfPod(observation: ClusterObservation, role: Role, pod: Pod): StatefulSet | undefined {
  return setsOf(observation, role).find((set) => nameOfSet(set) === setNameOf(pod));
}

function ordinalOf({ metadata }: Pod): number {
  return Number(/\d+$/.exec(metadata.name ?? "")?.[0] ?? 0);
}

function setNameOf({ metadata }: Pod): string {
  return (metadata.name ?? "").replace(/-\d+$/, "");
}

function nameOfSet({ metadata }: StatefulSet): string {
  return metadata.name ?? "";
}

function isOnDelete({ spec }: StatefulSet): boolean {
  return spec?.updateStrategy?.type === "OnDelete";
}

/** Whether the StatefulSet's controller has seen the newest template and will create new pods from it. */
function isOpen(set: StatefulSet, hash: string): boolean {
  const isSeen = set.status?.observedGeneration === set.metadata.generation;
  return isSeen && isOnDelete(set) && hashOfTemplate(set) === hash;
}

function hashOfTemplate({ spec }: StatefulSet): string | undefined {
  return spec?.template.metadata?.annotations?.[INPUT_HASH];
}

function hasGap({ pods }: ClusterObservation, set: StatefulSet): boolean {
  const own = pods.filter((pod) => setNameOf(pod) === nameOfSet(set));
  const there = own.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  return there.length < (set.spec?.replicas ?? 0) || there.length < own.length;
}

function hashOf({ metadata }: Pod): string | undefined {
  return metadata.annotations?.[INPUT_HASH];
}

/** Whether the pod cannot run and its StatefulSet has a newer template, which may fix it. */
function isLeftBehind(observation: ClusterObservation, role: Role, pod: Pod): boolean {
  if (isReady(pod) || diagnosePod(pod) === undefined) return false;
  const status = setOfPod(observation, role, pod)?.status;
  const revision = createdRevisionOf(pod);
  return status?.updateRevision !== undefined && revision !== undefined && revision !== status.updateRevision;
}

/**
 * Returns the names of the StatefulSets that are scaled to zero, and whose current revision is not the desired one yet.
 * If a cluster's version is set as it resumes, their pods would otherwise start with the old version.
 */
function findStaleEmpty(
  observation: ClusterObservation,
  blueprint: ClusterBlueprint,
  roles: readonly Role[],
): string[] {
  const isSettled = ({ metadata, status }: StatefulSet): boolean =>
    status?.observedGeneration === metadata.generation && status?.currentRevision === status?.updateRevision;
  return roles.flatMap((role) =>
    setsOf(observation, role)
      .filter((set) => set.spec?.replicas === 0)
      .filter((set) => !isSettled(set) || hashOfTemplate(set) !== inputHash(blueprint, role))
      .map(nameOfSet),
  );
}

/**
 * Returns the names of the StatefulSets whose pods Kubernetes refuses to create,
 * and that have a newer template which may fix this.
 */
function findRefused(observation: ClusterObservation, blueprint: ClusterBlueprint, roles: readonly Role[]): string[] {
  // `refusals` come from dry runs of the newest template. If that is refused too, the old revision is no worse.
  const isStuckOnOldRevision = (set: StatefulSet): boolean =>
    observation.shortSets?.has(nameOfSet(set)) === true &&
    !observation.refusals?.has(nameOfSet(set)) &&
    set.status?.observedGeneration === set.metadata.generation;
  return roles.flatMap((role) => {
    const hash = inputHash(blueprint, role);
    const isDoubtful = podsOf(observation, role).some(
      (pod) => hashOf(pod) === hash && diagnosePod(pod) && !isReady(pod),
    );
    if (isDoubtful) return [];
    const refused = setsOf(observation, role).filter(isStuckOnOldRevision);
    return refused.filter(({ status }) => status?.currentRevision !== status?.updateRevision).map(nameOfSet);
  });
}

/**
 * Returns the reason why the failing pod `broken` must not be restarted with the new revision now, or undefined.
 *
 * One reason is that an already updated pod is unready, so the new revision may be bad.
 * The rollout then pauses, and pods that are recreated meanwhile keep their revision.
 *
 * There is no pause if that updated pod shows no error, and all pods of the old revision are unready too.
 * The updated pod may then just be waiting for `broken`, as an etcd member waits for its quorum.
 */
function findRepairBlocker(
  observation: ClusterObservation,
  { role, hash, broken }: { readonly role: Role; readonly hash: string; readonly broken: Pod },
): string | undefined {
  const gap = setsOf(observation, role).find((set) => hasGap(observation, set));
  if (gap) return `a pod of ${nameOfSet(gap)} is being re-created`;
  const all = podsOf(observation, role);
  const isNew = (pod: Pod) => isCurrent(observation, pod, { role, hash });
  const isOldGood = all.some((pod) => hashOf(pod) === hashOf(broken) && isNew(pod) === isNew(broken) && isReady(pod));
  const failed = all.find(
    (pod) =>
      isNew(pod) &&
      !isReady(pod) &&
      !isLeftBehind(observation, role, pod) &&
      (isOldGood || diagnosePod(pod) !== undefined),
  );
  return failed && `${failed.metadata.name}, which was updated, is not ready`;
}

/** Whether the pod became unready only recently and shows no error. Such a pod is expected back, so it does not count as broken. */
function isStarting(pod: Pod, nowMs: number): boolean {
  const ready = pod.status?.conditions?.find(({ type }) => type === "Ready");
  const sinceMs = Date.parse(ready?.lastTransitionTime ?? pod.metadata.creationTimestamp ?? "");
  return diagnosePod(pod) === undefined && nowMs - sinceMs < START_MS;
}

/**
 * Returns a warning if the pod's claim is being deleted.
 * The claim survives only as long as the pod, so a restart would lose its data.
 */
function findDyingVolume({ claims }: ClusterObservation, { metadata }: Pod): string | undefined {
  const name = claimNameOf(metadata.name ?? "");
  const isDying = claims.some(
    (claim) => claim.metadata.name === name && claim.metadata.deletionTimestamp !== undefined,
  );
  if (!isDying) return undefined;
  return `the volume ${name} was deleted and will be lost when ${metadata.name} stops: delete that pod when you no longer need its data`;
}

/**
 * Returns the reason why the healthy pods of `role` must not restart now, or undefined.
 * Roles update in the order etcd, managers, nodes. Only the pods of `role` and of earlier roles must be ready.
 * For example, unready nodes do not block the managers' update: they may need it to recover,
 * and can run for a while without managers.
 */
function findInstability(observation: ClusterObservation, role: Role): string | undefined {
  const roles = ROLES.slice(0, ROLES.indexOf(role) + 1);
  const gap = roles.flatMap((each) => setsOf(observation, each)).find((set) => hasGap(observation, set));
  if (gap) return `a pod of ${nameOfSet(gap)} is being re-created`;
  const [unready, ...more] = roles.flatMap((each) => podsOf(observation, each)).filter((pod) => !isReady(pod));
  if (unready)
    return `${unready.metadata.name} is not ready${more.length > 0 && observation.spec.update.maxUnavailable ? `, nor are ${more.length} more` : ""}`;
  return role === "node" ? findWeakSlots(observation) : undefined;
}

function findWeakSlots(observation: ClusterObservation): string | undefined {
  const { manager } = observation;
  if (manager.kind === "Unavailable") return manager.message;
  if (manager.status.nodes.ready < podsOf(observation, "node").length) {
    return "not all nodes have reported to the managers as ready yet";
  }
  const { leaderless, behind } = weakSlots(manager.status.slots);
  if (leaderless > 0) return `${countOf(leaderless, "slot has", "slots have")} no leader`;
  return behind > 0 ? `${countOf(behind, "slot has", "slots have")} a replica that is not in sync` : undefined;
}
