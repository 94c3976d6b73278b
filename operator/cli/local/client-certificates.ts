/**
 * Implements `spec.tls.clientCertificates` for a local cluster. It provides the CAs against which nodes verify clients, and the
 * client certificates for restores.
 */

import { join } from "node:path";
import { messageOf } from "../../../node/base/errors.ts";
import { makeDirectory } from "../../../node/base/files/directories.ts";
import { createServerCredentials, readClientAuthorities } from "../../../node/base/tls/credentials.ts";
import { CLIENT_CA_FILE } from "../../api/v1alpha1/cluster/client-tls.ts";
import type { Located, Manifest, ManifestProblem } from "../../api/v1alpha1/manifest.ts";
import type { PikaCluster } from "../../api/v1alpha1/pika-cluster.ts";
import { nameOfTable } from "../../api/v1alpha1/pika-table.ts";
import { secretValue } from "../../api/v1alpha1/secret.ts";
import type { StateDirectory } from "./state-directory.ts";

/** PEM texts by file name. */
export type ClientCertificateFiles = Readonly<Record<string, string>>;

export function planClientCertificates(
  cluster: Located<PikaCluster>,
  { secrets, tables }: Manifest,
): { readonly files?: ClientCertificateFiles; readonly problems: readonly ManifestProblem[] } {
  const ref = cluster.object.spec.tls.clientCertificates?.caSecretRef;
  if (!ref) return { problems: [] };
  const read = (name: string, key: string): string => {
    const secret = secrets.findLast(({ object }) => object.metadata.name === name)?.object;
    const value = secret && secretValue(secret, key);
    if (!value) throw new Error(`there is no Secret ${name} with a value for ${key} in these files`);
    return value;
  };
  const files: Record<string, string> = {};
  const problems: ManifestProblem[] = [];
  try {
    files[CLIENT_CA_FILE] = readClientAuthorities(
      read(ref.name, ref.key),
      `the value of ${ref.key} in Secret ${ref.name}`,
    );
  } catch (error) {
    problems.push(cluster.problem(["spec", "tls", "clientCertificates", "caSecretRef"], messageOf(error)));
  }
  for (const table of tables) {
    const name = table.object.spec.restore?.clientCertificateSecretRef?.name;
    if (name === undefined) continue;
    try {
      const [cert, key] = [read(name, "tls.crt"), read(name, "tls.key")];
      createServerCredentials({ cert, key });
      const stem = restoreStemOf(nameOfTable(table.object));
      Object.assign(files, { [`${stem}.crt`]: cert, [`${stem}.key`]: key });
    } catch (error) {
      problems.push(table.problem(["spec", "restore", "clientCertificateSecretRef"], messageOf(error)));
    }
  }
  return { files, problems };
}

/**
 * Writes the client certificate files to the state directory.
 * Old files are never removed, because a running node may still read them.
 */
export function writeClientCertificates(files: ClientCertificateFiles | undefined, state: StateDirectory): void {
  if (files === undefined) return;
  makeDirectory(clientCertificatePath(state));
  for (const [name, text] of Object.entries(files)) state.replace(clientCertificatePath(state, name), text);
}

export function clientCertificatePath(state: StateDirectory, file = ""): string {
  return join(state.path, "client-certificates", file);
}

/** The client certificate flags of `pika restore` for a table. Empty if the table has no certificate. */
export function restoreCertificateArgs(
  files: ClientCertificateFiles | undefined,
  table: string,
  state: StateDirectory,
): string[] {
  const stem = restoreStemOf(table);
  if (files?.[`${stem}.crt`] === undefined) return [];
  const path = clientCertificatePath(state, stem);
  return ["--target-cert-file", `${path}.crt`, "--target-key-file", `${path}.key`];
}

function restoreStemOf(table: string): string {
  return `restore-${table}`;
}
