/**
 * Applies a new StorageClass or a larger size to claims that were never bound, and so hold no data. Pure.
 * Kubernetes allows neither edit in an unbound claim or in a claim template.
 * So the plan deletes the claims and their StatefulSets, which are then recreated.
 * Invariant: this plan deletes nothing of a role (nodes or etcd) once one of its claims was bound, or one of its pods has run.
 */

import type { VolumeState, VolumesStatus } from "../../../api/v1alpha1/cluster/volume-changes.ts";
import { etcdReplicas } from "../../../resources/addresses.ts";
import { CLUSTER_ID, COMPONENT_LABEL, MEMBERS, ZONE_LABEL } from "../../../resources/child-names.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import type { Claim, ClusterObservation, StatefulSet } from "../../core/cluster-observation.ts";
import { COMPLETE, fail, retry, type TaskResult } from "../../core/task.ts";
import { podsOf, setsOf } from "../../pods/core/node-sets.ts";
import { describeMismatch, findRequest, historyOf } from "./replacement-request.ts";
import {
  claimsOf,
  mayHoldData,
  requestedBytes,
  rolesOf,
  STORAGE_FIELDS,
  storageOf,
  storedStateOf,
  type VolumeRole,
} from "./volume-roles.ts";

/** How long after its deletion a StatefulSet may still create a claim. */
const LATE_CLAIM_MS = 10_000;

export interface UnboundPlan {
  readonly result: TaskResult;
  /** Roles whose StatefulSets must not be applied now. */
  readonly heldRoles: readonly VolumeRole[];
  /** The StatefulSets and claims to delete. */
  readonly sets: readonly StatefulSet[];
  readonly claims: readonly Claim[];
}

/**
 * Whether a volume of the role holds data, or ever did. The evidence comes from the claims, the status and the pods.
 * For a new cluster without an id, only the claims are checked.
 */
export function wasBound(observation: ClusterObservation, role: VolumeRole): boolean {
  if (claimsOf(observation, role).some(mayHoldData)) return true;
  if (observation.live.status?.clusterID === undefined) return false;
  if (storedStateOf(observation, role)?.wasBound) return true;
  return podsOf(observation, role).some((pod) => !pod.metadata.deletionTimestamp && pod.status?.phase !== "Pending");
}

function isTooSmall(
  observation: ClusterObservation,
  claim: Pick<Claim, "spec"> | undefined,
  role: VolumeRole,
): boolean {
  return requestedBytes(claim) < toBytes(storageOf(observation, role).size);
}

/**
 * Returns the StatefulSets whose claim template has another StorageClass than the spec, if the user has edited that class.
 * An edit shows as a difference between the spec and the status. Without an edit, a differing template is accepted, because an
 * admission webhook may have changed it.
 */
function outdatedSets(observation: ClusterObservation, role: VolumeRole): StatefulSet[] {
  const wanted = storageOf(observation, role).storageClassName;
  const recorded = storedStateOf(observation, role);
  if (recorded === undefined || recorded.storageClassName === wanted) return [];
  return setsOf(observation, role).filter(
    ({ spec }) => spec?.volumeClaimTemplates?.[0]?.spec?.storageClassName !== wanted,
  );
}

export function planUnbound(observation: ClusterObservation): UnboundPlan {
  const plans = rolesOf(observation).flatMap((role) => planRole(observation, role) ?? []);
  return {
    result: plans[0]?.result ?? COMPLETE,
    heldRoles: plans.flatMap(({ heldRoles }) => heldRoles),
    sets: plans.flatMap(({ sets }) => sets),
    claims: plans.flatMap(({ claims }) => claims),
  };
}

export function isHeld({ heldRoles }: UnboundPlan, { metadata }: Pick<StatefulSet, "metadata">): boolean {
  return heldRoles.some((role) => metadata.labels?.[COMPONENT_LABEL] === role);
}

function planRole(observation: ClusterObservation, role: VolumeRole): UnboundPlan | undefined {
  const otherClass = outdatedSets(observation, role);
  const heldRoles = [role];
  if (wasBound(observation, role)) {
    if (isReplacing(observation, role)) return undefined;
    if (otherClass.length === 0) return refuseShrink(observation, role);
    // The spec has a new StorageClass without `replaceWith`, but a volume is already bound.
    // Ask the user to revert the edit, which the CRD's validation rules allow. This state can arise in two ways:
    // - The class was edited just after a claim was bound, before the status showed the binding.
    // - `replaceWith` was removed before any volume was replaced.
    const before = storedStateOf(observation, role)?.storageClassName;
    const remedy = before === undefined ? "remove the field again" : `set it back to "${before}"`;
    const message = `${STORAGE_FIELDS[role]}.storageClassName was changed, but a volume is already bound: ${remedy}, or repeat the class and size in replaceWith`;
    return { result: refuse(observation, role, message), heldRoles, sets: [], claims: [] };
  }
  const sets = setsOf(observation, role).filter(
    (set) => otherClass.includes(set) || isTooSmall(observation, set.spec?.volumeClaimTemplates?.[0], role),
  );
  const claims = claimsOf(observation, role).filter((claim) => isOutdated(observation, claim, role));
  if (sets.length + claims.length === 0) return undefined;
  const result = retry(
    "WaitingForVolumes",
    `${role} claims that were never bound are being replaced to match the spec`,
  );
  const isThere = ({ metadata }: Claim | StatefulSet): boolean => metadata.deletionTimestamp === undefined;
  // Delete the old StatefulSets before their claims. Otherwise the StatefulSets would recreate the claims.
  return { result, heldRoles, sets: sets.filter(isThere), claims: sets.length > 0 ? [] : claims.filter(isThere) };
}

/**
 * Detects a spec that asks for smaller volumes without `replaceWith`, and returns the larger size that stays in effect.
 * This happens if the user requests a shrink, and then removes only `replaceWith` before any volume was replaced.
 */
function findKeptSize(observation: ClusterObservation, role: VolumeRole): string | undefined {
  const size = storedStateOf(observation, role)?.size;
  const wantedBytes = toBytes(storageOf(observation, role).size);
  if (size === undefined || toBytes(size) <= wantedBytes || findRequest(observation, role)) return undefined;
  return claimsOf(observation, role).some((claim) => mayHoldData(claim) && requestedBytes(claim) > wantedBytes)
    ? size
    : undefined;
}

function refuseShrink(observation: ClusterObservation, role: VolumeRole): UnboundPlan | undefined {
  const size = findKeptSize(observation, role);
  if (size === undefined) return undefined;
  const alternative = role === "node" ? ", or repeat the class and size in replaceWith" : "";
  const message = `${STORAGE_FIELDS[role]}.size was lowered, but volumes cannot shrink: set it back to ${size}${alternative}`;
  return { result: refuse(observation, role, message), heldRoles: [], sets: [], claims: [] };
}

function refuse(observation: ClusterObservation, role: VolumeRole, message: string): TaskResult {
  const mismatch = describeMismatch(observation, role);
  return fail("Immutable", mismatch === undefined ? message : `${message}. ${STORAGE_FIELDS[role]}.${mismatch}`);
}

function isReplacing(observation: ClusterObservation, role: VolumeRole): boolean {
  return (findRequest(observation, role) ?? storedStateOf(observation, role)?.replacement) !== undefined;
}

/** Whether the claim was created from an earlier spec: its size, StorageClass, use of zones or etcd member count no longer fits. */
function isOutdated(observation: ClusterObservation, { metadata, spec }: Claim, role: VolumeRole): boolean {
  if (metadata.annotations?.[CLUSTER_ID] === undefined) return false;
  if (spec && isTooSmall(observation, { spec }, role)) return true;
  const members = String(etcdReplicas(observation));
  if (role === "etcd" && (metadata.annotations[MEMBERS] ?? members) !== members) return true;
  const hasZone = (metadata.labels?.[ZONE_LABEL] ?? "") !== "";
  if (role === "node" && hasZone !== observation.spec.nodes.zones.length > 0) return true;
  const wanted = storageOf(observation, role).storageClassName;
  if (spec?.storageClassName === wanted) return false;
  // A claim's StorageClass can differ from the spec's just because Kubernetes has filled in the default class.
  // So count the claim as outdated only if it is older than all of the role's StatefulSets, and thus comes from an earlier spec.
  const createdMs = Date.parse(metadata.creationTimestamp ?? "") - (wanted === undefined ? 0 : LATE_CLAIM_MS);
  return setsOf(observation, role).every((set) => Date.parse(set.metadata.creationTimestamp ?? "") > createdMs);
}

/**
 * Computes `status.volumes`. The CRD's validation rules read it to decide whether the StorageClass or size may be edited.
 * @param isPlanned false if this reconcile could not apply the spec. The stored status of a volume replacement is then kept.
 */
export function volumesStatusOf(observation: ClusterObservation, isPlanned = true): VolumesStatus {
  const describe = (role: VolumeRole): VolumeState => {
    const stored = storedStateOf(observation, role);
    if (!isPlanned && stored?.wasBound && isReplacing(observation, role)) return stored;
    const storageClassName = classInUse(observation, role);
    const size = findKeptSize(observation, role) ?? storageOf(observation, role).size;
    return {
      wasBound: wasBound(observation, role),
      ...(storageClassName === undefined ? {} : { storageClassName }),
      size,
      ...historyOf(observation, role),
    };
  };
  return { nodes: describe("node"), ...(rolesOf(observation).includes("etcd") && { etcd: describe("etcd") }) };
}

function classInUse(observation: ClusterObservation, role: VolumeRole): string | undefined {
  if (outdatedSets(observation, role).length > 0) return storedStateOf(observation, role)?.storageClassName;
  // If a new PikaCluster adopts existing volumes, put their StorageClass in the status, even if the spec names another.
  // That lets the user correct the spec, because the CRD always allows an edit to the class that the status shows.
  const isNew = observation.live.status?.clusterID === undefined;
  const adopted = isNew ? claimsOf(observation, role).find(mayHoldData) : undefined;
  const wanted = storageOf(observation, role).storageClassName;
  return wanted === undefined ? undefined : (adopted?.spec?.storageClassName ?? wanted);
}
