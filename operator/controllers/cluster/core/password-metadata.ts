/**
 * Plans the owner and the inherited metadata of a Secret with a table's generated password. Pure.
 * Such a Secret lives as long as the cluster's claims, so it has an owner only under `deletionPolicy: Delete`.
 */

import { inheritedMetadata } from "../../../api/v1alpha1/cluster/inherited-metadata.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import { type Metadata, type MetadataPatch, planInheritedPatch } from "../../../kube/core/inherited-keys.ts";
import { inheritedOf } from "../../../resources/inherited-metadata.ts";
import type { LiveCluster } from "../../core/cluster-observation.ts";
import { ownershipOf } from "../../volumes/core/plan-claims.ts";

type RawSpec = { readonly deletionPolicy?: unknown; readonly inheritedMetadata?: unknown } | undefined;

/** Parses only `spec.inheritedMetadata`, so that an error elsewhere in the spec does not remove the inherited labels. */
export function inheritedByCluster(cluster: LiveCluster | undefined): Metadata {
  const given = (cluster?.spec as RawSpec)?.inheritedMetadata;
  return inheritedOf({ inheritedMetadata: inheritedMetadata.safeParse(given).data });
}

/** Returns the `metadata` of a merge patch, or undefined if nothing has to change. The spec may be invalid. */
export function planPasswordMetadata(cluster: LiveCluster, { metadata }: KubeObject): MetadataPatch | undefined {
  const ownership = ownershipOf(cluster, { metadata }, (cluster.spec as RawSpec)?.deletionPolicy === "Delete");
  const inherited = planInheritedPatch(metadata, {}, inheritedByCluster(cluster));
  return ownership || inherited ? { ...inherited, ...ownership } : undefined;
}
