/** A CA for tests. By default, its certificates are valid for 127.0.0.1 and localhost. */

import "reflect-metadata";
import {
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  type X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
/** The result of WebCrypto's `generateKey`. Node's type definitions have no global name for it. */
interface KeyPair {
  readonly publicKey: CryptoKey;
  readonly privateKey: CryptoKey;
}

const DAY_MS = 86_400_000;

export interface TestCertificate {
  /** The certificate, as PEM. */
  readonly cert: string;
  /** The private key, as PKCS #8 PEM. */
  readonly key: string;
}

export interface TestLeaf {
  /** The DNS names that the certificate is valid for, instead of localhost and 127.0.0.1. */
  readonly names?: readonly string[];
  /** The IP addresses that the certificate is valid for. It then has no DNS names, like the etcd certificates of kubeadm. */
  readonly addresses?: readonly string[];
  /** The start and the end of the validity period, in days from now. The defaults are -1 and 1. */
  readonly fromDays?: number;
  readonly untilDays?: number;
}

export class TestCa {
  readonly #certificate: X509Certificate;
  readonly #keys: KeyPair;
  #serial = 1;

  private constructor(certificate: X509Certificate, keys: KeyPair) {
    this.#certificate = certificate;
    this.#keys = keys;
  }

  static async create(name: string, life: Pick<TestLeaf, "fromDays" | "untilDays"> = {}): Promise<TestCa> {
    const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
    const certificate = await X509CertificateGenerator.createSelfSigned({
      serialNumber: "01",
      name: `CN=${name}`,
      ...validity(life.fromDays, life.untilDays),
      signingAlgorithm: ALGORITHM,
      keys,
      extensions: [new BasicConstraintsExtension(true, 1, true)],
    });
    return new TestCa(certificate, keys);
  }

  /** Creates an intermediate CA below this one. */
  async createIntermediate(name: string): Promise<TestCa> {
    const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
    const certificate = await X509CertificateGenerator.create({
      serialNumber: `0${++this.#serial}`,
      subject: `CN=${name}`,
      issuer: this.#certificate.subject,
      ...validity(),
      signingAlgorithm: ALGORITHM,
      publicKey: keys.publicKey,
      signingKey: this.#keys.privateKey,
      extensions: [new BasicConstraintsExtension(true, 0, true)],
    });
    return new TestCa(certificate, keys);
  }

  /** Issues the TLS files that a cluster process needs: the CA's certificate, a new leaf certificate and its private key. */
  async identity(name: string, leaf: TestLeaf = {}): Promise<TestCertificate & { readonly ca: string }> {
    return { ca: this.ca, ...(await this.issue(name, leaf)) };
  }

  /** The CA's own certificate, as PEM. */
  get ca(): string {
    return this.#certificate.toString("pem");
  }

  /** Returns the CA's private key as PKCS #8 PEM. */
  async key(): Promise<string> {
    return PemConverter.encode(await crypto.subtle.exportKey("pkcs8", this.#keys.privateKey), "PRIVATE KEY");
  }

  async issue(name: string, leaf: TestLeaf = {}): Promise<TestCertificate> {
    const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
    const certificate = await X509CertificateGenerator.create({
      serialNumber: `0${++this.#serial}`,
      subject: `CN=${name}`,
      issuer: this.#certificate.subject,
      ...validity(leaf.fromDays, leaf.untilDays),
      signingAlgorithm: ALGORITHM,
      publicKey: keys.publicKey,
      signingKey: this.#keys.privateKey,
      extensions: [
        new SubjectAlternativeNameExtension(
          leaf.addresses?.map((value) => ({ type: "ip", value })) ??
            leaf.names?.map((value) => ({ type: "dns", value })) ?? [
              { type: "ip", value: "127.0.0.1" },
              { type: "dns", value: "localhost" },
            ],
        ),
        new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth]),
      ],
    });
    const key = await crypto.subtle.exportKey("pkcs8", keys.privateKey);
    return { cert: certificate.toString("pem"), key: PemConverter.encode(key, "PRIVATE KEY") };
  }
}

function validity(fromDays = -1, untilDays = 1): { notBefore: Date; notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now + fromDays * DAY_MS), notAfter: new Date(now + untilDays * DAY_MS) };
}
