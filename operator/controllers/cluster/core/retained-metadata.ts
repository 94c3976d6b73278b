/**
 * Plans the metadata of the Secrets that can outlive a cluster: the tables' generated passwords, and the clients' CA. Pure.
 * Such a Secret lives as long as the cluster's claims, so it has an owner only under `deletionPolicy: Delete`.
 */

import { inheritedMetadata } from "../../../api/v1alpha1/cluster/inherited-metadata.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import { type Metadata, type MetadataPatch, planInheritedPatch } from "../../../kube/core/inherited-keys.ts";
import { GENERATED_FOR, INSTANCE_LABEL, secretNames } from "../../../resources/child-names.ts";
import { inheritedOf } from "../../../resources/inherited-metadata.ts";
import type { LiveCluster } from "../../core/cluster-observation.ts";
import { ownershipOf } from "../../volumes/core/plan-claims.ts";

type RawSpec = { readonly deletionPolicy?: unknown; readonly inheritedMetadata?: unknown } | undefined;

/** Parses only `spec.inheritedMetadata`, so that an error elsewhere in the spec does not remove the inherited labels. */
export function inheritedByCluster(cluster: LiveCluster | undefined): Metadata {
  const given = (cluster?.spec as RawSpec)?.inheritedMetadata;
  return inheritedOf({ inheritedMetadata: inheritedMetadata.safeParse(given).data });
}

/**
 * Plans the owner and the inherited metadata of a generated password. The spec may be invalid.
 * Returns the `metadata` of a merge patch, or undefined if nothing has to change.
 */
export function planPasswordMetadata(cluster: LiveCluster, { metadata }: KubeObject): MetadataPatch | undefined {
  const ownership = ownershipOf(cluster, { metadata }, (cluster.spec as RawSpec)?.deletionPolicy === "Delete");
  const inherited = planInheritedPatch(metadata, {}, inheritedByCluster(cluster));
  return ownership || inherited ? { ...inherited, ...ownership } : undefined;
}

/**
 * Returns the patch that removes the instance label from a retained Secret of `cluster`, or undefined if it has none.
 * Operators up to 0.8.0 set that label, and a user's copy of such a Secret brings it back. Another value is not the operator's.
 */
export function planInstanceRemoval(cluster: string, { metadata }: KubeObject): MetadataPatch | undefined {
  const { name, labels = {}, annotations = {} } = metadata;
  const isRetained = name === secretNames.clientsCa(cluster) || annotations[GENERATED_FOR] !== undefined;
  return isRetained && labels[INSTANCE_LABEL] === cluster ? { labels: { [INSTANCE_LABEL]: null } } : undefined;
}
