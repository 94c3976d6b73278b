/** Checks `spec.featureLevel`, which caps the cluster's feature level, and converts it for the managers. Pure. */

import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";

/** The first version whose managers accept `spec.featureLevel`. Older managers ignore the field, and always run at level 1. */
export const HELD_LEVEL_SINCE = "0.2.0";

/**
 * Returns the `featureLevel` field of the managers' ClusterSpec. The field is omitted if the spec does not cap the level, which
 * then rises automatically.
 */
export function heldLevelOf({ featureLevel }: { readonly featureLevel: string }): { readonly featureLevel?: number } {
  return featureLevel === "" ? {} : { featureLevel: Number(featureLevel) };
}

/** Whether this release knows the feature level. Managers refuse unknown levels. */
export function isKnownLevel(featureLevel: string): boolean {
  return /^[1-9]\d*$/.test(featureLevel) && Number(featureLevel) <= MAX_FEATURE_LEVEL;
}

/**
 * Returns an error message if the cluster's feature level is capped too low for a field, and otherwise undefined.
 * @param level the feature level that the field needs.
 * @param heldLevel the cap from `spec.featureLevel`, or "" if there is none.
 */
export function findHeldBelow(level: number, heldLevel: string): string | undefined {
  return heldLevel !== "" && Number(heldLevel) < level ? describeHeldLevel(level, heldLevel) : undefined;
}

export function describeHeldLevel(level: number, heldLevel: string): string {
  return `it needs feature level ${level}, and spec.featureLevel holds the cluster at ${heldLevel}; leave one of them out`;
}
