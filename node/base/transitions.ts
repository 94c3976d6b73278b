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
  // A row has the form { name: "shortName", introducedIn: "0.9.0" }.
] as const;

export type Transition = (typeof TRANSITIONS)[number]["name"];

/** A cluster by its feature level, a peer link by its protocol version, or an image by its semantic version. */
export type Party = Pick<Release, "featureLevel"> | Pick<Release, "peerProtocol"> | Pick<Release, "version">;

/**
 * Whether the party has the transition. A pre-release has the transitions of its release.
 * The name does not affect the result, because all rows belong to this release. It ties the caller to a row.
 */
export function hasTransition(party: Party, name: Transition | (typeof EXPIRED)[number]): boolean {
  const release = (EXPIRED as readonly string[]).includes(name) ? PREVIOUS_RELEASE : THIS_RELEASE;
  if ("featureLevel" in party) return party.featureLevel >= release.featureLevel;
  if ("peerProtocol" in party) return party.peerProtocol >= release.peerProtocol;
  return isAtLeast(party.version, `${release.version}-0`);
}

/** The transitions of 0.8.0 whose old behaviour has not been deleted yet. Do not ask for them in new code. */
const EXPIRED = [
  "statusWithoutNotes",
  "minimumLevel",
  "onlyRocksDb",
  "refusalWithoutReadOnlyHeader",
  "refusalWithFoundCluster",
  "heartbeatWithoutGrant",
  "eventsWithoutIsStored",
  "archiveCheckByDefault",
  "synchronousTables",
  "replacementByDefault",
  "declaredAccess",
  "restoreFollowsLeaders",
  "movesAwaitArchiver",
  "recordedUploadTimes",
  "keptExpiryEntries",
] as const;
