/** Converts `spec.featureLevel`, which caps the cluster's feature level, for the managers. Pure. */

/**
 * Returns the `featureLevel` field of the managers' ClusterSpec. The field is omitted if the spec does not cap the level, which
 * then rises automatically.
 */
export function heldLevelOf({ featureLevel }: { readonly featureLevel: string }): { readonly featureLevel?: number } {
  return featureLevel === "" ? {} : { featureLevel: Number(featureLevel) };
}
