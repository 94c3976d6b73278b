/** The passwords and users of a local cluster, from the Secrets in its manifests. Pure. */

import { sha256 } from "../../../node/base/auth/mac.ts";
import { findPasswordDoubt } from "../../../node/base/text/password-doubt.ts";
import { loginOf } from "../../../node/meta/tables/table-users.ts";
import type { Located, Manifest, ManifestProblem } from "../../api/v1alpha1/manifest.ts";
import { previousKeyOf, readPasswords, type SecretKeyRef, type SecretLookup } from "../../api/v1alpha1/passwords.ts";
import type { PikaCluster } from "../../api/v1alpha1/pika-cluster.ts";
import { nameOfTable, type PikaTable } from "../../api/v1alpha1/pika-table.ts";
import { secretValue } from "../../api/v1alpha1/secret.ts";
import { convertFeatures, type TableFeatures } from "../../api/v1alpha1/table/features.ts";

export interface LocalPasswords {
  /** Empty if the manifests have no password. */
  readonly password: string;
  /** The old password, which is still accepted during a password rotation. */
  readonly previousPassword?: string;
}

export interface LocalLogin {
  /** The login name, of the form `<table>_<user>`. */
  readonly name: string;
  readonly password: string;
  readonly connectionSecret?: string;
}

export interface LocalFeatures {
  /** The table's optional features, such as users and a quota. Absent if it has none. */
  readonly features?: TableFeatures;
  /** The logins of the declared users. Absent: none. */
  readonly logins?: readonly LocalLogin[];
}

function lookupIn({ secrets }: Manifest): SecretLookup {
  return (name) => {
    // If two Secrets have the same name, the later one wins, as on Kubernetes.
    const object = secrets.findLast((one) => one.object.metadata.name === name)?.object;
    if (object === undefined) return undefined;
    const keys = Object.keys({ ...object.data, ...object.stringData });
    return Object.fromEntries(keys.map((key) => [key, secretValue(object, key) ?? ""]));
  };
}

/** Returns the passwords from the Secret that `ref` names, or an error message if that Secret is missing or invalid. */
export function planPasswords(ref: SecretKeyRef | undefined, manifest: Manifest): LocalPasswords | string {
  if (ref === undefined) return { password: "" };
  const { passwords, fault } = readPasswords(ref, lookupIn(manifest));
  if (fault?.reason === "SecretNotFound")
    return `there is no Secret ${ref.name} with a value for ${ref.key} in these files`;
  if (fault !== undefined) return fault.message;
  const [password, previousPassword] = passwords;
  return { password, ...(previousPassword !== undefined && { previousPassword }) };
}

/** Converts a PikaTable's `users`, `quota` and other features (table/features.ts) for the local plan. */
export function planFeatures(
  located: Located<PikaTable>,
  manifest: Manifest,
): LocalFeatures & { readonly problems: readonly ManifestProblem[] } {
  const { spec } = located.object;
  const { features, faults, passwords } = convertFeatures(spec, { lookup: lookupIn(manifest), hashPassword: sha256 });
  const logins = (spec.users ?? []).map(({ name, connectionSecret }) => ({
    name: loginOf(nameOfTable(located.object), name),
    password: passwords.get(name)?.[0] ?? "",
    ...(connectionSecret ? { connectionSecret } : {}),
  }));
  return {
    ...(Object.keys(features).length > 0 && { features }),
    ...(logins.length > 0 && { logins }),
    problems: faults.map(({ path, reason, message }) =>
      located.problem(["spec", ...path], reason === "SecretNotFound" ? `${message} in these files` : message),
    ),
  };
}

/** Reports logins that name the same connection Secret, and so would overwrite each other's entries. */
export function findSharedBindings({ tables }: Manifest): ManifestProblem[] {
  const owners = new Map<string, string>();
  return tables.flatMap(({ object: { spec }, problem }) => {
    const users = (spec.users ?? []).map((user, index) => ({ ...user, path: ["users", index], kind: "a user" }));
    return [{ ...spec, path: [], kind: "another table" }, ...users].flatMap(({ connectionSecret, path, kind }) => {
      if (!connectionSecret) return [];
      const owner = owners.get(connectionSecret);
      if (owner === undefined) owners.set(connectionSecret, kind);
      const text = `is already used by ${path.length > 0 && owner === "another table" ? "a table" : owner}; choose another name`;
      return owner === undefined ? [] : [problem(["spec", ...path, "connectionSecret"], text)];
    });
  });
}

/** Returns a warning for each password that looks like a mistake. Such a password is still used exactly as given. */
export function listPasswordWarnings(manifest: Manifest, cluster: PikaCluster): string[] {
  const logins = manifest.tables.flatMap(({ object: { spec } }) => [spec, ...(spec.users ?? [])]);
  const refs = [cluster.spec.auth?.adminSecretRef, ...logins.map(({ passwordSecretRef }) => passwordSecretRef)];
  const lookup = lookupIn(manifest);
  const notices = new Set<string>();
  for (const { name, key } of refs.filter((ref) => ref !== undefined)) {
    const values = new Map(Object.entries(lookup(name) ?? {}));
    for (const at of [key, previousKeyOf(key)]) {
      const doubt = findPasswordDoubt(values.get(at) ?? "");
      if (doubt !== undefined) notices.add(`the value of ${at} in the Secret ${name} ${doubt}`);
    }
  }
  return [...notices];
}
