/** The versions of the protocol between nodes that this release speaks (docs/formats/peer-wire.md). */

import { PREVIOUS_RELEASE, THIS_RELEASE } from "../base/transitions.ts";

export const OLDEST_PROTOCOL_VERSION: number = PREVIOUS_RELEASE.peerProtocol;
export const NEWEST_PROTOCOL_VERSION: number = THIS_RELEASE.peerProtocol;

export interface VersionRange {
  readonly oldest: number;
  readonly newest: number;
}

/** The version that two sides speak, or undefined where they have none in common. */
export function chooseVersion(ours: VersionRange, theirs: VersionRange): number | undefined {
  const version = Math.min(ours.newest, theirs.newest);
  return version >= ours.oldest && version >= theirs.oldest ? version : undefined;
}
