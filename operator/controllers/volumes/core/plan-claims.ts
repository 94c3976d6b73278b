/**
 * Plans the changes to volume claims: their size, their attributes, their owner, and their deletion after a scale-in. Pure.
 * Invariant: a claim is deleted only if all of these hold:
 * - The claim was annotated with its node's id (`RETIRING_NODE`) before the StatefulSet shrank.
 * - The manager has retired that node, and no other node has taken its name.
 * - The claim's pod does not exist, and the StatefulSet cannot create it.
 *
 * So switching to `onScaleIn: Delete` does not delete the claims of nodes that were removed earlier.
 */

import { CLUSTER_ID, COMPONENT_LABEL, nodeSetName, RETIRING_NODE, SATISFIES } from "../../../resources/child-names.ts";
import type { NodeSpread } from "../../../resources/node-spread.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import type { Claim, ClusterObservation, LiveCluster } from "../../core/cluster-observation.ts";
import { type Blocker, COMPLETE, type TaskResult, waitFor } from "../../core/task.ts";
import { claimNameOf, liveMembers, memberNamed, placeOf } from "../../pods/core/node-places.ts";
import { setsOf } from "../../pods/core/node-sets.ts";
import type { SpreadPlan } from "../../pods/core/plan-spread.ts";
import { findDiskNeed, measureDisk, RELIEF_SHARE } from "./disk-need.ts";
import { GROWTH_REFUSED, refusalOf } from "./growth-marks.ts";
import { findDueMark, isToBeReplaced, withoutOldPeers } from "./replacement-request.ts";
import { findAttributesWait, findDueAttributes } from "./volume-attributes.ts";
import { findGrowthStep, isNodeClaim, nodeOf } from "./volume-growth.ts";
import { requestedBytes, roleOfClaim, storageOf, storedStateOf } from "./volume-roles.ts";

/** Refused expansions are retried round-robin, one claim per interval, so that a large cluster does not flood the API server. */
const RETRY_TURN_MS = 5000;

/** A merge patch of one claim. */
export interface ClaimChange {
  readonly claim: Claim;
  readonly body: { readonly metadata?: object; readonly spec?: object };
  /**
   * The VolumeAttributesClass that the patch sets, if any.
   * The patched claim is checked against it, because the API server may drop the field without an error.
   */
  readonly attributesClass?: string;
  /** Set for an automatic expansion. Such an expansion emits an event, and its refusal does not make the cluster unready. */
  readonly growth?: { readonly cluster: LiveCluster; readonly message: string; readonly nowMs: number };
}

export function planClaims(
  observation: ClusterObservation,
  clusterId: string,
  plan: Pick<SpreadPlan, "spread" | "leaving">,
): ClaimChange[] {
  const isOwned = observation.spec.deletionPolicy === "Delete";
  const claims = ownClaims(observation, clusterId);
  const used = claims.filter((claim) => isNodeClaim(claim) && hasNode(observation, claim, plan.spread));
  const automatic = planGrowth(observation, used);
  const isGrowing = (claim: Claim): boolean =>
    refusalOf(claim) === undefined && automatic.some((change) => change.claim === claim && change.growth);
  const declared = claims.flatMap((claim) => {
    const metadata = { ...ownershipOf(observation.live, claim, isOwned), ...markOf(observation, claim, plan) };
    const spec =
      isLasting(observation, claim, plan.spread) && !isGrowing(claim) ? growthOf(observation, claim) : undefined;
    const hasMetadata = Object.keys(metadata).length > 0;
    // Use separate patches, so that the metadata are updated even if the StorageClass refuses the expansion.
    return [...(hasMetadata ? [{ claim, body: { metadata } }] : []), ...(spec ? [{ claim, body: { spec } }] : [])];
  });
  const marks = claims.flatMap((claim) => {
    const mark = findDueMark(observation, claim);
    return mark === undefined ? [] : { claim, body: { metadata: { annotations: { [SATISFIES]: mark } } } };
  });
  const attributes = claims.flatMap((claim) => {
    const attributesClass = isLasting(observation, claim, plan.spread) && findDueAttributes(observation, claim);
    return attributesClass
      ? { claim, body: { spec: { volumeAttributesClassName: attributesClass } }, attributesClass }
      : [];
  });
  return [...automatic, ...declared, ...marks, ...attributes];
}

/**
 * Whether the claim stays in use: a current or planned pod needs it, and it is not about to be replaced.
 * Only such claims are patched to the spec's size and VolumeAttributesClass.
 */
function isLasting(observation: ClusterObservation, claim: Claim, spread: NodeSpread): boolean {
  return hasNode(observation, claim, spread) && !isToBeReplaced(observation, claim);
}

/**
 * Plans the automatic volume expansions that are due.
 * Also removes the annotation that records a refused expansion from claims that no longer need the space.
 */
function planGrowth(observation: ClusterObservation, claims: readonly Claim[]): ClaimChange[] {
  const changes: ClaimChange[] = [];
  const retries: ClaimChange[] = [];
  // A new claim normally grows to the size of its `peers`. Leave out the claims that are about to be replaced, because matching
  // their old size would undo a requested shrink.
  const peers = claims.filter((claim) => !isToBeReplaced(observation, claim));
  for (const claim of claims) {
    if (findDueMark(observation, claim)) continue;
    const step = findGrowthStep(observation, claim, withoutOldPeers(observation, claim, peers));
    const isRefused = refusalOf(claim) !== undefined;
    if (step) {
      const growth = { cluster: observation.live, message: step.message, nowMs: observation.nowMs };
      (isRefused ? retries : changes).push({ claim, body: step.body, growth });
    } else if (isRefused && isRefusalOver(observation, claim)) {
      changes.push({ claim, body: { metadata: { annotations: { [GROWTH_REFUSED]: null } } } });
    }
  }
  const retry = retries[Math.floor(observation.nowMs / RETRY_TURN_MS) % retries.length];
  return retry ? [...changes, retry] : changes;
}

function isRefusalOver(observation: ClusterObservation, claim: Claim): boolean {
  if (observation.spec.nodes.storage.maxSize === undefined) return true;
  const node = nodeOf(observation, claim);
  return node !== undefined && measureDisk(node) !== undefined && findDiskNeed(node, RELIEF_SHARE) === undefined;
}

/**
 * Plans patches that remove the PikaCluster's owner reference from its claims, so that they survive the cluster's deletion.
 * Plans nothing if `deletionPolicy` is `Delete`.
 * The policy is read from the unvalidated spec, so that an error in another field cannot cost the user the volumes.
 */
export function planRelease(live: LiveCluster, claims: readonly Claim[]): ClaimChange[] {
  const { deletionPolicy } = (live.spec ?? {}) as { readonly deletionPolicy?: unknown };
  if (deletionPolicy === "Delete") return [];
  return claims.flatMap((claim) => {
    const metadata = ownershipOf(live, claim, false);
    return metadata ? [{ claim, body: { metadata } }] : [];
  });
}

/**
 * Plans the annotation that marks a claim for deletion with its node.
 * The annotation is removed if the claim is no longer to be deleted.
 */
function markOf(
  observation: ClusterObservation,
  { metadata }: Claim,
  { spread, leaving }: Pick<SpreadPlan, "spread" | "leaving">,
): object | undefined {
  const mark = metadata.annotations?.[RETIRING_NODE];
  const change = (id: string | null) => ({ annotations: { [RETIRING_NODE]: id } });
  const wanted = leaving.get(metadata.name ?? "");
  if (wanted !== undefined) return mark === wanted ? undefined : change(wanted);
  if (mark === undefined) return undefined;
  const isStaying = hasNode(observation, { metadata }, spread);
  return isStaying || observation.spec.nodes.storage.onScaleIn !== "Delete" ? change(null) : undefined;
}

function podOf(claim = ""): string {
  return claim.replace(claimNameOf(""), "");
}

/** The claims of retired nodes that are due for deletion. */
export function planClaimRemovals(observation: ClusterObservation, clusterId: string): Claim[] {
  const { spec, manager, pods } = observation;
  if (spec.nodes.storage.onScaleIn !== "Delete" || spec.suspend) return [];
  if (manager.kind === "Unavailable" || manager.cluster.clusterId !== clusterId) return [];
  return ownClaims(observation, clusterId).filter(({ metadata }) => {
    const pod = podOf(metadata.name);
    const id = metadata.annotations?.[RETIRING_NODE];
    if (id === undefined || pods.some((candidate) => candidate.metadata.name === pod)) return false;
    const isRetired = manager.nodes.some((node) => node.id === id && node.name === pod && node.state === "retired");
    return isRetired && memberNamed(observation, pod) === undefined && !hasPlace(observation, pod);
  });
}

/** Whether a StatefulSet has or could create a pod of this name. To be safe, this is true if the StatefulSet is missing. */
export function hasPlace(observation: ClusterObservation, pod: string): boolean {
  const place = placeOf(observation, pod);
  const setName = place && nodeSetName(observation.live.metadata.name ?? "", place.zone);
  const set = setsOf(observation, "node").find(({ metadata }) => metadata.name === setName);
  if (!place || !set) return true;
  const isBehind = set.status?.observedGeneration !== set.metadata.generation;
  const replicas = Math.max(set.spec?.replicas ?? 0, liveMembers(observation).get(place.zone) ?? 0);
  return isBehind || place.ordinal < replicas;
}

/**
 * Whether a current or planned node uses the claim. Always true for etcd's claims.
 * Unused claims are not expanded, because a file system is resized only while it is mounted.
 */
function hasNode(observation: ClusterObservation, { metadata }: Claim, spread: NodeSpread): boolean {
  const place = placeOf(observation, podOf(metadata.name));
  return place === undefined || place.ordinal < (spread.get(place.zone) ?? 0);
}

/** Returns `Complete` once every volume in use has the size in the spec. */
export function judgeClaims(observation: ClusterObservation, clusterId: string, spread: NodeSpread): TaskResult {
  const small = ownClaims(observation, clusterId).find(
    (claim) => isSmall(observation, claim) && hasNode(observation, claim, spread),
  );
  if (!small) return COMPLETE;
  const message = `the volume ${small.metadata.name} is ${capacityOf(small)}, ${wantedSize(observation, small)} is wanted`;
  return waitFor("ResizingVolumes", message);
}

/** Returns a blocker if an unbound claim requests less storage than the spec. Kubernetes cannot expand a claim until it is bound. */
export function findSmallUnbound(
  observation: ClusterObservation,
  clusterId: string,
  spread: NodeSpread,
): Blocker | undefined {
  const small = ownClaims(observation, clusterId)
    .filter((claim) => capacityOf(claim) === "" && hasNode(observation, claim, spread))
    .find((claim) => requestedBytes(claim) < toBytes(wantedSize(observation, claim)));
  if (!small) return undefined;
  const sizes = `${small.spec?.resources?.requests?.storage}, ${wantedSize(observation, small)} is wanted`;
  return waitFor("ResizingVolumes", `the claim ${small.metadata.name} is not bound and requests ${sizes}`);
}

/** Returns a blocker until every volume in use has the VolumeAttributesClass that the spec names. */
export function judgeAttributes(observation: ClusterObservation, clusterId: string, spread: NodeSpread): TaskResult {
  const waits = ownClaims(observation, clusterId).flatMap((claim) => {
    const wait = findAttributesWait(observation, claim);
    return wait && isLasting(observation, claim, spread) ? wait : [];
  });
  return waits[0] ?? COMPLETE;
}

/**
 * Whether an etcd volume is smaller than the spec's size, or may be because etcd's volumes are being replaced.
 * Callers must not count on the volume growing, because its StorageClass may not allow that.
 */
export function hasSmallEtcdVolume(observation: ClusterObservation, clusterId: string): boolean {
  if (storedStateOf(observation, "etcd")?.replacement) return true;
  return ownClaims(observation, clusterId).some(
    (claim) => claim.metadata.labels?.[COMPONENT_LABEL] === "etcd" && isSmall(observation, claim),
  );
}

function isSmall(observation: ClusterObservation, claim: Claim): boolean {
  const capacity = capacityOf(claim);
  return capacity !== "" && toBytes(capacity) < toBytes(wantedSize(observation, claim));
}

/** Returns the claim's capacity, or "" until the claim is bound. */
function capacityOf({ status }: Claim): string {
  return status?.capacity?.storage ?? "";
}

function ownClaims({ claims }: ClusterObservation, clusterId: string): Claim[] {
  return claims.filter(
    ({ metadata }) => metadata.annotations?.[CLUSTER_ID] === clusterId && metadata.deletionTimestamp === undefined,
  );
}

function wantedSize(observation: ClusterObservation, claim: Claim): string {
  return storageOf(observation, roleOfClaim(claim)).size;
}

function growthOf(observation: ClusterObservation, claim: Claim): object | undefined {
  const storage = wantedSize(observation, claim);
  const asked = claim.spec?.resources?.requests?.storage ?? storage;
  // A claim that is not bound cannot be changed.
  if (claim.status?.phase !== "Bound" || toBytes(asked) >= toBytes(storage)) return undefined;
  return { resources: { requests: { storage } } };
}

/**
 * Returns the patch that adds or removes the PikaCluster as the claim's owner, or undefined if nothing changes. With
 * `deletionPolicy: Delete`, ownership lets the garbage collector delete the claims without a finalizer or a running operator.
 */
export function ownershipOf(
  live: Pick<LiveCluster, "metadata">,
  { metadata }: Claim,
  isWanted: boolean,
): object | undefined {
  const uid = live.metadata.uid ?? "";
  const present = metadata.ownerReferences ?? [];
  const isOwned = present.some((reference) => reference.uid === uid);
  if (isOwned === isWanted) return undefined;
  const others = present.filter((reference) => reference.uid !== uid);
  const own = { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", name: live.metadata.name, uid };
  return { ownerReferences: isOwned ? others : [...others, own] };
}
