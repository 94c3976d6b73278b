/** Until when the grants of other nodes let a node serve (meta/lease-rules.ts). Pure. */

import { countNeededGrants } from "../../meta/lease-rules.ts";

/** @param grantsUntilMs for each granter but the node itself; −Infinity where it has granted nothing. */
export function grantedByPeersUntilMs(grantsUntilMs: readonly number[]): number {
  const needed = countNeededGrants(grantsUntilMs.length);
  return grantsUntilMs.toSorted((a, b) => b - a)[needed - 1] ?? Number.POSITIVE_INFINITY;
}
