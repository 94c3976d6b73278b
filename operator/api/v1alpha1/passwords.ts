/**
 * Reads the passwords that a `secretKeyRef` names: the current one under `<key>`, and during a rotation another one under
 * `<key>-previous`. The operator and `pika up` read every password this way. Pure.
 */

import { findPasswordFault } from "./secret.ts";

export interface SecretKeyRef {
  readonly name: string;
  readonly key: string;
}

/** The values of a Secret as text, by key; undefined if there is no such Secret. */
export type SecretLookup = (name: string) => Readonly<Record<string, string>> | undefined;

/**
 * The passwords that a login accepts: the current one, followed by the previous one during a rotation.
 * Only the current one is written to connection Secrets.
 */
export type Passwords = readonly [string, ...string[]];

export interface SecretFault {
  readonly reason: "SecretNotFound" | "SecretInvalid";
  /** The message names the Secret and the key, and never shows a value. */
  readonly message: string;
}

export type PasswordsResult =
  | { readonly passwords: Passwords; readonly fault?: undefined }
  | { readonly passwords?: undefined; readonly fault: SecretFault };

/** Decodes the base64 values in a Secret's `data` to text. */
export function decodeValues(data: Readonly<Record<string, string>> | undefined): ReturnType<SecretLookup> {
  const decode = ([key, value]: [string, string]) => [key, Buffer.from(value, "base64").toString("utf8")];
  return data && Object.fromEntries(Object.entries(data).map(decode));
}

export function previousKeyOf(key: string): string {
  return `${key}-previous`;
}

/**
 * Reads the current password from the Secret's `key`, and the previous one from `<key>-previous` unless that is empty.
 * Returns a fault if either is invalid. An invalid previous password is not just skipped, because clients may still be using it.
 */
export function readPasswords({ name, key }: SecretKeyRef, lookup: SecretLookup): PasswordsResult {
  const values = lookup(name);
  if (values === undefined) return { fault: { reason: "SecretNotFound", message: `there is no Secret ${name}` } };
  const valueAt = (at: string) => (Object.hasOwn(values, at) ? (values[at] ?? "") : "");
  const [current, previous] = [valueAt(key), valueAt(previousKeyOf(key))];
  if (current === "") {
    return { fault: { reason: "SecretNotFound", message: `Secret ${name} has no value for the key ${key}` } };
  }
  const passwords: Passwords = previous === "" || previous === current ? [current] : [current, previous];
  for (const [index, password] of passwords.entries()) {
    const fault = findPasswordFault(password);
    if (fault === undefined) continue;
    const message = `the value of ${index === 0 ? key : previousKeyOf(key)} in Secret ${name} ${fault}`;
    return { fault: { reason: "SecretInvalid", message } };
  }
  return { passwords };
}
