/**
 * The credential with which people read a cluster's state (docs/operations/teams.md#read-only-access). It is derived
 * one-way from the cluster secret, so managers store nothing for it, and it changes when that secret is rotated.
 * A caller uses it in place of the secret. Only the managers' API accepts it: peer links do not.
 */

import { hmacSha256 } from "./mac.ts";

const PREFIX = "pika-read-only-";

/**
 * A response header with which a manager shows that it supports read-only tokens. It is set when authentication fails.
 * The caller can then tell whether its token is outdated, or the manager is too old to know tokens.
 */
export const READ_ONLY_HEADER = "pika-read-only";

export function readOnlyTokenOf(clusterSecret: string): string {
  return PREFIX + hmacSha256(clusterSecret, "pika-read-only-token");
}

/** Checks only the prefix, so it is for API clients only. A manager instead checks which credential matches the request's proof. */
export function isReadOnlyToken(credential: string): boolean {
  return credential.startsWith(PREFIX);
}
