/** Computes the labels and annotations that a cluster's objects inherit: `spec.inheritedMetadata`, minus reserved keys. Pure. */

import type { Metadata } from "../kube/core/inherited-keys.ts";
import { labelsOf, RESTARTED_AT, REVISION_LABEL } from "./child-names.ts";
import type { ClusterBlueprint } from "./cluster-blueprint.ts";

const RESERVED_PREFIX = "pika.io/";

/** The operator's own labels, and those that the StatefulSet controller puts on pods. */
const RESERVED_LABELS: readonly string[] = [
  ...Object.keys(labelsOf("", "node")),
  REVISION_LABEL,
  "statefulset.kubernetes.io/pod-name",
  "apps.kubernetes.io/pod-index",
];

/**
 * The annotations that are never inherited. `restartedAt` would restart pods.
 * `last-applied-configuration` is stripped by the caches, so it would look missing and be written at every reconcile.
 */
const RESERVED_ANNOTATIONS: readonly string[] = [RESTARTED_AT, "kubectl.kubernetes.io/last-applied-configuration"];

export function inheritedOf({ inheritedMetadata }: Pick<ClusterBlueprint["spec"], "inheritedMetadata">): Metadata {
  return {
    labels: without(inheritedMetadata?.labels, RESERVED_LABELS),
    annotations: without(inheritedMetadata?.annotations, RESERVED_ANNOTATIONS),
  };
}

function without(entries: Metadata["labels"], reserved: readonly string[]): Metadata["labels"] {
  const isFree = (key: string): boolean => !key.startsWith(RESERVED_PREFIX) && !reserved.includes(key);
  return Object.fromEntries(Object.entries(entries ?? {}).filter(([key]) => isFree(key)));
}
