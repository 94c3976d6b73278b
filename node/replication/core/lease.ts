/** Computes when a node's lease expires, from the lease votes (grants) of its peers (meta/lease-rules.ts). Pure. */

import { countNeededGrants } from "../../meta/lease-rules.ts";

/**
 * Returns the time until which enough peers' lease votes are valid.
 * @param grantsUntilMs the expiry of each other voter's vote, or −Infinity if it has not voted.
 */
export function grantedByPeersUntilMs(grantsUntilMs: readonly number[]): number {
  const needed = countNeededGrants(grantsUntilMs.length);
  return grantsUntilMs.toSorted((a, b) => b - a)[needed - 1] ?? Number.POSITIVE_INFINITY;
}
