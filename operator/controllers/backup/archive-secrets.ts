/** Reads the Secrets with an archive's credentials and CA, and validates them before a pod is started with them. */

import { sha256 } from "../../../node/base/auth/mac.ts";
import type { ArchiveLocation } from "../../api/v1alpha1/archive-location.ts";
import { CREDENTIAL_KEYS, OPTIONAL_CREDENTIAL_KEYS } from "../../api/v1alpha1/backup.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import type { SecretReader } from "../../kube/secret-reader.ts";
import { type Blocker, waitFor } from "../core/task.ts";
import { findPemFault } from "../tls/core/pem-fault.ts";

interface SecretsCall {
  /** The PikaCluster or PikaTable whose pod uses the Secrets. */
  readonly owner: KubeObject;
  /** The path of the archive's location in the spec, such as `spec.backup`. Used in messages. */
  readonly field: string;
  readonly secrets: Pick<SecretReader, "read">;
  readonly signal: AbortSignal;
}

interface Needed {
  readonly field: string;
  readonly name: string | undefined;
  readonly keys: readonly string[];
  readonly optionalKeys?: readonly string[];
  readonly findFault: (text: string) => string | undefined;
}

/** Returns a hash of the Secret values that the pod uses, or a blocker if one is missing or invalid. Throws API errors. */
export async function hashArchiveSecrets(
  { credentialsSecretRef, caSecretRef }: ArchiveLocation,
  { owner, field, secrets, signal }: SecretsCall,
): Promise<string | Blocker> {
  const { namespace = "", uid = "" } = owner.metadata;
  const needed: Needed[] = [
    {
      field: `${field}.credentialsSecretRef`,
      name: credentialsSecretRef?.name,
      keys: CREDENTIAL_KEYS,
      optionalKeys: OPTIONAL_CREDENTIAL_KEYS,
      findFault: findCredentialFault,
    },
    {
      field: `${field}.caSecretRef`,
      name: caSecretRef?.name,
      keys: [caSecretRef?.key ?? ""],
      findFault: (text) => findPemFault(text, "certificate"),
    },
  ];
  // Salt the hash with the owner's UID, because anyone who can read the pod can see the hash.
  const values = [uid];
  for (const { field, name, keys, optionalKeys = [], findFault } of needed) {
    if (name === undefined) continue;
    const secret = await secrets.read(namespace, name, { signal });
    if (!secret) return waitFor("SecretNotFound", `${field}: there is no Secret ${name}`);
    for (const key of [...keys, ...optionalKeys]) {
      const value = secret.data?.[key] ?? "";
      values.push(value);
      if (value === "" && optionalKeys.includes(key)) continue;
      if (value === "") return waitFor("SecretNotFound", `${field}: Secret ${name} has no value for the key ${key}`);
      const fault = findFault(Buffer.from(value, "base64").toString("latin1"));
      if (fault) return waitFor("SecretInvalid", `${field}: the value of ${key} in Secret ${name} ${fault}`);
    }
  }
  return sha256(values.join("\n")).slice(0, 32);
}

/**
 * Returns an error message if a credential contains a line break or a null byte.
 * Without this check, the user would only see the object store's unhelpful error about a wrong signature.
 */
function findCredentialFault(text: string): string | undefined {
  return /[\n\r\0]/.test(text)
    ? "has a line break or a null byte: write it with `printf %s` or --from-literal"
    : undefined;
}
