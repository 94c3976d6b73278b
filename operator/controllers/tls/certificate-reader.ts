/**
 * Parses the Secrets of the certificates that the operator issues: it checks the PEM, matches keys to certificates, and finds each issuer.
 * Each version of a Secret is parsed once. Invalid contents never throw, and are reported in the result instead.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { messageOf } from "../../../node/base/errors.ts";
import { controllerUidOf, type KubeObject, keyOf } from "../../kube/core/api-object.ts";
import type { Secret } from "../../kube/secret-reader.ts";
import { type SecretTexts, toCanonicalName } from "../../resources/certificates.ts";
import { CA_BUNDLE_SINCE, type CertificateRole, CLUSTER_LABEL, PREVIOUS_UNTIL } from "../../resources/child-names.ts";
import {
  type CaFacts,
  type CertificateFacts,
  joinNames,
  type KnownCa,
  type RoleFacts,
} from "./core/certificate-facts.ts";

/** A Secret's values, decoded from base64 to text. */
export function textsOf({ data }: Secret): SecretTexts {
  const entries = Object.entries(data ?? {}).map(([key, value]) => [
    key,
    Buffer.from(value, "base64").toString("utf8"),
  ]);
  return Object.fromEntries(entries) as Record<string, string>;
}

/** Splits a PEM text into its certificates. @throws if the text has no certificate, or has an invalid one. */
export function splitPem(text: string): readonly string[] {
  const found = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (!found) throw new Error("it has no certificate");
  return found.map((pem) => `${pem}\n`);
}

function readCertificates(text: string): readonly X509Certificate[] {
  return splitPem(text).map((pem) => new X509Certificate(pem));
}

function factsOf(certificate: X509Certificate): CertificateFacts {
  return {
    fingerprint: fingerprintOf(certificate),
    notBeforeMs: certificate.validFromDate.getTime(),
    notAfterMs: certificate.validToDate.getTime(),
  };
}

function fingerprintOf({ fingerprint256 }: X509Certificate): string {
  return fingerprint256.replaceAll(":", "").toLowerCase();
}

interface ReadSecret {
  /**
   * The version of the CA's Secret with which `facts` were computed. If that Secret changes, the role's Secret is parsed again,
   * because the certificate's issuer may be found only in the CA's Secret.
   */
  readonly beside: Secret | undefined;
  readonly facts: CaFacts | RoleFacts;
}

export class CertificateReader {
  /** Caches the parse result of each Secret object. A changed Secret arrives as a new object, and so is parsed again. */
  readonly #known = new WeakMap<Secret, ReadSecret>();

  /**
   * Parses the CA's Secret.
   * @param owner the PikaCluster that must control the Secret.
   * @param isRetained whether the Secret may instead have no controller, and the cluster's label.
   */
  ca(secret: Secret | undefined, owner: KubeObject, isRetained = false): CaFacts {
    if (!secret) return { kind: "Absent", version: undefined };
    const isLabelled = secret.metadata.labels?.[CLUSTER_LABEL] === owner.metadata.name;
    const isLeft = isRetained && isLabelled && controllerUidOf(secret) === undefined;
    const foreign = isLeft ? undefined : describeForeign(secret, owner);
    if (foreign) return { kind: "Foreign", message: foreign };
    const known = this.#known.get(secret);
    const facts = (known?.facts as CaFacts | undefined) ?? readCa(secret);
    this.#known.set(secret, { beside: undefined, facts });
    return facts;
  }

  /**
   * Parses the Secret with a role's certificate.
   * @param beside the CA's Secret.
   */
  role(
    role: CertificateRole,
    secret: Secret | undefined,
    { owner, beside }: { readonly owner: KubeObject; readonly beside: Secret | undefined },
  ): RoleFacts {
    if (!secret) return { role, kind: "Absent" };
    const foreign = describeForeign(secret, owner);
    if (foreign) return { role, kind: "Foreign", message: foreign };
    const known = this.#known.get(secret);
    const facts = known && known.beside === beside ? (known.facts as RoleFacts) : readRole(role, secret, beside);
    this.#known.set(secret, { beside, facts });
    return facts;
  }
}

function describeForeign(secret: Secret, owner: KubeObject): string | undefined {
  if (controllerUidOf(secret) === owner.metadata.uid) return undefined;
  return `Secret ${keyOf(secret)} does not belong to this PikaCluster and is left unchanged: delete or rename it`;
}

function readCa(secret: Secret): CaFacts {
  const texts = textsOf(secret);
  const version = secret.metadata.resourceVersion ?? "";
  if (Object.values(texts).every((text) => text === "")) return { kind: "Absent", version };
  try {
    return { kind: "Known", version, ...readCas(texts, secret.metadata.annotations ?? {}) };
  } catch (error) {
    const remedy = "restore the Secret, or delete it to get a new CA";
    return { kind: "Malformed", message: `Secret ${keyOf(secret)}: ${messageOf(error)}; ${remedy}` };
  }
}

function readCas(texts: SecretTexts, annotations: Readonly<Record<string, string>>): Omit<KnownCa, "kind" | "version"> {
  const current = readOne(texts, "ca");
  if (!current) throw new Error("ca.crt is missing");
  const next = readOne(texts, "next");
  const previous = readOne(texts, "previous");
  if (!current.hasKey && !next) throw new Error("ca.key is missing");
  if (next && !next.hasKey) throw new Error("next.key is missing");
  const until = Date.parse(annotations[PREVIOUS_UNTIL] ?? "");
  return { current, next, previous, previousUntilMs: Number.isNaN(until) ? undefined : until };
}

/** Parses the CA certificate `<name>.crt`, and checks that `<name>.key`, if present, matches it. */
function readOne(texts: SecretTexts, name: string): (CertificateFacts & { readonly hasKey: boolean }) | undefined {
  const text = texts[`${name}.crt`];
  const key = texts[`${name}.key`];
  if (text === undefined && key === undefined) return undefined;
  try {
    const [certificate, ...more] = readCertificates(text ?? "");
    if (!certificate || more.length > 0) throw new Error("it must be one certificate");
    if (!certificate.ca) throw new Error("it is not a CA certificate");
    if (!certificate.verify(certificate.publicKey)) throw new Error("it is not self-signed");
    if (key !== undefined) checkKey(certificate, name, key);
    return { ...factsOf(certificate), hasKey: key !== undefined };
  } catch (error) {
    throw new Error(`${name}.crt: ${messageOf(error)}`, { cause: error });
  }
}

function checkKey(certificate: X509Certificate, name: string, text: string): void {
  const key = createPrivateKey(text);
  if (!certificate.checkPrivateKey(key)) throw new Error(`${name}.key does not belong to it`);
  const isOurKind = key.asymmetricKeyDetails?.namedCurve === "prime256v1" && text.includes("BEGIN PRIVATE KEY");
  if (!isOurKind) throw new Error(`${name}.key must be an ECDSA P-256 key in PKCS #8 format`);
}

function readRole(role: CertificateRole, secret: Secret, ca: Secret | undefined): RoleFacts {
  const texts = textsOf(secret);
  const since = Date.parse(secret.metadata.annotations?.[CA_BUNDLE_SINCE] ?? "");
  const bundle = tryTo(() => readCertificates(texts["ca.crt"] ?? ""));
  const besides = ["ca.crt", "next.crt", "previous.crt"].flatMap((key) => {
    const text = ca && textsOf(ca)[key];
    return text === undefined ? [] : (tryTo(() => readCertificates(text)) ?? []);
  });
  return {
    role,
    kind: "Known",
    version: secret.metadata.resourceVersion ?? "",
    bundle: bundle?.map(factsOf),
    bundleSinceMs: Number.isNaN(since) ? 0 : since,
    certificate: tryTo(() => readCertificate(texts, [...besides, ...(bundle ?? [])])),
  };
}

function readCertificate(texts: SecretTexts, caBundle: readonly X509Certificate[]) {
  const [certificate] = readCertificates(texts["tls.crt"] ?? "");
  if (!certificate?.checkPrivateKey(createPrivateKey(texts["tls.key"] ?? ""))) {
    throw new Error("tls.key does not belong to tls.crt");
  }
  const issuer = caBundle.find((one) => certificate.checkIssued(one) && certificate.verify(one.publicKey));
  const names = (certificate.subjectAltName ?? "").split(", ").flatMap((name) => {
    const [, value = ""] = /^(?:DNS|IP Address):(.*)$/.exec(name) ?? [];
    return value === "" ? [] : [value];
  });
  return {
    ...factsOf(certificate),
    issuer: issuer && fingerprintOf(issuer),
    names: joinNames(names.map(toCanonicalName)),
  };
}

function tryTo<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
