/**
 * The credential with which the restore of `spec.restore` sends whole slots. Nodes do not check stored pages, and bad ones
 * could hold up other tables, so the table's password is not enough. It is derived one-way from the cluster secret.
 */

import { hmacSha256, isSameSecret } from "./mac.ts";

export const RESTORE_TOKEN_VARIABLE = "PIKA_RESTORE_TOKEN";

export function restoreTokenOf(clusterSecret: string, table: string): string {
  return hmacSha256(clusterSecret, `pika-restore-token ${table}`);
}

export function isRestoreToken(token: string, table: string, clusterSecrets: readonly string[]): boolean {
  return clusterSecrets.some((secret) => isSameSecret(token, restoreTokenOf(secret, table)));
}
