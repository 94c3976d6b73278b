/** `spec.featureLevel`: the level that the cluster's own does not rise above, as managers take it. Pure. */

import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";

/** Managers of earlier versions drop the field. They know the first level alone. */
export const HELD_LEVEL_SINCE = "0.2.0";

/** The field of a manager's cluster spec; nothing where the level rises by itself. */
export function heldLevelOf({ featureLevel }: { readonly featureLevel: string }): { readonly featureLevel?: number } {
  return featureLevel === "" ? {} : { featureLevel: Number(featureLevel) };
}

/** Whether there is such a level; managers refuse numbers that are none. */
export function isKnownLevel(featureLevel: string): boolean {
  return /^[1-9]\d*$/.test(featureLevel) && Number(featureLevel) <= MAX_FEATURE_LEVEL;
}

/** Why a field that needs `level` can never be applied; undefined unless the spec holds the cluster below that level. */
export function findHeldBelow(level: number, heldLevel: string): string | undefined {
  return heldLevel !== "" && Number(heldLevel) < level ? describeHeldLevel(level, heldLevel) : undefined;
}

export function describeHeldLevel(level: number, heldLevel: string): string {
  return `it needs feature level ${level}, and spec.featureLevel holds the cluster at ${heldLevel}; leave one of them out`;
}
