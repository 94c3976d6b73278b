/**
 * Determines the cluster id. It comes from the status, or else from existing volumes, or else is newly generated.
 * The id is written to the status before anything is created. Pure.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import { etcdReplicas } from "../../../resources/addresses.ts";
import { CLUSTER_ID, COMPONENT_LABEL, CREATED_FOR, MEMBERS, ZONE_LABEL } from "../../../resources/child-names.ts";
import type { Claim, ClusterObservation } from "../../core/cluster-observation.ts";
import { COMPLETE, type TaskResult, waitFor } from "../../core/task.ts";
import { findRequest } from "../../volumes/core/replacement-request.ts";
import { wasBound } from "../../volumes/core/unbound-claims.ts";
import { STORAGE_FIELDS, storageOf, type VolumeRole } from "../../volumes/core/volume-roles.ts";
import { ADOPTION_GUIDE } from "./adoption.ts";

export interface Identity {
  /** Undefined if the id cannot be determined yet. */
  readonly clusterId: string | undefined;
  readonly result: TaskResult;
}

/**
 * Determines the cluster id. It comes from the status, or else from existing volumes.
 * @param newId the id for a new cluster: 32 random hex digits.
 */
export function identify(observation: ClusterObservation, newId: string): Identity {
  const { live, claims } = observation;
  const known = live.status?.clusterID;
  if (known !== undefined) return checkVolumes(observation, known);
  const ids = new Set(claims.map(idOf).filter((id) => id !== ""));
  const going = claims.find((claim) => isGoing(observation, claim));
  if (going) {
    const message = `the volume ${going.metadata.name} of an earlier cluster of this name is being deleted`;
    return { clusterId: undefined, result: waitFor("WaitingForVolumes", message) };
  }
  if (ids.size > 1) return { clusterId: undefined, result: waitFor("AdoptionMismatch", severalClusters(ids)) };
  const misfit = findMisfit(observation);
  if (misfit) return { clusterId: undefined, result: waitFor("AdoptionMismatch", misfit) };
  const [adopted] = ids;
  return { clusterId: adopted ?? newId, result: COMPLETE };
}

function checkVolumes({ claims }: ClusterObservation, clusterId: string): Identity {
  const other = claims.find((claim) => idOf(claim) !== "" && idOf(claim) !== clusterId);
  if (!other) return { clusterId, result: COMPLETE };
  const message =
    `the volume ${other.metadata.name} belongs to the cluster ${idOf(other)}, but this one is ${clusterId}: ` +
    `to adopt that cluster instead, see ${ADOPTION_GUIDE}. Otherwise remove the claim, after setting its volume's reclaim policy to Retain`;
  return { clusterId, result: waitFor("AdoptionMismatch", message) };
}

function severalClusters(ids: ReadonlySet<string>): string {
  return `the volumes of this name belong to several clusters (${[...ids].join(", ")}): remove the claims of all but one, after setting their volumes' reclaim policy to Retain`;
}

/**
 * Compares the spec with the existing volumes that the cluster would adopt.
 * Returns an error text if an immutable setting differs.
 */
function findMisfit(observation: ClusterObservation): string | undefined {
  const { nodes, etcd } = observation.spec;
  // Ignore claims that were never bound. They hold no data, and unbound-claims.ts replaces them.
  const withData = (role: VolumeRole) => (wasBound(observation, role) ? adoptedClaims(observation, role) : []);
  const members = etcd?.external ? [] : withData("etcd");
  const held = withData("node");
  return (
    findOtherSize(members, String(etcdReplicas(observation))) ??
    findOtherZoning(held, nodes.zones.length > 0) ??
    findOtherClass(observation, "node", held) ??
    findOtherClass(observation, "etcd", members)
  );
}

const MAKE_AGAIN = "delete this PikaCluster (its volumes are kept) and create it again with";

/**
 * Returns an error if the existing etcd volumes were created for another member count than the spec's.
 * etcd stores its member list on those volumes, so it would still wait for a quorum of the original members.
 */
function findOtherSize(members: readonly Claim[], size: string): string | undefined {
  const other = members.find(({ metadata }) => (metadata.annotations?.[MEMBERS] ?? size) !== size);
  const before = other?.metadata.annotations?.[MEMBERS];
  const what = `the volume ${other?.metadata.name} belongs to an etcd of ${countOf(Number(before), "member")}`;
  return other && `${what}, spec.etcd.managed.replicas is ${size}: ${MAKE_AGAIN} ${before}`;
}

/**
 * Returns an error message if the existing claims have zone labels while the spec lists no zones, or the reverse.
 * Single zones can be added and removed, but whether a cluster uses zones at all is fixed at its creation.
 */
function findOtherZoning(claims: readonly Claim[], hasZones: boolean): string | undefined {
  const other = claims.find(({ metadata }) => ((metadata.labels?.[ZONE_LABEL] ?? "") !== "") !== hasZones);
  if (!other) return undefined;
  const [before, now] = hasZones
    ? ["no zone", "not empty"]
    : [`zone "${other.metadata.labels?.[ZONE_LABEL]}"`, "empty"];
  return `the volume ${other.metadata.name} has ${before}, but spec.nodes.zones is ${now}: ${MAKE_AGAIN} ${hasZones ? "none" : "its zones"}`;
}

/**
 * Returns an error message if an existing claim has another StorageClass than the spec. There are two exceptions:
 * - `replaceWith` asks to replace such claims.
 * - An earlier replacement has left a mix of classes, which includes the spec's class.
 */
function findOtherClass(
  observation: ClusterObservation,
  role: VolumeRole,
  claims: readonly Claim[],
): string | undefined {
  const [field, wanted] = [STORAGE_FIELDS[role], storageOf(observation, role).storageClassName];
  const wasReplacing = claims.some(({ metadata }) => metadata.annotations?.[CREATED_FOR] !== undefined);
  const hasWanted = claims.some(({ spec }) => spec?.storageClassName === wanted);
  if ((wasReplacing && hasWanted) || findRequest(observation, role)) return undefined;
  const other = claims.find(({ spec }) => (spec?.storageClassName ?? wanted) !== wanted);
  if (wanted === undefined || !other) return undefined;
  const what = `the volume ${other.metadata.name} has StorageClass "${other.spec?.storageClassName}"`;
  return `${what}, ${field}.storageClassName is "${wanted}": set it to the class of the volumes`;
}

/** Whether the claim is being deleted, or will be garbage-collected because an earlier PikaCluster owns it. */
function isGoing({ live }: ClusterObservation, { metadata }: Claim): boolean {
  const owners = metadata.ownerReferences ?? [];
  const isOthers = owners.some(({ kind, uid }) => kind === "PikaCluster" && uid !== live.metadata.uid);
  return metadata.deletionTimestamp !== undefined || isOthers;
}

function idOf({ metadata }: Claim): string {
  return metadata.annotations?.[CLUSTER_ID] ?? "";
}

/** The role's claims that a recreated PikaCluster adopts: those that are older than the PikaCluster and are not being deleted. */
export function adoptedClaims(observation: ClusterObservation, role: "node" | "etcd"): readonly Claim[] {
  const made = Date.parse(observation.live.metadata.creationTimestamp ?? "");
  return observation.claims.filter((claim) => {
    const { labels, creationTimestamp = "" } = claim.metadata;
    const isOlder = labels?.[COMPONENT_LABEL] === role && Date.parse(creationTimestamp) < made;
    return isOlder && !isGoing(observation, claim);
  });
}

/** Whether the cluster's metadata have ever been written to etcd. If so, the managers must refuse an empty etcd. */
export function isBootstrapped(observation: ClusterObservation, clusterId: string): boolean {
  const { live, managerConfig, manager } = observation;
  if (managerConfig?.PIKA_CLUSTER_ID === clusterId || live.status?.adopted) return true;
  if (manager.kind === "Leads" && manager.cluster.clusterId === clusterId) return true;
  // An epoch in the status proves that a manager has answered before, even if the managers' ConfigMap has since been deleted.
  if (live.status?.epoch !== undefined) return true;
  return adoptedClaims(observation, "node").length > 0;
}
