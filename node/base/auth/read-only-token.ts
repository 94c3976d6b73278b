/**
 * The credential with which people read a cluster's state (docs/operations/teams.md#read-only-access). It is derived
 * one-way from the cluster secret, so managers store nothing for it, and it changes when that secret is rotated.
 * A caller uses it in place of the secret. Only the managers' API accepts it: peer links do not.
 */

import { hmacSha256 } from "./mac.ts";

const PREFIX = "pika-read-only-";

export function readOnlyTokenOf(clusterSecret: string): string {
  return PREFIX + hmacSha256(clusterSecret, "pika-read-only-token");
}

/**
 * Whether the credential looks like a read-only token, judging by its prefix. Only API clients may rely on this.
 * A manager must instead check which credential signed the request.
 */
export function isReadOnlyToken(credential: string): boolean {
  return credential.startsWith(PREFIX);
}
