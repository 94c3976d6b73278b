/**
 * Reads `storage.replaceWith`, and decides which claims must be replaced. Pure.
 * A node's claim that is larger than requested is replaced. So a claim that matches gets the `SATISFIES` annotation before it may
 * be expanded automatically. Otherwise the expansion would get it replaced again.
 */

import type { VolumeState } from "../../../api/v1alpha1/cluster/volume-changes.ts";
import { CREATED_FOR, SATISFIES } from "../../../resources/child-names.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import type { Claim, ClusterObservation } from "../../core/cluster-observation.ts";
import { requestedBytes, roleOfClaim, storageOf, storedStateOf, type VolumeRole } from "./volume-roles.ts";

export interface VolumeShape {
  /** Undefined for the default StorageClass. */
  readonly storageClassName?: string | undefined;
  readonly size: string;
}

/** Formats a StorageClass and a size in bytes as an annotation value, such as `fast/10737418240`. `*` means the default class. */
export function keyOfShape({ storageClassName = "*", size }: VolumeShape): string {
  return `${storageClassName}/${toBytes(size)}`;
}

/**
 * Returns the role's `storage.replaceWith`, the user's confirmation that volumes may be replaced.
 * It is valid only if it repeats `storage.storageClassName` and `storage.size`. Otherwise this returns undefined.
 */
export function findRequest(observation: ClusterObservation, role: VolumeRole): VolumeShape | undefined {
  const { replaceWith, ...storage } = storageOf(observation, role);
  if (replaceWith === undefined || keyOfShape(replaceWith) !== keyOfShape(storage)) return undefined;
  // Ignore a request to change from a named StorageClass to the default class.
  // The operator has no permission to read StorageClasses, so it could not tell which claims already have the default class.
  const hadClass = storedStateOf(observation, role)?.storageClassName !== undefined;
  return hadClass && replaceWith.storageClassName === undefined ? undefined : replaceWith;
}

/** Describes how the role's `replaceWith` differs from its `storage`. Returns undefined if it is absent or the same. */
export function describeMismatch(observation: ClusterObservation, role: VolumeRole): string | undefined {
  const { replaceWith, ...storage } = storageOf(observation, role);
  if (replaceWith === undefined || keyOfShape(replaceWith) === keyOfShape(storage)) return undefined;
  const field = replaceWith.storageClassName === storage.storageClassName ? "size" : "storageClassName";
  const show = (shape: VolumeShape) => (shape[field] === undefined ? "unset" : `"${shape[field]}"`);
  return `replaceWith.${field} is ${show(replaceWith)}, but ${field} is ${show(storage)}`;
}

export function hasOtherClass(claim: Pick<Claim, "spec"> | undefined, { storageClassName }: VolumeShape): boolean {
  return storageClassName !== undefined && claim?.spec?.storageClassName !== storageClassName;
}

/**
 * Returns the status fields about the role's past volume replacements, to be carried into the next status.
 * `finishedFor` names the `replaceWith` value that was completed. It is dropped once `replaceWith` is changed or removed.
 */
export function historyOf(
  observation: ClusterObservation,
  role: VolumeRole,
): Pick<VolumeState, "wasReplaced" | "finishedFor"> {
  const stored = storedStateOf(observation, role);
  const request = findRequest(observation, role);
  const key = request && keyOfShape(request);
  return {
    ...(stored?.wasReplaced ? { wasReplaced: true } : {}),
    ...(key !== undefined && key === stored?.finishedFor ? { finishedFor: key } : {}),
  };
}

/**
 * Whether `storage.replaceWith` asks to replace this claim.
 * Always false once that replacement has finished, even if a later scale-out reuses a retained claim of the old class or size.
 */
export function isToBeReplaced(observation: ClusterObservation, claim: Claim): boolean {
  return differsFromRequest(observation, claim) && historyOf(observation, roleOfClaim(claim)).finishedFor === undefined;
}

/**
 * Returns the `peers` whose size a new `claim` should grow to match.
 * If a volume replacement created the claim, the peers from before that replacement are left out, because growing to their size
 * would undo a shrink. This holds even after `replaceWith` was removed.
 */
export function withoutOldPeers(
  observation: ClusterObservation,
  claim: Claim,
  peers: readonly Claim[],
): readonly Claim[] {
  const stored = storedStateOf(observation, "node");
  const createdFor = claim.metadata.annotations?.[CREATED_FOR];
  // The annotation alone does not prove that volumes were replaced: it stays in the claim template even if the user reverts
  // `replaceWith` at once. So also require the status to show a past or running replacement.
  if (createdFor === undefined || !(stored?.wasReplaced || stored?.replacement)) return peers;
  return peers.filter(({ metadata: { annotations } }) =>
    [annotations?.[CREATED_FOR], annotations?.[SATISFIES]].includes(createdFor),
  );
}

/**
 * Whether the claim must be replaced to match `replaceWith`. That is so in two cases:
 * - It has another StorageClass.
 * - It belongs to a node, is larger than requested, and lacks the `SATISFIES` annotation for this request.
 *
 * A claim that is merely too small is expanded instead.
 */
function differsFromRequest(observation: ClusterObservation, claim: Claim): boolean {
  const role = roleOfClaim(claim);
  const request = findRequest(observation, role);
  if (request === undefined) return false;
  if (hasOtherClass(claim, request)) return true;
  const isMarked = claim.metadata.annotations?.[SATISFIES] === keyOfShape(request);
  return role === "node" && !isMarked && requestedBytes(claim) > toBytes(request.size);
}

/**
 * Returns the value to patch into the claim's `pika.io/satisfies` annotation, which marks a claim that matches `replaceWith`.
 * Returns null to remove the annotation, and undefined if it needs no change.
 */
export function findDueMark(observation: ClusterObservation, claim: Claim): string | null | undefined {
  if (roleOfClaim(claim) !== "node") return undefined;
  const mark = claim.metadata.annotations?.[SATISFIES];
  if (storageOf(observation, "node").replaceWith === undefined) return mark === undefined ? undefined : null;
  const request = findRequest(observation, "node");
  if (request === undefined || differsFromRequest(observation, claim)) return undefined;
  return mark === keyOfShape(request) ? undefined : keyOfShape(request);
}
