/**
 * Creates a test cluster's certificates with openssl: one CA, and leaf certificates for servers and clients.
 * All are valid for 30 days.
 */

import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

const execute = promisify(execFile);

/** A leaf certificate. Kubernetes takes `commonName` as the user name, and `organization` as the group. */
export interface Leaf {
  /** The base name of the files `<name>.crt` and `<name>.key`. */
  readonly name: string;
  readonly commonName: string;
  readonly organization?: string;
  /** Subject alternative names as openssl writes them: `DNS:localhost`, `IP:127.0.0.1`. */
  readonly names?: readonly string[];
}

const NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
/**
 * The CA has an RSA key because RSA signatures are fast to verify.
 * The API server verifies one for each request with a client certificate.
 */
const NEW_CA_KEY = ["-newkey", "rsa:2048", "-nodes"];

export class CertificateFolder {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  path(file: string): string {
    return join(this.#folder, file);
  }

  /** Creates `ca.crt`, `ca.key`, and the key pair `service-accounts.{key,pub}` that signs service account tokens. */
  async createCa(): Promise<void> {
    const files = ["-keyout", this.path("ca.key"), "-out", this.path("ca.crt")];
    const usage = ["-addext", "keyUsage=critical,keyCertSign,cRLSign"];
    await Promise.all([
      execute("openssl", [
        "req",
        "-x509",
        ...NEW_CA_KEY,
        ...files,
        ...usage,
        "-days",
        "30",
        "-subj",
        "/CN=test-cluster",
      ]),
      this.#createKeyPair("service-accounts"),
    ]);
  }

  async #createKeyPair(name: string): Promise<void> {
    const key = this.path(`${name}.key`);
    await execute("openssl", ["ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", key]);
    await execute("openssl", ["ec", "-in", key, "-pubout", "-out", this.path(`${name}.pub`)]);
  }

  /** Issues the leaf certificates concurrently. */
  async issue(leaves: readonly Leaf[]): Promise<void> {
    await Promise.all(leaves.map((leaf) => this.#issueOne(leaf)));
  }

  async #issueOne({ name, commonName, organization, names = [] }: Leaf): Promise<void> {
    const subject = organization === undefined ? `/CN=${commonName}` : `/O=${organization}/CN=${commonName}`;
    const files = ["-keyout", this.path(`${name}.key`), "-out", this.path(`${name}.crt`)];
    const authority = ["-CA", this.path("ca.crt"), "-CAkey", this.path("ca.key"), "-days", "30"];
    const extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", "extendedKeyUsage=serverAuth,clientAuth"];
    if (names.length > 0) extensions.push("-addext", `subjectAltName=${names.join(",")}`);
    await execute("openssl", ["req", "-x509", ...NEW_KEY, ...files, ...authority, ...extensions, "-subj", subject]);
  }

  /** Returns a kubeconfig with the leaf's certificate, its key and the CA embedded. The text is JSON, which is valid YAML. */
  async kubeconfig(leaf: string, server: string): Promise<string> {
    const read = async (file: string): Promise<string> => (await readFile(this.path(file))).toString("base64");
    const user = {
      "client-certificate-data": await read(`${leaf}.crt`),
      "client-key-data": await read(`${leaf}.key`),
    };
    const config = {
      apiVersion: "v1",
      kind: "Config",
      clusters: [{ name: "test", cluster: { server, "certificate-authority-data": await read("ca.crt") } }],
      users: [{ name: leaf, user }],
      contexts: [{ name: "test", context: { cluster: "test", user: leaf } }],
      "current-context": "test",
    };
    return `${JSON.stringify(config, undefined, 2)}\n`;
  }
}
