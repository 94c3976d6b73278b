/**
 * Issues CAs and certificates with @peculiar/x509 over WebCrypto: ECDSA on P-256, keys as PKCS #8. It stores nothing.
 * The library is loaded on first use, because it takes 25 MB and is needed only a few times a year.
 */

import { isIP } from "node:net";
import { randomHex } from "../auth/mac.ts";

export interface Issued {
  /** PEM. */
  readonly certificate: string;
  readonly key: string;
}

export interface Validity {
  /** Milliseconds since 1970. A certificate stores only whole seconds. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

export interface CertificateOrder extends Validity {
  readonly commonName: string;
  /** The subject alternative names: hosts, wildcards and IP addresses. Empty for a client-only certificate. */
  readonly names: readonly string[];
}

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

async function loadLibrary() {
  await import("reflect-metadata");
  return import("@peculiar/x509");
}

/**
 * Issues a self-signed CA. Its subject is unique, because verification looks up issuers by name.
 * @param name the cluster's name.
 */
export async function issueCa(name: string, validity: Validity, purpose = "inner"): Promise<Issued> {
  const { notBeforeMs, notAfterMs } = validity;
  const x509 = await loadLibrary();
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const serialNumber = newSerial();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber,
    name: `CN=${name} ${purpose} authority ${serialNumber.slice(0, 8)}`,
    notBefore: new Date(notBeforeMs),
    notAfter: new Date(notAfterMs),
    signingAlgorithm: ALGORITHM,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { certificate: `${certificate.toString("pem")}\n`, key: await exportKey(keys.privateKey) };
}

/** Issues a certificate for servers and clients. @param by the signing CA, as PEM. */
export async function issueCertificate(by: Issued, order: CertificateOrder): Promise<Issued> {
  const x509 = await loadLibrary();
  const issuer = new x509.X509Certificate(by.certificate);
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const isServer = order.names.length > 0;
  const names = order.names.map((value) => ({ type: isIP(value) ? ("ip" as const) : ("dns" as const), value }));
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: newSerial(),
    subject: `CN=${order.commonName}`,
    issuer: issuer.subject,
    notBefore: new Date(order.notBeforeMs),
    notAfter: new Date(order.notAfterMs),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: await importKey(by.key),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(isServer ? [serverAuth, clientAuth] : [clientAuth]),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ...(isServer ? [new x509.SubjectAlternativeNameExtension(names)] : []),
    ],
  });
  return { certificate: `${certificate.toString("pem")}\n`, key: await exportKey(keys.privateKey) };
}

/**
 * Returns a random 16-byte certificate serial number in hex. The first digit is fixed, so that the number is positive and has no
 * leading zero (RFC 5280, 4.1.2.2).
 */
function newSerial(): string {
  return `5${randomHex(16).slice(1)}`;
}

async function exportKey(key: CryptoKey): Promise<string> {
  const bytes = Buffer.from(await crypto.subtle.exportKey("pkcs8", key)).toString("base64");
  const lines = bytes.match(/.{1,64}/g) ?? [];
  return `-----BEGIN PRIVATE KEY-----\n${lines.join("\n")}\n-----END PRIVATE KEY-----\n`;
}

function importKey(pem: string): Promise<CryptoKey> {
  const bytes = Buffer.from(pem.replaceAll(/-----[^-]+-----/g, ""), "base64");
  return crypto.subtle.importKey("pkcs8", bytes, ALGORITHM, false, ["sign"]);
}
