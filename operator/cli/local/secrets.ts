/**
 * Writes the files that take the place of Kubernetes Secrets in a local cluster:
 * - the TLS certificate that nodes present to clients,
 * - one directory for each `connectionSecret`, with a file per key, like a mounted Secret.
 */

import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { makeDirectory } from "../../../node/base/files/directories.ts";
import { issueCa, issueCertificate } from "../../../node/base/tls/certificate-issuer.ts";
import { createServerCredentials } from "../../../node/base/tls/credentials.ts";
import { bindingEntries } from "../../api/v1alpha1/table/binding.ts";
import { writeClientCertificates } from "./client-certificates.ts";
import type { LocalPlan } from "./plan.ts";
import type { StateDirectory } from "./state-directory.ts";
import type { LocalCertificate } from "./tls.ts";

const DAY_MS = 86_400_000;
const LIFE_MS = 365 * DAY_MS;
/** If the certificate expires within this time, the next `up` or `apply` issues a new CA and certificate. */
const RENEWAL_MS = 30 * DAY_MS;

/**
 * Writes the TLS files, which must happen before the nodes use them.
 * With TLS off, old files are kept, because a node may still be reading them.
 */
export async function writeCertificate(plan: LocalPlan, state: StateDirectory, nowMs: number): Promise<void> {
  if (plan.tls === undefined) return;
  writeClientCertificates(plan.clientCertificates, state);
  const certificate = plan.tls.certificate ?? readTrial(state, plan.host, nowMs) ?? (await issueTrial(plan, nowMs));
  if (plan.tls.certificate === undefined) writeFiles(state, trialDirectory(state), filesOf(certificate));
  writeFiles(state, state.tlsDirectory, filesOf(certificate));
}

/**
 * Writes each connection Secret as a directory of files. Call it only after the nodes have applied the plan's passwords and TLS
 * mode, so that the written credentials work.
 * @param cluster.keptPasswords the tables whose password the plan lacks. Their files stay as they are.
 */
export function writeBindings(
  { host, tables, nodes, tls }: LocalPlan,
  state: StateDirectory,
  { keptPasswords = [] }: { readonly keptPasswords?: readonly string[] } = {},
): void {
  const caFile = join(state.tlsDirectory, "ca.crt");
  const acceptsPlain = tls?.mode === "preferred";
  const secure = tls && { ca: existsSync(caFile) ? readFileSync(caFile, "utf8") : "", acceptsPlain };
  const place = { host, port: nodes[0]?.clientPort ?? 0, tls: secure };
  const logins = tables.flatMap((table) =>
    [table, ...(table.logins ?? [])].map((login) => ({ ...login, omitsSsl: table.connectionSecretOmitsSsl })),
  );
  for (const { name, password, connectionSecret, omitsSsl } of logins) {
    if (connectionSecret === undefined || (password === "" && keptPasswords.includes(name))) continue;
    writeFiles(
      state,
      join(state.bindingsDirectory, connectionSecret),
      bindingEntries({ ...place, table: name, password, omitsSsl }),
    );
  }
  removeOthers(
    state.bindingsDirectory,
    logins.map(({ connectionSecret }) => connectionSecret),
  );
}

/**
 * Returns the directory of the test certificate that `pika up` generates. The directory is kept when the user switches to a
 * certificate from a Secret. So after a switch back, the clients' old CA file is still valid.
 */
function trialDirectory(state: StateDirectory): string {
  return join(state.path, "tls-trial");
}

function readTrial(state: StateDirectory, host: string, nowMs: number): LocalCertificate | undefined {
  const read = (name: string) => readFileSync(join(trialDirectory(state), name), "utf8");
  try {
    const certificate = { cert: read("tls.crt"), key: read("tls.key"), ca: read("ca.crt") };
    if (new X509Certificate(certificate.cert).checkIP(host) === undefined) return undefined;
    return createServerCredentials(certificate).validity.untilMs - nowMs > RENEWAL_MS ? certificate : undefined;
  } catch {
    // The test certificate is missing or damaged, so the caller issues a new one.
    return undefined;
  }
}

/** Issues a test CA and one certificate. The CA's private key is discarded, so the CA can never sign another certificate. */
async function issueTrial({ cluster, host }: LocalPlan, nowMs: number): Promise<LocalCertificate> {
  const validity = { notBeforeMs: nowMs - DAY_MS, notAfterMs: nowMs + LIFE_MS };
  const ca = await issueCa(cluster, validity, "trial");
  const leaf = await issueCertificate(ca, {
    ...validity,
    commonName: cluster,
    names: [...new Set(["localhost", "127.0.0.1", host])],
  });
  return { cert: leaf.certificate, key: leaf.key, ca: ca.certificate };
}

function filesOf({ cert, key, ca }: LocalCertificate): Record<string, string> {
  return { "tls.crt": cert, "tls.key": key, ...(ca === "" ? {} : { "ca.crt": ca }) };
}

function writeFiles(state: StateDirectory, directory: string, files: Readonly<Record<string, string>>): void {
  makeDirectory(directory);
  for (const [name, text] of Object.entries(files)) state.replace(join(directory, name), text);
  removeOthers(directory, Object.keys(files));
}

function removeOthers(directory: string, kept: readonly (string | undefined)[]): void {
  for (const name of existsSync(directory) ? readdirSync(directory) : []) {
    if (!kept.includes(name)) rmSync(join(directory, name), { recursive: true, force: true });
  }
}
