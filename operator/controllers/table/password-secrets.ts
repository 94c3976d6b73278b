/** Reads the Secrets with the passwords of a table and its users. If access to one Secret is forbidden, the others are still read. */

import type { Secret } from "../../kube/secret-reader.ts";
import type { UserSecret } from "../core/cluster-observation.ts";
import type { Blocker } from "../core/task.ts";
import { forbiddenOf } from "../forbidden.ts";
import type { TableObservation, TableSpec } from "./core/table-observation.ts";

/**
 * Reads the password Secrets of the table and its users. A missing permission is returned in `unreadable`, and any other error of
 * `read` is thrown.
 */
export async function readPasswordSecrets(
  { passwordSecretRef, users = [] }: TableSpec,
  read: (name: string) => Promise<Secret | undefined>,
): Promise<Pick<TableObservation, "password" | "userSecrets" | "unreadable">> {
  const refs = [passwordSecretRef, ...users.map((user) => user.passwordSecretRef)];
  const secrets = new Map<string, UserSecret>();
  const unreadable = new Map<string, Blocker>();
  for (const name of new Set(refs.flatMap((ref) => ref?.name ?? []))) {
    try {
      const secret = await read(name);
      secrets.set(name, secret && (secret.data ?? {}));
    } catch (error) {
      const forbidden = forbiddenOf(error);
      if (!forbidden) throw error;
      unreadable.set(name, forbidden);
    }
  }
  return { password: passwordSecretRef && secrets.get(passwordSecretRef.name), userSecrets: secrets, unreadable };
}
