/**
 * Parses the Secrets of client TLS: the certificate that nodes present, and the CAs that verify clients.
 * Each version of a Secret is parsed once.
 */

import { isIP } from "node:net";
import { messageOf } from "../../../node/base/errors.ts";
import { createServerCredentials, readClientAuthorities } from "../../../node/base/tls/credentials.ts";
import type { SecretKeyRef } from "../../api/v1alpha1/passwords.ts";
import type { Secret } from "../../kube/secret-reader.ts";
import { type ClusterPlace, clientHosts } from "../../resources/certificates.ts";
import { textsOf } from "./certificate-reader.ts";
import type { ClientCas, ClientCertificate } from "./core/client-certificate-facts.ts";

export class ClientCertificateReader {
  /** The parse results. They contain nothing cluster-specific, because two clusters may name the same Secret. */
  readonly #parsed = new WeakMap<Secret, ReturnType<typeof parse>>();
  readonly #caBundle = new WeakMap<Secret, Map<string, ClientCas>>();

  /**
   * Parses the CAs that verify client certificates.
   * @param secret the Secret that `ref` names, or undefined if it does not exist.
   */
  readCas(secret: Secret | undefined, ref: SecretKeyRef): ClientCas {
    if (!secret) return { reason: "SecretNotFound", message: `there is no Secret ${ref.name}` };
    const byKey = this.#caBundle.get(secret) ?? new Map<string, ClientCas>();
    const caBundle = byKey.get(ref.key) ?? parseCas(secret, ref);
    this.#caBundle.set(secret, byKey.set(ref.key, caBundle));
    return caBundle;
  }

  read(secret: Secret, place: ClusterPlace): ClientCertificate {
    const parsed = this.#parsed.getOrInsertComputed(secret, () => parse(secret));
    if (typeof parsed === "string") return { kind: "Bad", fault: parsed };
    const { leaf, validity, texts } = parsed;
    // Ignore the certificate's subject, because clients check only the subject alternative names.
    const host = clientHosts(place).find((name) => leaf.checkHost(name, { subject: "never" }) !== undefined);
    return { kind: "Good", validity, host, texts };
  }

  /** The `hosts` that the Secret's certificate does not cover. Empty if the certificate is unusable. */
  findUncovered(secret: Secret, hosts: readonly string[]): string[] {
    const parsed = this.#parsed.get(secret) ?? parse(secret);
    if (typeof parsed === "string") return [];
    const { leaf } = parsed;
    // checkIP throws if its argument is not an IP address.
    const check = (host: string) =>
      isIP(host) ? leaf.checkIP(host) : leaf.checkHost(host.replace(/^\*/, "any"), { subject: "never" });
    return hosts.filter((host) => check(host) === undefined);
  }
}

function parseCas(secret: Secret, { name, key }: SecretKeyRef): ClientCas {
  const text = textsOf(secret)[key];
  if (!text) return { reason: "SecretNotFound", message: `Secret ${name} has no value for the key ${key}` };
  try {
    return readClientAuthorities(text, `the value of ${key} in Secret ${name}`);
  } catch (error) {
    return { reason: "SecretInvalid", message: messageOf(error) };
  }
}

/** Parses a TLS Secret. Returns an error message if the Secret is unusable. */
function parse(secret: Secret) {
  const { "tls.crt": cert = "", "tls.key": key = "", "ca.crt": ca = "" } = textsOf(secret);
  if (cert === "" || key === "") return `there is no value for the key ${cert === "" ? "tls.crt" : "tls.key"}`;
  try {
    const { leaf, validity } = createServerCredentials({ cert, key, ca });
    return { leaf, validity, texts: { "tls.crt": cert, "tls.key": key, "ca.crt": ca } };
  } catch (error) {
    return messageOf(error);
  }
}
