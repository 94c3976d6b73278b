/** Feature levels. A cluster uses a format or feature only once all of its processes support that level. */

import { PREVIOUS_RELEASE, THIS_RELEASE } from "../base/transitions.ts";

/**
 * The highest feature level that this release supports. A level covers the formats of log entries, metadata and messages.
 * The cluster's level rises to it once every process supports it (operator/manager/level-raiser.ts).
 */
export const MAX_FEATURE_LEVEL: number = THIS_RELEASE.featureLevel;

/** The lowest feature level at which this release runs a cluster. Stored data may be of any earlier level. */
export const MIN_FEATURE_LEVEL: number = PREVIOUS_RELEASE.featureLevel;

/** The level that brought leases, failover, hand-overs, `minInSyncReplicas` and version 2 of the assignment. */
export const FAILOVER_LEVEL = 2;

/** The level that brought the data commands which 0.1.0 lacks. An older node could neither run nor replay them. */
export const NEW_COMMANDS_LEVEL = 2;

/** The level that brought stop records. */
export const STOP_RECORD_LEVEL = 4;

/** The level that introduced single-record collections of several kB, and long records that are stored as a head and a body. */
export const LONG_RECORDS_LEVEL = 6;

/** The level that brought PIKA LOGS. */
export const LOG_COUNTS_LEVEL = 6;

/** The level that brought PKPATTERNMATCHDEL. */
export const PATTERN_DELETE_LEVEL = 6;

/** The release that first knew each level. */
const RELEASE_OF_LEVEL: Readonly<Record<number, string>> = {
  1: "0.1.0",
  2: "0.2.0",
  3: "0.3.0",
  4: "0.4.0",
  5: "0.5.0",
  6: "0.6.0",
  7: "0.7.0",
  8: "0.8.0",
};

/** The oldest release that can run a cluster at this level. Undefined for a level that this program does not know. */
export function releaseOfLevel(level: number): string | undefined {
  return RELEASE_OF_LEVEL[level];
}

/** Shows a user which versions a cluster at this level can no longer be rolled back to. */
export function rollbackLimitText(level: number): string {
  return `no way back to a version before ${releaseOfLevel(level) ?? `the one that introduced level ${level}`}`;
}

/**
 * Returns the error for a command that needs a higher feature level.
 * The cluster may still have older nodes that lack the command.
 */
export function levelTooLowText(command: string, level: number): string {
  return `ERR '${command}' needs feature level ${level}: wait until all nodes run ${RELEASE_OF_LEVEL[level]} and the level has risen, which 'pika status' shows`;
}
