/** Checks `spec.featureLevel` of a PikaCluster against the levels at which its release can run. Pure. */

import { matchRelease, THIS_RELEASE } from "../../../../node/base/transitions.ts";
import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";

export interface LevelFault {
  /** The name of the faulty field of the PikaCluster's `spec`. */
  readonly field: string;
  /** What is wrong, and what to do. */
  readonly reason: string;
}

/** @param version the version that the cluster is to run. */
export function findLevelFaults(
  { featureLevel }: { readonly featureLevel: string },
  version: string = THIS_RELEASE.version,
): LevelFault[] {
  if (featureLevel === "") return [];
  if (!/^[1-9]\d*$/.test(featureLevel) || Number(featureLevel) > MAX_FEATURE_LEVEL) {
    const reason = `this release knows feature levels up to ${MAX_FEATURE_LEVEL}; leave it out, or hold one of them`;
    return [{ field: "featureLevel", reason }];
  }
  // Each release runs at its own level, and at the one before.
  const lowest = matchRelease({ version }).featureLevel - 1;
  if (Number(featureLevel) >= lowest) return [];
  const reason = `version ${version} cannot be held at level ${featureLevel}: set this field to "${lowest}", or remove it`;
  return [{ field: "featureLevel", reason }];
}
