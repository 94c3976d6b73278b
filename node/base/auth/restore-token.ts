/**
 * The token that lets the restore of a table's `spec.restore` upload whole slots in their storage format. The table's password is
 * not enough for that: nodes do not validate the uploaded pages, and malformed ones could stall other tables.
 * The token is an HMAC keyed with the cluster secret, so it does not reveal the secret.
 */

import { hmacSha256, isSameSecret } from "./mac.ts";

export const RESTORE_TOKEN_VARIABLE = "PIKA_RESTORE_TOKEN";

export function restoreTokenOf(clusterSecret: string, table: string): string {
  return hmacSha256(clusterSecret, `pika-restore-token ${table}`);
}

export function isRestoreToken(token: string, table: string, clusterSecrets: readonly string[]): boolean {
  return clusterSecrets.some((secret) => isSameSecret(token, restoreTokenOf(secret, table)));
}
