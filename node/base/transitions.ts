/**
 * The differences between the previous release and this one. Only these two can run in one cluster. Pure.
 *
 * Code asks whether a cluster, a link or an image has a named transition. It compares no levels or versions itself.
 * Each row keeps one old behaviour alive, so the commit that opens the next release deletes the row and that behaviour.
 * Rules for stored log entries are not transitions, because they never go away.
 */

import isAtLeast from "semver/functions/gte.js";

export interface Release {
  readonly version: string;
  /** The highest feature level that the release knows. */
  readonly featureLevel: number;
  /** The newest version of the protocol between nodes that the release speaks. */
  readonly peerProtocol: number;
}

/** The only release from which a cluster can roll to this one, and back. */
export const PREVIOUS_RELEASE: Release = { version: "0.8.0", featureLevel: 8, peerProtocol: 12 };
export const THIS_RELEASE: Release = { version: "0.9.0", featureLevel: 9, peerProtocol: 13 };

/** The comment of a row says what is different with the transition, and why the previous release needs the old behaviour. */
export const TRANSITIONS = [
  // A node forwards the KEYS of a `Together` table as a whole, and the leader answers from a snapshot. 0.8.0 refuses that form.
  { name: "forwardedKeySnapshots", introducedIn: "0.9.0" },
  /** An image runs only at level 8 or above. A cluster of 0.8.0 can be at level 7, and its spec may hold it there. */
  { name: "minimumLevel", introducedIn: "0.9.0" },
  // A replica on a restored volume tells a candidate so. 0.8.0 cannot decode that standing, and gets `suspect`.
  { name: "restoredStanding", introducedIn: "0.9.0" },
  /** A leader can ask a follower to sync its log at once. 0.8.0 does not know that message, and syncs by its own policy. */
  { name: "fsyncAsk", introducedIn: "0.9.0" },
  /** Forwarded writes have tickets, and their leaders log receipts. 0.8.0 can read neither. */
  { name: "receipts", introducedIn: "0.9.0" },
] as const;

export type Transition = (typeof TRANSITIONS)[number]["name"];

/** A cluster by its feature level, a peer link by its protocol version, or an image by its semantic version. */
export type Party = Pick<Release, "featureLevel"> | Pick<Release, "peerProtocol"> | Pick<Release, "version">;

/** Returns the one of the two releases that the party counts as. A pre-release counts as its release. */
export function matchRelease(party: Party): Release {
  const pick = (isThis: boolean): Release => (isThis ? THIS_RELEASE : PREVIOUS_RELEASE);
  if ("featureLevel" in party) return pick(party.featureLevel >= THIS_RELEASE.featureLevel);
  if ("peerProtocol" in party) return pick(party.peerProtocol >= THIS_RELEASE.peerProtocol);
  return pick(isAtLeast(party.version, `${THIS_RELEASE.version}-0`));
}

/**
 * Whether the party has the transition.
 * The name does not affect the result, because all rows belong to this release. It ties the caller to a row.
 */
export function hasTransition(party: Party, _name: Transition): boolean {
  return matchRelease(party) === THIS_RELEASE;
}
