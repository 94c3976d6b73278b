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
/** What WebCrypto makes; Node's types do not name it. */
interface KeyPair {
  readonly publicKey: CryptoKey;
  readonly privateKey: CryptoKey;
}

const DAY_MS = 86_400_000;

export interface TestCertificate {
  /** PEM. */
  readonly cert: string;
  /** PEM, PKCS #8. */
  readonly key: string;
}

export interface TestLeaf {
  /** Names of hosts that it is good for, instead of localhost and 127.0.0.1. */
  readonly names?: readonly string[];
  /** Addresses that it is good for, and no names, as kubeadm makes etcd's. */
  readonly addresses?: readonly string[];
  /** Days from now, a day before and after by default. */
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

  /** What a process of the cluster has: this authority's certificate, a leaf and its key. */
  async identity(name: string, leaf: TestLeaf = {}): Promise<TestCertificate & { readonly ca: string }> {
    return { ca: this.ca, ...(await this.issue(name, leaf)) };
  }

  /** PEM of the authority's own certificate. */
  get ca(): string {
    return this.#certificate.toString("pem");
  }

  /** PEM, PKCS #8, of its own key. */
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
