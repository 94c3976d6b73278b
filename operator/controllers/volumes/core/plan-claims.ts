/**
 * What of the volumes' claims has to change: they grow with the spec, belong to the PikaCluster where its deletion shall
 * take them along, and are deleted with a node that went where the spec says so.
 * Invariants: a claim is deleted only where it was marked with a node's id before that node's StatefulSet got smaller,
 * the manager has that id as retired and no member of that name, and neither the pod nor a place for it is there; a mark
 * that was not made while `onScaleIn: Delete` stood is never made up for later. Pure.
 */

import { DEFAULT_ETCD_SIZE } from "../../../api/v1alpha1/pika-cluster.ts";
import { CLUSTER_ID, COMPONENT_LABEL, nodeSetName, RETIRING_NODE } from "../../../resources/child-names.ts";
import type { NodeSpread } from "../../../resources/node-spread.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import type { Claim, ClusterObservation, LiveCluster } from "../../core/cluster-observation.ts";
import { COMPLETE, type TaskResult, waitFor } from "../../core/task.ts";
import { claimNameOf, liveMembers, memberNamed, placeOf } from "../../pods/core/node-places.ts";
import { setsOf } from "../../pods/core/node-sets.ts";
import type { SpreadPlan } from "../../pods/core/plan-spread.ts";

/** A merge patch of one claim. */
export interface ClaimChange {
  readonly claim: Claim;
  readonly body: { readonly metadata?: object; readonly spec?: object };
}

export function planClaims(
  observation: ClusterObservation,
  clusterId: string,
  plan: Pick<SpreadPlan, "spread" | "leaving">,
): ClaimChange[] {
  const isOwned = observation.spec.deletionPolicy === "Delete";
  return ownClaims(observation, clusterId).flatMap((claim) => {
    const metadata = { ...ownershipOf(observation.live, claim, isOwned), ...markOf(observation, claim, plan) };
    const spec = hasNode(observation, claim, plan.spread) ? growthOf(observation, claim) : undefined;
    const hasMetadata = Object.keys(metadata).length > 0;
    // One by one: a class whose volumes do not grow refuses the second alone.
    return [...(hasMetadata ? [{ claim, body: { metadata } }] : []), ...(spec ? [{ claim, body: { spec } }] : [])];
  });
}

/**
 * Volumes that the PikaCluster does not take along any more when it is deleted. Whoever says so may delete it next, and it
 * destroys nothing: so the spec is taken as it was written, whatever else in it cannot be done.
 */
export function planRelease(live: LiveCluster, claims: readonly Claim[]): ClaimChange[] {
  const { deletionPolicy } = (live.spec ?? {}) as { readonly deletionPolicy?: unknown };
  if (deletionPolicy === "Delete") return [];
  return claims.flatMap((claim) => {
    const metadata = ownershipOf(live, claim, false);
    return metadata ? [{ claim, body: { metadata } }] : [];
  });
}

/** A volume that goes with its node is marked with the node's id; where it does not any more, the mark goes. */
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

/** Volumes of nodes that are out for ever. */
export function planClaimRemovals(observation: ClusterObservation, clusterId: string): Claim[] {
  const { spec, manager, pods } = observation;
  if (spec.nodes.storage.onScaleIn !== "Delete" || spec.suspend) return [];
  if (manager.kind === "Away" || manager.cluster.clusterId !== clusterId) return [];
  return ownClaims(observation, clusterId).filter(({ metadata }) => {
    const pod = podOf(metadata.name);
    const id = metadata.annotations?.[RETIRING_NODE];
    if (id === undefined || pods.some((candidate) => candidate.metadata.name === pod)) return false;
    const isRetired = manager.nodes.some((node) => node.id === id && node.name === pod && node.state === "retired");
    return isRetired && memberNamed(observation, pod) === undefined && !hasPlace(observation, pod);
  });
}

/** Whether a StatefulSet has a pod of that name, or may have; where it is not there, nobody knows. */
function hasPlace(observation: ClusterObservation, pod: string): boolean {
  const place = placeOf(observation, pod);
  const setName = place && nodeSetName(observation.live.metadata.name ?? "", place.zone);
  const set = setsOf(observation, "node").find(({ metadata }) => metadata.name === setName);
  if (!place || !set) return true;
  const isBehind = set.status?.observedGeneration !== set.metadata.generation;
  const replicas = Math.max(set.spec?.replicas ?? 0, liveMembers(observation).get(place.zone) ?? 0);
  return isBehind || place.ordinal < replicas;
}

/**
 * Whether there is, or will be, a node for a volume; true for those of etcd. What a node left behind does not grow: no pod
 * mounts it, and its file system would stay as it is for ever. It grows when a node comes back to it.
 */
function hasNode(observation: ClusterObservation, { metadata }: Claim, spread: NodeSpread): boolean {
  const place = placeOf(observation, podOf(metadata.name));
  return place === undefined || place.ordinal < (spread.get(place.zone) ?? 0);
}

/** Whether every volume that is in use has the size that the spec says. */
export function judgeClaims(observation: ClusterObservation, clusterId: string, spread: NodeSpread): TaskResult {
  const small = ownClaims(observation, clusterId).find(
    (claim) => isSmall(observation, claim) && hasNode(observation, claim, spread),
  );
  if (!small) return COMPLETE;
  const message = `the volume ${small.metadata.name} is ${capacityOf(small)}, ${wantedSize(observation, small)} is wanted`;
  return waitFor("ResizingVolumes", message);
}

/** Whether a volume of etcd is smaller than the spec says: it grows later, or not at all, as its StorageClass lets it. */
export function hasSmallEtcdVolume(observation: ClusterObservation, clusterId: string): boolean {
  return ownClaims(observation, clusterId).some(
    (claim) => claim.metadata.labels?.[COMPONENT_LABEL] === "etcd" && isSmall(observation, claim),
  );
}

function isSmall(observation: ClusterObservation, claim: Claim): boolean {
  const capacity = capacityOf(claim);
  return capacity !== "" && toBytes(capacity) < toBytes(wantedSize(observation, claim));
}

/** Empty until there is a volume. */
function capacityOf({ status }: Claim): string {
  return status?.capacity?.storage ?? "";
}

function ownClaims({ claims }: ClusterObservation, clusterId: string): Claim[] {
  return claims.filter(
    ({ metadata }) => metadata.annotations?.[CLUSTER_ID] === clusterId && metadata.deletionTimestamp === undefined,
  );
}

function wantedSize({ spec }: ClusterObservation, { metadata }: Claim): string {
  const isNode = metadata.labels?.[COMPONENT_LABEL] === "node";
  return isNode ? spec.nodes.storage.size : (spec.etcd?.managed?.storage.size ?? DEFAULT_ETCD_SIZE);
}

function growthOf(observation: ClusterObservation, claim: Claim): object | undefined {
  const storage = wantedSize(observation, claim);
  const asked = claim.spec?.resources?.requests?.storage ?? storage;
  // A claim that is not bound cannot be changed.
  if (claim.status?.phase !== "Bound" || toBytes(asked) >= toBytes(storage)) return undefined;
  return { resources: { requests: { storage } } };
}

/** With `Delete` the garbage collector takes volumes along: no finalizer, no running operator is needed. */
export function ownershipOf(live: LiveCluster, { metadata }: Claim, isWanted: boolean): object | undefined {
  const uid = live.metadata.uid ?? "";
  const present = metadata.ownerReferences ?? [];
  const isOwned = present.some((reference) => reference.uid === uid);
  if (isOwned === isWanted) return undefined;
  const others = present.filter((reference) => reference.uid !== uid);
  const own = { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", name: live.metadata.name, uid };
  return { ownerReferences: isOwned ? others : [...others, own] };
}
