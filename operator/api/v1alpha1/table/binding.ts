/** What an application needs to reach a table, under the names of the Service Binding specification (servicebinding.io). Pure. */

export const BINDING_TYPE = "redis";

/** The keys that hold the CA: Kubernetes' customary name, and the specification's. */
const CA_KEYS: readonly string[] = ["ca.crt", "certificates"];
/** The keys that a Secret can lose. */
export const OPTIONAL_KEYS: readonly string[] = [...CA_KEYS, "ssl"];

export interface BindingInput {
  readonly host: string;
  readonly port: number;
  readonly table: string;
  /** "" for none. */
  readonly password: string;
  /** Undefined where clients connect in plain text. `ca` is PEM, and "" where they have to know the authority themselves. */
  readonly tls: { readonly ca: string } | undefined;
  /** Leaves out the key `ssl`. */
  readonly omitsSsl?: boolean | undefined;
}

/** A table without a password takes any. Without one, clients would not log in, and would be in the table `default`. */
const ANY_PASSWORD = "any";

export function bindingEntries({ host, port, table, tls, ...input }: BindingInput): Readonly<Record<string, string>> {
  const password = input.password === "" && table !== "default" ? ANY_PASSWORD : input.password;
  const login = password === "" ? "" : `${table}:${escapeInUri(password)}@`;
  const uri = `${tls ? "rediss" : "redis"}://${login}${host.includes(":") ? `[${host}]` : host}:${port}`;
  return {
    type: BINDING_TYPE,
    provider: "pika",
    host,
    port: String(port),
    username: table,
    password,
    ...(!input.omitsSsl && { ssl: String(tls !== undefined) }),
    uri,
    // Spring Cloud Bindings reads neither `uri` nor `username`. Without `url` it would log in to the table `default`.
    url: uri,
    ...(tls?.ca ? Object.fromEntries(CA_KEYS.map((key) => [key, tls.ca])) : {}),
  };
}

/** Leaves only the unreserved characters of RFC 3986, which no parser and no shell takes for something else. */
function escapeInUri(text: string): string {
  const escapeMark = (mark: string) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`;
  return encodeURIComponent(text.toWellFormed()).replaceAll(/[!'()*]/g, escapeMark);
}
