/**
 * Collects the `Survey`: the state of the nodes' or etcd's volumes, from which a volume replacement is planned.
 * Also defines the `Decision` that each planning function returns. Pure.
 */

import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import type { ReplacementRecord } from "../../../api/v1alpha1/cluster/volume-changes.ts";
import { etcdReplicas } from "../../../resources/addresses.ts";
import { CREATED_FOR, nameOf } from "../../../resources/child-names.ts";
import type { Claim, ClusterObservation, Pod, StatefulSet } from "../../core/cluster-observation.ts";
import { BLOCKED_RETRY_MS, type Blocker, retry } from "../../core/task.ts";
import { type Diagnosis, diagnosePods } from "../../pods/core/diagnose-pods.ts";
import { claimNameOf, memberNamed, podNameOf } from "../../pods/core/node-places.ts";
import { isReady } from "../../pods/core/node-sets.ts";
import { currentSpread, type NodeStep } from "../../pods/core/plan-spread.ts";
import { isUnschedulable } from "../../volumes/core/lost-volumes.ts";
import { findRequest, isToBeReplaced, keyOfShape, type VolumeShape } from "../../volumes/core/replacement-request.ts";
import {
  isClaimGone,
  mayHoldData,
  storageOf,
  storedStateOf,
  type VolumeRole,
} from "../../volumes/core/volume-roles.ts";

/** A node or an etcd member, identified by its pod's name in the StatefulSet. `pod`, `claim` and `node` may each be missing. */
export interface Member {
  /** The name of the pod. */
  readonly name: string;
  readonly zone: string;
  readonly pod: Pod | undefined;
  readonly claim: Claim | undefined;
  /** The managers' record of the pod's Pika node. Undefined for an etcd member, and for a node that has not registered. */
  readonly node: NodeReply | undefined;
}

export interface Survey {
  readonly observation: ClusterObservation;
  readonly role: VolumeRole;
  /** Whether the spec has a valid `storage.replaceWith` for this role. */
  readonly isRequested: boolean;
  /**
   * The StorageClass and size that apply without `replaceWith`, and to which the user can revert the spec.
   * They are the old values until a member runs on a volume of the new class and size.
   */
  readonly accepted: VolumeShape;
  /** The StorageClass and size for new claims. They come from `replaceWith` if it is set, and otherwise from `accepted`. */
  readonly target: VolumeShape;
  /** The progress of this role's volume replacement, as stored in `status.volumes`. Undefined if none is in progress. */
  readonly record: ReplacementRecord | undefined;
  /** The cluster's nodes or its etcd members, depending on `role`. The temporary spare node is not included. */
  readonly members: readonly Member[];
  /** The members whose claims must be replaced to satisfy `storage.replaceWith`. */
  readonly outdated: readonly Member[];
  /** The member whose volume is being replaced now, from `record.current`. `isDeleted`: its old claim is terminating or gone. */
  readonly current: (Member & { readonly isDeleted: boolean }) | undefined;
}

export type ReplacementAction =
  | { readonly kind: "orphanSet"; readonly set: StatefulSet }
  | { readonly kind: "stepNode"; readonly step: NodeStep }
  | { readonly kind: "deleteClaim"; readonly role: VolumeRole; readonly member: Member; readonly claim: Claim }
  | { readonly kind: "deleteUnusedClaim"; readonly role: VolumeRole; readonly member: Member; readonly claim: Claim }
  | { readonly kind: "evictPod"; readonly role: VolumeRole; readonly member: Member; readonly pod: Pod }
  | { readonly kind: "deleteSpareClaim"; readonly member: Member; readonly claim: Claim };

/**
 * The next step of a volume replacement: either an update of the replacement's `record` in the status, or an `action`.
 * It is never both, so the record on which an action depends is always stored before the action runs.
 */
export type Decision = { readonly result: Blocker } & (
  | { readonly record?: Pick<ReplacementRecord, "spare" | "current" | "provenFor">; readonly action?: undefined }
  | { readonly record?: undefined; readonly action: ReplacementAction }
);

export function working(message: string): { readonly result: Blocker } {
  return { result: retry("ReplacingVolumes", message) };
}

export function blocked(message: string): Decision {
  return { result: retry("VolumesNotReplaced", message, BLOCKED_RETRY_MS) };
}

export function surveyVolumes(observation: ClusterObservation, role: VolumeRole): Survey {
  const [storage, stored] = [storageOf(observation, role), storedStateOf(observation, role)];
  const record = stored?.replacement;
  const request = findRequest(observation, role);
  const members = listMembers(observation, role).filter(({ name }) => name !== record?.spare);
  const named = members.find(({ name }) => name === record?.current?.pod);
  const isDeleted = isClaimGone(named?.claim) || named?.claim?.metadata.uid !== record?.current?.claimUID;
  const current = named && { ...named, isDeleted };
  // The new volume of the current member counts only once that member is up, because its pod may be unable to use it.
  const settled = members.filter((member) => member !== named || !isDeleted || isUp(member, role));
  const hasNewVolume = settled.some(({ claim }) => claim && mayHoldData(claim) && isCreatedFor(claim, storage));
  const { storageClassName, size = storage.size } = hasNewVolume ? storage : (stored ?? storage);
  const accepted = { storageClassName, size };
  return {
    observation,
    role,
    isRequested: request !== undefined,
    accepted,
    target: request ?? accepted,
    record,
    members,
    outdated: members.filter(({ claim }) => claim && isToBeReplaced(observation, claim)),
    current,
  };
}

function listMembers(observation: ClusterObservation, role: VolumeRole): Member[] {
  if (role === "etcd") {
    const set = nameOf(observation.live.metadata.name ?? "", "etcd");
    return Array.from({ length: etcdReplicas(observation) }, (_, index) =>
      memberOf(observation, `${set}-${index}`, ""),
    );
  }
  return [...currentSpread(observation)]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([zone, length]) =>
      Array.from({ length }, (_, ordinal) => memberOf(observation, podNameOf(observation, { zone, ordinal }), zone)),
    );
}

export function memberOf(observation: ClusterObservation, name: string, zone: string): Member {
  const claimName = claimNameOf(name);
  const pod = observation.pods.find(({ metadata }) => metadata.name === name);
  const claim = observation.claims.find(({ metadata }) => metadata.name === claimName);
  return { name, zone, pod, claim, node: memberNamed(observation, name) };
}

export function isCreatedFor({ metadata }: Claim, shape: VolumeShape): boolean {
  return metadata.annotations?.[CREATED_FOR] === keyOfShape(shape);
}

/**
 * Whether the member whose volume is being replaced has a new claim that it has never used, because its pod cannot be scheduled.
 * The status names a member until it is up on its new volume.
 */
export function isStranded(current: Survey["current"]): boolean {
  return current?.isDeleted === true && current.pod !== undefined && isUnschedulable(current.pod);
}

export function isUp({ pod, node }: Member, role: VolumeRole): boolean {
  return pod !== undefined && isReady(pod) && (role === "etcd" || (node?.isAlive === true && node.isReady));
}

/** Whether the node has no replica and can get none. Only such a node may lose its volume. */
export function isDrained(node: NodeReply | undefined): boolean {
  return node?.state === "draining" && node.replicas === 0 && !node.isSettling;
}

/** Returns the reason why this member is not up, or undefined if it is starting normally. Other pods are ignored. */
export function diagnoseMember(
  observation: ClusterObservation,
  role: VolumeRole,
  { name, pod }: Member,
): Diagnosis | undefined {
  if (pod) return diagnosePods({ ...observation, pods: [pod], sets: [] }, role);
  const set = name.slice(0, name.lastIndexOf("-"));
  if (observation.refusals?.has(set)) return diagnosePods({ ...observation, pods: [] }, role);
  // `diagnosePods` would assume a refusal, because the cluster has been unready since the replacement began.
  const message = `its pod does not exist yet. If that lasts, kubectl describe statefulset ${set} says why`;
  return { reason: "ReplacingVolumes", message };
}
