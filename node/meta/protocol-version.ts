/** Feature levels. A cluster uses a format or feature only once all of its processes support that level. */

import { PREVIOUS_RELEASE, THIS_RELEASE } from "../base/transitions.ts";

/**
 * The highest feature level that this release supports. A level covers the formats of log entries, metadata and messages.
 * The cluster's level rises to it once every process supports it (operator/manager/level-raiser.ts).
 */
export const MAX_FEATURE_LEVEL: number = THIS_RELEASE.featureLevel;

/** The lowest feature level at which this release runs a cluster. Stored data may be of any earlier level. */
export const MIN_FEATURE_LEVEL: number = PREVIOUS_RELEASE.featureLevel;

/** The oldest release that can run a cluster at this level. Undefined for a level at which this release runs no cluster. */
export function releaseOfLevel(level: number): string | undefined {
  return [PREVIOUS_RELEASE, THIS_RELEASE].find(({ featureLevel }) => featureLevel === level)?.version;
}
