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
export const PREVIOUS_RELEASE: Release = { version: "0.7.0", featureLevel: 7, peerProtocol: 11 };
export const THIS_RELEASE: Release = { version: "0.8.0", featureLevel: 8, peerProtocol: 12 };

/** The comment of a row says what is different with the transition, and why the previous release needs the old behaviour. */
export const TRANSITIONS = [
  /** The managers' status and tables have no `notes`. 0.7.0 refuses these replies without that field. */
  { name: "statusWithoutNotes", introducedIn: "0.8.0" },
  /** An image runs only at level 7 or above. A cluster of 0.7.0 can be at any lower level, and its spec may hold it there. */
  { name: "minimumLevel", introducedIn: "0.8.0" },
  /** An image has only RocksDB, and converts LevelDB at its start. Nodes of 0.7.0 can run either engine. */
  { name: "onlyRocksDb", introducedIn: "0.8.0" },
  /** A manager's refusal of a proof has no header `pika-read-only`. Without it, 0.7.0 would blame the manager's version for a wrong token. */
  { name: "refusalWithoutReadOnlyHeader", introducedIn: "0.8.0" },
  /** A manager that refuses another cluster's metadata logs that cluster in the field `found`. 0.7.0 names only its id, in a sentence. */
  { name: "refusalWithFoundCluster", introducedIn: "0.8.0" },
  /** The reply to a heartbeat has no `grantMs`. A node of 0.7.0 ignores its value, but refuses a reply without it. */
  { name: "heartbeatWithoutGrant", introducedIn: "0.8.0" },
  /** The managers' list of events has no `isStored`, which is always true. 0.7.0 refuses a list without that field. */
  { name: "eventsWithoutIsStored", introducedIn: "0.8.0" },
  /** Without `--verify-period-hours`, an archiver checks its archive weekly. 0.7.0 never does, and its pods get no flag for a period of 0. */
  { name: "archiveCheckByDefault", introducedIn: "0.8.0" },
  /** A table is synchronous unless its spec opts out, and its slots have in-sync sets. 0.7.0 can neither decode nor keep them. */
  { name: "synchronousTables", introducedIn: "0.8.0" },
  /** Without `failover.replaceAfterSeconds`, a node that stays down is replaced after the default time. 0.7.0 never replaces it. */
  { name: "replacementByDefault", introducedIn: "0.8.0" },
  /**
   * Only `access: Open` removes a password, and nodes in protected mode refuse remote clients of a table with neither.
   * 0.7.0 drops that field, and removes the password of a table whose spec has none.
   */
  { name: "declaredAccess", introducedIn: "0.8.0" },
  /** The spec of an unfinished restore names `leaders: Spread`, or else follows its source. 0.7.0 would not store that change alone. */
  { name: "restoreFollowsLeaders", introducedIn: "0.8.0" },
  /** An archiver reports the replicas that moves may remove, and moves wait for that. An archiver of 0.7.0 would never release one. */
  { name: "movesAwaitArchiver", introducedIn: "0.8.0" },
  /** A log object's header ends with the upload time of the object before it. 0.7.0 would take those bytes for damage. */
  { name: "recordedUploadTimes", introducedIn: "0.8.0" },
  /** A write that postpones an expiry may keep the old entry of the expiry index. 0.7.0 would drop that entry, and never remove the key. */
  { name: "keptExpiryEntries", introducedIn: "0.8.0" },
] as const;

export type Transition = (typeof TRANSITIONS)[number]["name"];

/** A cluster by its feature level, a peer link by its protocol version, or an image by its semantic version. */
export type Party = Pick<Release, "featureLevel"> | Pick<Release, "peerProtocol"> | Pick<Release, "version">;

/**
 * Whether the party has the transition. A pre-release has the transitions of its release.
 * The name does not affect the result, because all rows belong to this release. It ties the caller to a row.
 */
export function hasTransition(party: Party, _name: Transition): boolean {
  if ("featureLevel" in party) return party.featureLevel >= THIS_RELEASE.featureLevel;
  if ("peerProtocol" in party) return party.peerProtocol >= THIS_RELEASE.peerProtocol;
  return isAtLeast(party.version, `${THIS_RELEASE.version}-0`);
}
