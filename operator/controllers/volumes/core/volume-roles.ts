/** Looks up the storage spec, the volume status and the claims of either role that has volumes: nodes or etcd. Pure. */

import type { VolumeState } from "../../../api/v1alpha1/cluster/volume-changes.ts";
import { DEFAULT_ETCD_SIZE } from "../../../api/v1alpha1/pika-cluster.ts";
import { COMPONENT_LABEL } from "../../../resources/child-names.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import type { Claim, ClusterObservation, ClusterSpec } from "../../core/cluster-observation.ts";

export type VolumeRole = "node" | "etcd";

type Storage = Omit<ClusterSpec["nodes"]["storage"], "maxSize" | "engine" | "onScaleIn">;

export const STORAGE_FIELDS: Readonly<Record<VolumeRole, string>> = {
  node: "spec.nodes.storage",
  etcd: "spec.etcd.managed.storage",
};

export function rolesOf({ spec }: ClusterObservation): VolumeRole[] {
  return spec.etcd?.external ? ["node"] : ["etcd", "node"];
}

export function roleOfClaim({ metadata }: Claim): VolumeRole {
  return metadata.labels?.[COMPONENT_LABEL] === "node" ? "node" : "etcd";
}

export function storageOf({ spec }: ClusterObservation, role: VolumeRole): Storage {
  return role === "node" ? spec.nodes.storage : (spec.etcd?.managed?.storage ?? { size: DEFAULT_ETCD_SIZE });
}

export function storedStateOf({ live }: ClusterObservation, role: VolumeRole): VolumeState | undefined {
  return live.status?.volumes?.[role === "node" ? "nodes" : "etcd"];
}

export function claimsOf({ claims }: ClusterObservation, role: VolumeRole): Claim[] {
  return claims.filter(({ metadata }) => metadata.labels?.[COMPONENT_LABEL] === role);
}

/**
 * Returns the bytes that a claim or a claim template requests.
 * Returns NaN if it requests no size, so that it counts as neither too small nor too large.
 */
export function requestedBytes(claim: Pick<Claim, "spec"> | undefined): number {
  const size = claim?.spec?.resources?.requests?.storage;
  return size === undefined ? Number.NaN : toBytes(size);
}

/**
 * Whether the claim may hold data. Only a Pending claim is known to be empty.
 * Even that may hold data if it names a PersistentVolume or a data source, because it is then being restored.
 */
export function mayHoldData({ spec, status }: Claim): boolean {
  const hasSource = Boolean(spec?.volumeName) || spec?.dataSource !== undefined || spec?.dataSourceRef !== undefined;
  return hasSource || status?.phase !== "Pending";
}

export function isClaimGone(claim: Claim | undefined): boolean {
  return claim === undefined || claim.metadata.deletionTimestamp !== undefined;
}
