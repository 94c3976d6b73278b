/** Checks the issued certificates with real node:tls handshakes, and with openssl if it is installed. */

import { execFile } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { connect, createServer } from "node:tls";
import { promisify } from "node:util";
import { beforeAll, describe, expect, test } from "vitest";
import { type Issued, issueCa, issueCertificate } from "../../../../node/base/tls/certificate-issuer.ts";
import { certificateNames, etcdClientName, etcdPeerName } from "../../../../operator/resources/certificates.ts";
import type { CertificateRole } from "../../../../operator/resources/child-names.ts";
import { canRun } from "../../../support/not-run.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const DAY_MS = 86_400_000;
const PLACE = { namespace: "team", name: "demo", clusterDomain: "cluster.local" };
const nowMs = Date.now();
const validity = { notBeforeMs: nowMs - 3_600_000, notAfterMs: nowMs + 90 * DAY_MS };

let authority: Issued;
let other: Issued;
const issue = (role: CertificateRole, by: Issued, over: Partial<typeof validity> = {}) =>
  issueCertificate(by, { commonName: `demo-${role}`, names: certificateNames(PLACE, role), ...validity, ...over });

beforeAll(async () => {
  [authority, other] = await Promise.all([issueCa("demo", validity), issueCa("demo", validity)]);
});

/** Runs a mutual TLS handshake. Returns the client's name as the server sees it, or the reason why one side refused. */
async function shakeHands(call: {
  readonly server: Issued;
  readonly client: Issued;
  readonly ca: string;
  readonly servername: string;
}): Promise<string> {
  const { server, client, ca, servername } = call;
  // With `rejectUnauthorized`, the server would close the connection without sending the reason.
  const asks = { requestCert: true, rejectUnauthorized: false };
  const listener = createServer({ cert: server.certificate, key: server.key, ca, ...asks }, (socket) => {
    socket.end(socket.authorized ? String(socket.getPeerCertificate().subject.CN) : `${socket.authorizationError}`);
  });
  listener.listen(0, "127.0.0.1");
  await once(listener, "listening");
  const { port } = listener.address() as AddressInfo;
  const socket = connect({ host: "127.0.0.1", port, servername, ca, cert: client.certificate, key: client.key });
  try {
    return await new Promise<string>((resolve) => {
      socket.once("data", (chunk) => resolve(chunk.toString()));
      socket.once("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    });
  } finally {
    socket.destroy();
    listener.close();
  }
}

const NODE_HOST = "demo-nodes-0.demo-nodes.team.svc.cluster.local";

describe("a TLS handshake with issued certificates", () => {
  test.each<[CertificateRole, CertificateRole, string]>([
    ["node", "node", NODE_HOST],
    ["node", "node", "demo-nodes-17.demo-nodes.team.svc"],
    ["manager", "node", "demo-manager-0.demo-manager.team.svc.cluster.local"],
    ["manager", "operator", "demo-manager-2.demo-manager.team.svc.cluster.local"],
    ["etcd", "manager", "demo-etcd-1.demo-etcd.team.svc.cluster.local"],
    ["etcd", "etcd", "localhost"],
  ])("succeeds between roles: server %s, client %s, host name %s", async (server, client, servername) => {
    const [ours, theirs] = await Promise.all([issue(server, authority), issue(client, authority)]);
    expect(await shakeHands({ server: ours, client: theirs, ca: authority.certificate, servername })).toBe(
      `demo-${client}`,
    );
  });

  test("fails for an untrusted CA, a wrong host name or an expired certificate", async () => {
    const good = await issue("node", authority);
    const strange = await issue("node", other);
    const old = await issue("node", authority, { notAfterMs: nowMs - 1000 });
    const ca = authority.certificate;
    const common = { ca, servername: NODE_HOST };
    expect(await shakeHands({ ...common, server: good, client: strange })).toBe("UNABLE_TO_VERIFY_LEAF_SIGNATURE");
    expect(await shakeHands({ ...common, server: strange, client: good })).toBe("UNABLE_TO_VERIFY_LEAF_SIGNATURE");
    expect(await shakeHands({ ...common, server: good, client: good, servername: "demo-nodes-0.other.team.svc" })).toBe(
      "ERR_TLS_CERT_ALTNAME_INVALID",
    );
    expect(await shakeHands({ ...common, server: old, client: good })).toBe("CERT_HAS_EXPIRED");
    expect(await shakeHands({ ...common, server: good, client: old })).toBe("CERT_HAS_EXPIRED");
  });

  test("succeeds with certificates of either CA while both CAs are in the bundle", async () => {
    const ca = authority.certificate + other.certificate;
    const [one, two] = await Promise.all([issue("node", authority), issue("node", other)]);
    for (const [server, client] of [
      [one, two],
      [two, one],
    ] as const) {
      expect(await shakeHands({ server, client, ca, servername: NODE_HOST })).toBe("demo-node");
    }
  });
});

test("only etcd's certificate has etcd's peer name, and only etcd's and the manager's have its client name", async () => {
  const hasName = async (role: CertificateRole, name: string): Promise<boolean> =>
    new X509Certificate((await issue(role, authority)).certificate).checkHost(name) !== undefined;
  const ask = (name: string) =>
    Promise.all((["etcd", "manager", "node", "operator"] as const).map((role) => hasName(role, name)));
  expect(await ask(etcdClientName(PLACE))).toEqual([true, true, false, false]);
  expect(await ask(etcdPeerName(PLACE))).toEqual([true, false, false, false]);
});

test("two CAs of one cluster have different subjects, and the certificates that they issue are not CAs", async () => {
  const [one, two] = [authority, other].map(({ certificate }) => new X509Certificate(certificate));
  expect(one?.subject).not.toBe(two?.subject);
  expect(one?.ca).toBe(true);
  expect(new X509Certificate((await issue("node", authority)).certificate).ca).toBe(false);
});

const hasOpenssl = await promisify(execFile)("openssl", ["version"]).then(
  () => true,
  () => false,
);
test.runIf(canRun("openssl's verdict on certificates", hasOpenssl ? "" : "no openssl"))(
  "an issued certificate passes openssl verify -x509_strict",
  async () => {
    const folder = makeFolder();
    const leaf = await issue("manager", authority);
    await writeFile(join(folder, "ca.crt"), authority.certificate);
    await writeFile(join(folder, "tls.crt"), leaf.certificate);
    const host = ["-verify_hostname", "demo-manager-1.demo-manager.team.svc.cluster.local"];
    for (const purpose of ["sslserver", "sslclient"]) {
      const flags = ["verify", "-x509_strict", "-check_ss_sig", "-purpose", purpose, ...host, "-CAfile"];
      const { stdout } = await promisify(execFile)("openssl", [
        ...flags,
        join(folder, "ca.crt"),
        join(folder, "tls.crt"),
      ]);
      expect(stdout).toMatch(/OK\s*$/);
    }
  },
);
