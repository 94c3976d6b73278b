/** Reads the Secrets with the passwords of a table and its users. If access to one Secret is forbidden, the others are still read. */

import { PASSWORD_OF } from "../../api/v1alpha1/table/delivery.ts";
import { objectKey } from "../../kube/core/api-object.ts";
import type { Secret } from "../../kube/secret-reader.ts";
import { BY_SECRET, type NamespaceCaches } from "../caches.ts";
import type { UserSecret } from "../core/cluster-observation.ts";
import type { Blocker } from "../core/task.ts";
import { forbiddenOf } from "../forbidden.ts";
import type { LiveTable, TableObservation, TableSpec } from "./core/table-observation.ts";

/**
 * Reads the password Secrets of the table and its users. A missing permission is returned in `unreadable`, and any other error of
 * `read` is thrown.
 */
export async function readPasswordSecrets(
  spec: TableSpec,
  read: (name: string) => Promise<Secret | undefined>,
): Promise<Pick<TableObservation, "password" | "userSecrets" | "passwordOwners" | "unreadable">> {
  const { passwordSecretRef } = spec;
  const secrets = new Map<string, UserSecret>();
  const passwordOwners = new Map<string, string>();
  const unreadable = new Map<string, Blocker>();
  for (const name of listPasswordSecrets(spec)) {
    try {
      const secret = await read(name);
      secrets.set(name, secret && (secret.data ?? {}));
      passwordOwners.set(name, secret?.metadata.annotations?.[PASSWORD_OF] ?? "");
    } catch (error) {
      const forbidden = forbiddenOf(error);
      if (!forbidden) throw error;
      unreadable.set(name, forbidden);
    }
  }
  return {
    password: passwordSecretRef && secrets.get(passwordSecretRef.name),
    userSecrets: secrets,
    passwordOwners,
    unreadable,
  };
}

/** Lists the password Secrets that the spec names as other PikaTables' connection Secrets, if those hold generated passwords. */
export function listForeignBindings(live: LiveTable, spec: TableSpec, { tables }: NamespaceCaches): Set<string> {
  const isForeign = (name: string): boolean =>
    tables
      .byIndex(BY_SECRET, objectKey(live.metadata.namespace, name))
      .some(
        ({ metadata, status }) =>
          metadata.uid !== live.metadata.uid && status?.generatedSecret?.inUse && status.binding?.name === name,
      );
  return new Set([...listPasswordSecrets(spec)].filter(isForeign));
}

function listPasswordSecrets({ passwordSecretRef, users = [] }: TableSpec): Set<string> {
  return new Set([passwordSecretRef, ...users.map((user) => user.passwordSecretRef)].flatMap((ref) => ref?.name ?? []));
}
