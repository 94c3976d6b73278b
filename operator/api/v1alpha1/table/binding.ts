/**
 * Builds the connection details of a table for applications.
 * The keys follow the Service Binding specification (servicebinding.io). Pure.
 */

import { combinePassword } from "../../../../node/meta/tables/combined-password.ts";

export const BINDING_TYPE = "redis";

/**
 * The Secret keys that hold the CA.
 * `ca.crt` is customary in Kubernetes, and `certificates` comes from the Service Binding specification.
 */
const CA_KEYS: readonly string[] = ["ca.crt", "certificates"];
/**
 * The keys that a connection Secret has only with certain settings, such as the CA with TLS.
 * When the settings change, they may have to be removed from the existing Secret.
 */
export const OPTIONAL_KEYS: readonly string[] = [...CA_KEYS, "ssl", "plain-uri"];

export interface BindingInput {
  readonly host: string;
  readonly port: number;
  readonly table: string;
  /** Empty if there is no password. */
  readonly password: string;
  /** Undefined if clients connect in plain text. `ca` is the CA certificate in PEM, or "" if clients must already trust the CA. */
  readonly tls: { readonly ca: string; readonly acceptsPlain?: boolean } | undefined;
  /** If true, the connection Secret gets no `ssl` entry. */
  readonly omitsSsl?: boolean | undefined;
}

/**
 * The placeholder password for a table that has none, and so accepts any.
 * With an empty password, clients would skip AUTH and end up in the table `default`.
 */
const ANY_PASSWORD = "any";

export function bindingEntries({ host, port, table, tls, ...input }: BindingInput): Readonly<Record<string, string>> {
  const password = input.password === "" && table !== "default" ? ANY_PASSWORD : input.password;
  const login = password === "" ? "" : `${table}:${escapeInUri(password)}@`;
  const authority = `${login}${host.includes(":") ? `[${host}]` : host}:${port}`;
  const uri = `${tls ? "rediss" : "redis"}://${authority}`;
  return {
    type: BINDING_TYPE,
    provider: "pika",
    host,
    port: String(port),
    username: table,
    password,
    "combined-password": combinePassword(table, password || ANY_PASSWORD),
    ...(!input.omitsSsl && { ssl: String(tls !== undefined) }),
    uri,
    // Repeat the URI under `url` for Spring Cloud Bindings. That library reads neither `uri` nor `username`, so it would
    // otherwise log in to the table `default`.
    url: uri,
    // For applications that cannot be given a CA. Without TLS, `uri` is already plain.
    ...(tls?.acceptsPlain && { "plain-uri": `redis://${authority}` }),
    ...(tls?.ca ? Object.fromEntries(CA_KEYS.map((key) => [key, tls.ca])) : {}),
  };
}

/** Percent-encodes all but the unreserved characters of RFC 3986, so that no URI parser or shell misreads the result. */
function escapeInUri(text: string): string {
  const escapeMark = (mark: string) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`;
  return encodeURIComponent(text.toWellFormed()).replaceAll(/[!'()*]/g, escapeMark);
}
