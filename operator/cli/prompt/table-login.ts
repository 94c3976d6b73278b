/** Derives a table's login and TLS settings from the cluster's resources, both locally and on Kubernetes. */

import { X509Certificate } from "node:crypto";
import { OperatingError } from "../../../node/base/errors.ts";
import { listSome } from "../../../node/base/text/list-some.ts";
import { loginOf } from "../../../node/meta/tables/table-users.ts";
import type { SecretKeyRef } from "../../api/v1alpha1/passwords.ts";
import { type Address, readIdentity } from "../../redis/address.ts";
import type { TableLogin } from "../cluster-finder.ts";

export interface DeclaredTable {
  readonly name: string;
  readonly passwordSecretRef?: SecretKeyRef | undefined;
  readonly users?: readonly { readonly name: string; readonly passwordSecretRef: SecretKeyRef }[] | undefined;
}

export interface ChosenLogin {
  readonly table: string;
  readonly user: string;
  /** The Secret key that holds the password. Undefined if the login has no password. */
  readonly ref: SecretKeyRef | undefined;
}

/**
 * Resolves the login options to a table, a user name and the Secret with the password.
 * @throws OperatingError `NoSuchTable` or `NoSuchUser`, which lists the existing names.
 */
export function chooseLogin(
  login: TableLogin,
  cluster: { readonly tables: readonly DeclaredTable[]; readonly adminRef: SecretKeyRef | undefined },
): ChosenLogin {
  const names = cluster.tables.map(({ name }) => name);
  const name = login.table ?? (names.length === 1 ? (names[0] as string) : "default");
  if (login.isAdmin && cluster.adminRef) return { table: name, user: "admin", ref: cluster.adminRef };
  const table = cluster.tables.find((one) => one.name === name);
  if (table === undefined)
    throw new OperatingError("NoSuchTable", `there is no table ${name}; ${listNames("tables", names)}`);
  if (login.isAdmin) {
    const text = "this cluster has no administrator: set spec.auth.adminSecretRef, or use the table default";
    throw new OperatingError("NoSuchUser", text);
  }
  if (login.user === undefined) return { table: name, user: name, ref: table.passwordSecretRef };
  const { users = [] } = table;
  const user = users.find((one) => one.name === login.user);
  if (user) return { table: name, user: loginOf(name, user.name), ref: user.passwordSecretRef };
  const known = users.map((one) => one.name);
  throw new OperatingError("NoSuchUser", `table ${name} declares no user ${login.user}; ${listNames("users", known)}`);
}

const MAX_LISTED = 20;

function listNames(kind: string, names: readonly string[]): string {
  if (names.length === 0) return `there are no ${kind}`;
  return `the ${kind} are ${listSome(names, { max: MAX_LISTED })}`;
}

/** A placeholder for tables without a password, which accept any password. */
export const ANY_PASSWORD = "any";

/** The certificate that the nodes present to clients, as PEM. `ca` is "" if the cluster does not know the issuer. */
export interface ServedCertificate {
  readonly cert: string;
  readonly ca: string;
  readonly requiresCertificate: boolean;
}

type TlsSettings = Pick<Address, "isTls" | "ca" | "tlsServerName" | "identity" | "isPinned">;

/**
 * Returns the TLS settings for a client connection to the nodes.
 * They trust the cluster's CA and the nodes' own certificate chain.
 * The client connects to a loopback address, so the name to verify is taken from the certificate instead of the address.
 * @param served the nodes' certificate, or undefined if clients do not use TLS.
 * @throws OperatingError `MissingOption` or `InvalidOption` if the client certificate is missing or invalid.
 */
export function chooseTls(login: TableLogin, served: ServedCertificate | undefined): TlsSettings {
  const identity = readIdentity(login, "--");
  if (served === undefined) return { isTls: false, ca: undefined, tlsServerName: undefined };
  if (served.requiresCertificate && identity === undefined)
    throw new OperatingError(
      "MissingOption",
      "this cluster requires a client certificate: pass --cert-file and --key-file",
    );
  const name = /(?:^|, )DNS:([\w.*-]+)/.exec(new X509Certificate(served.cert).subjectAltName ?? "")?.[1];
  const ca = Buffer.from(`${served.ca}\n${served.cert}`);
  return { isTls: true, ca, isPinned: true, tlsServerName: name?.replace("*", "pika"), identity };
}
