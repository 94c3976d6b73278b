/**
 * Validates the PEM certificates with which a cluster's processes authenticate each other, and turns them into socket options.
 * Refuses: text that is not PEM, a key that does not match its certificate, and a certificate whose CA is not in the bundle.
 * So a half-renewed set of files is never used. An expired certificate is accepted here, and fails at the handshake.
 */

import { constants, createPrivateKey, X509Certificate } from "node:crypto";
import {
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
  type TlsOptions,
} from "node:tls";
import { messageOf, OperatingError } from "../errors.ts";
import type { ValidityPeriod } from "./validity.ts";

/** PEM texts. */
export interface TlsMaterial {
  /** The CAs that are trusted for the other side's certificate. There are several during a CA rotation. */
  readonly ca: string;
  /** This side's certificate, followed by any intermediate CAs. If absent, no certificate is presented. */
  readonly cert?: string;
  /** The private key. It is set exactly if `cert` is. */
  readonly key?: string;
}

/** The names of the three PEM texts in error messages: file paths, or the keys of a Secret. */
export interface TlsMaterialNames {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface TlsCredentials {
  readonly material: TlsMaterial;
  /** The context for outgoing connections. Servers use `listenerSettings` instead. */
  readonly context: SecureContext;
  /** The validity period of this side's certificate, or undefined if there is no certificate. */
  readonly validity: ValidityPeriod | undefined;
}

/** Provides the credentials for new connections. They change when the certificate files do. */
export interface TlsSource {
  readonly current: TlsCredentials;
  /** Calls `run` after each change. Returns a function that unsubscribes. */
  onRenewed(run: () => void): () => void;
}

/** Both ends are Pika processes, so only TLS 1.3 is allowed. All three ciphers are strong, so the cheapest comes first. */
const PROTOCOL: SecureContextOptions = {
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256",
};
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const DEFAULT_NAMES: TlsMaterialNames = { ca: "ca.crt", cert: "tls.crt", key: "tls.key" };
/** The handshake timeout. A real handshake takes milliseconds, so this only cuts off stalled connections. */
const HANDSHAKE_MS = 5000;
/** The most intermediate CAs allowed between a certificate and its trusted CA. */
const MAX_INTERMEDIATES = 8;

/**
 * Validates the PEM texts of the CA bundle, certificate and key, and builds credentials from them.
 * @throws OperatingError `BadCertificate`. Its message names the invalid input and the remedy.
 */
export function createTlsCredentials(material: TlsMaterial, names: TlsMaterialNames = DEFAULT_NAMES): TlsCredentials {
  const authorities = parseCertificates(material.ca, names.ca);
  // Re-encode the bundle. Our parser accepts certificates without a line break between them, but OpenSSL does not.
  const ca = authorities.map((authority) => authority.toString()).join("");
  for (const authority of authorities) {
    if (!authority.ca) throw bad(names.ca, `holds ${nameOf(authority)}, which is not a CA certificate`);
  }
  const { cert, key } = material;
  if ((cert === undefined) !== (key === undefined)) {
    throw bad(cert === undefined ? names.cert : names.key, "is missing: certificate and key go together");
  }
  let validity: TlsCredentials["validity"];
  if (cert !== undefined && key !== undefined) {
    const [leaf, ...intermediates] = parseCertificates(cert, names.cert) as [X509Certificate, ...X509Certificate[]];
    checkKey(leaf, key, names);
    checkChain({ leaf, intermediates, authorities }, names);
    validity = { fromMs: leaf.validFromDate.getTime(), untilMs: leaf.validToDate.getTime() };
  }
  try {
    const whole = { ...material, ca };
    return { material: whole, context: createSecureContext({ ...PROTOCOL, ...whole }), validity };
  } catch (cause) {
    throw bad(names.cert, `cannot be used: ${messageOf(cause)}`, cause);
  }
}

/**
 * Returns the server options for internal TLS. A client certificate is requested, but the listener must check it itself, so that
 * it can send a refused caller the reason. Sessions are not resumed, so every connection is verified.
 */
export function listenerSettings({ material }: TlsCredentials): TlsOptions {
  return {
    ...PROTOCOL,
    ...material,
    requestCert: true,
    rejectUnauthorized: false,
    secureOptions: constants.SSL_OP_NO_TICKET,
    handshakeTimeout: HANDSHAKE_MS,
  };
}

/**
 * Creates the credentials that a server presents to external clients. Without `ca`, any issuer is accepted.
 * With `ca`, the certificate must be issued by one of those CAs, or be one of them.
 * @throws OperatingError `BadCertificate` that names the faulty PEM text.
 */
export function createServerCredentials(
  { cert, key, ca = "" }: { readonly cert: string; readonly key: string; readonly ca?: string | undefined },
  names: TlsMaterialNames = DEFAULT_NAMES,
): TlsCredentials & { readonly leaf: X509Certificate; readonly validity: ValidityPeriod } {
  const [leaf, ...intermediates] = parseCertificates(cert, names.cert) as [X509Certificate, ...X509Certificate[]];
  checkKey(leaf, key, names);
  const authorities = ca === "" ? [leaf] : parseCertificates(ca, names.ca);
  if (!authorities.some(({ raw }) => raw.equals(leaf.raw))) checkChain({ leaf, intermediates, authorities }, names);
  const validity = { fromMs: leaf.validFromDate.getTime(), untilMs: leaf.validToDate.getTime() };
  try {
    return { material: { ca, cert, key }, context: createSecureContext({ cert, key }), validity, leaf };
  } catch (cause) {
    throw bad(names.cert, `cannot be used: ${messageOf(cause)}`, cause);
  }
}

/**
 * Returns the server options for a port with external clients. TLS 1.2 is allowed, because many clients lack 1.3.
 * Renegotiation is off, so that no client can make the thread repeat handshakes.
 * With `material.ca`, clients are asked for a certificate, and the listener must check it with `findClientFault`.
 * Sessions are not resumed then, because a resumed session would skip that check.
 */
export function serverSettings({ material: { ca, cert, key } }: TlsCredentials, handshakeTimeout: number): TlsOptions {
  const { SSL_OP_NO_RENEGOTIATION, SSL_OP_NO_TICKET } = constants;
  const settings: TlsOptions = {
    cert,
    key,
    minVersion: "TLSv1.2",
    secureOptions: SSL_OP_NO_RENEGOTIATION,
    handshakeTimeout,
  };
  if (ca === "") return settings;
  const secureOptions = SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET;
  return { ...settings, ca, requestCert: true, rejectUnauthorized: false, secureOptions };
}

/**
 * Checks the CAs that may issue client certificates, and returns them in the form that OpenSSL reads.
 * @throws OperatingError `BadCertificate` that begins with `name`.
 */
export function readClientAuthorities(text: string, name: string): string {
  const fail = (_name: string, problem: string, cause?: unknown) =>
    new OperatingError("BadCertificate", `${name} ${problem}`, { data: { name }, cause });
  const authorities = parseCertificates(text, name, fail);
  const leaf = authorities.find(({ ca }) => !ca);
  if (leaf) throw fail(name, `holds ${nameOf(leaf)}, which is not a CA certificate`);
  // Without a root CA in the bundle, OpenSSL would refuse every client.
  if (!authorities.some((authority) => authority.checkIssued(authority))) {
    throw fail(name, "holds only intermediate CAs: add their root CA");
  }
  return authorities.map((authority) => authority.toString()).join("");
}

/** Returns the certificates that a client has presented, as PEM, with its own first. */
export function readPeerChain(socket: TLSSocket): string {
  let chain = "";
  for (let one = socket.getPeerX509Certificate(); one !== undefined; one = one.issuerCertificate)
    chain += one.toString();
  return chain;
}

/**
 * Returns a function that says whether a chain of `readPeerChain` leads to one of the CAs in `ca`.
 * The function checks each distinct chain once, because many connections share one.
 */
export function createChainCheck(ca: string): (chain: string) => boolean {
  const authorities = parseCertificates(ca, DEFAULT_NAMES.ca);
  const verdicts = new Map<string, boolean>();
  const check = (chain: string) => {
    const [leaf, ...intermediates] = (chain.match(CERTIFICATE) ?? []).map((block) => new X509Certificate(block));
    return leaf !== undefined && findUntrusted({ leaf, intermediates, authorities }) === undefined;
  };
  return (chain) => {
    const isTrusted = verdicts.get(chain) ?? check(chain);
    verdicts.set(chain, isTrusted);
    return isTrusted;
  };
}

/** One set of credentials that never changes. @throws OperatingError `BadCertificate`. */
export function fixedTls(material: TlsMaterial, names?: TlsMaterialNames): TlsSource {
  return { current: createTlsCredentials(material, names), onRenewed: () => () => {} };
}

function parseCertificates(text: string, name: string, fail = bad): X509Certificate[] {
  const blocks = text.match(CERTIFICATE) ?? [];
  if (blocks.length === 0 || blocks.length !== text.split("-----BEGIN ").length - 1) {
    throw fail(name, 'is not PEM of certificates: "-----BEGIN CERTIFICATE-----" to "-----END CERTIFICATE-----"');
  }
  return blocks.map((block, i) => {
    try {
      return new X509Certificate(block);
    } catch (cause) {
      throw fail(name, `has a certificate that cannot be read, number ${i + 1}: ${messageOf(cause)}`, cause);
    }
  });
}

function checkKey(leaf: X509Certificate, key: string, names: TlsMaterialNames): void {
  let fits: boolean;
  try {
    fits = leaf.checkPrivateKey(createPrivateKey(key));
  } catch (cause) {
    throw bad(names.key, `is not a PEM private key: ${messageOf(cause)}`, cause);
  }
  if (!fits) throw bad(names.key, `is not the key of ${names.cert}`);
}

interface Chain {
  readonly leaf: X509Certificate;
  readonly intermediates: readonly X509Certificate[];
  readonly authorities: readonly X509Certificate[];
}

function checkChain(chain: Chain, names: TlsMaterialNames): void {
  const last = findUntrusted(chain);
  if (last) throw bad(names.cert, `was not issued by a CA in ${names.ca} (issuer: ${oneLine(last.issuer)})`);
}

/** Returns the certificate at which the chain ends without reaching a CA, or undefined if it reaches one. */
function findUntrusted(chain: Chain): X509Certificate | undefined {
  let last = chain.leaf;
  for (let depth = 0; depth <= MAX_INTERMEDIATES; depth++) {
    if (chain.authorities.some((authority) => isIssuedBy(last, authority))) return undefined;
    const next = chain.intermediates.find((candidate) => candidate !== last && isIssuedBy(last, candidate));
    if (next === undefined) break;
    last = next;
  }
  return last;
}

function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

function nameOf(certificate: X509Certificate): string {
  return oneLine(certificate.subject);
}

function oneLine(name: string): string {
  return name.replaceAll("\n", ", ");
}

function bad(name: string, problem: string, cause?: unknown): OperatingError {
  return new OperatingError(
    "BadCertificate",
    `${name} ${problem}; expected ca.crt, tls.crt and tls.key (PEM) that were issued together`,
    { data: { name }, cause },
  );
}
