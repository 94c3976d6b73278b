/** Tests TLS on the client port over real sockets: the modes, certificate renewal, and handshakes that never complete. */

import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { REREAD_MS } from "../../../../node/base/files/followed-file.ts";
import type { ClientServer } from "../../../../node/clients/client-server.ts";
import type { ClientTlsOptions } from "../../../../node/clients/connection/client-tls.ts";
import { GATE_MS, MAX_SURPLUS } from "../../../../node/clients/connection/tls-gate.ts";
import { command, RespClient } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { CertificateDirectory } from "../../../support/network/certificate-directory.ts";
import { TestCa, type TestCertificate } from "../../../support/network/certificates.ts";
import { Harness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const REQUIRED = "-ERR this port requires TLS: connect with rediss://, or with redis-cli --tls\r\n";
const FULL = "-ERR max number of clients reached\r\n";
/** The first bytes of a TLS ClientHello. */
const HALF_HELLO = Buffer.from([22, 3, 1, 2, 0, 1]);

let authority: TestCa;
let first: TestCertificate;

beforeAll(async () => {
  authority = await TestCa.create("authority");
  first = await authority.issue("first");
});

async function start(tlsMode: ClientTlsOptions["tlsMode"], maxClients = 100, clientCa = "") {
  const directory = new CertificateDirectory({ ca: clientCa, ...first });
  const clock = new VirtualClock(Date.now());
  const tls = { tlsMode, tlsDir: directory.path, tlsClientCaFile: clientCa && join(directory.path, "ca.crt") };
  const harness = await new Harness({ clock, adminPassword: "secret", server: { tls, maxClients } }).start();
  onTestFinished(async () => {
    const stopped = harness.stop();
    clock.advance(GATE_MS);
    await stopped;
    directory.remove();
  });
  const server = harness.nodes[0]?.server as ClientServer;
  const secure = async (options: ConnectionOptions = {}) => {
    const client = await RespClient.connect(harness.port, { tls: { ca: authority.ca, ...options } });
    onTestFinished(() => client.close());
    return Object.assign(client, { shown: (client.socket as TLSSocket).getPeerX509Certificate()?.subject });
  };
  const accepted = (count: number) => waitFor(() => server.statistics.connectionCount === count);
  return { harness, server, clock, directory, secure, accepted };
}

const ping = (client: RespClient) => client.send("PING\r\n").expect("+PONG\r\n");

test("tls-mode `preferred` serves plaintext and TLS clients on one port, including TLS 1.2", async () => {
  const { harness, server, secure } = await start("preferred");
  const value = "v".repeat(3_000_000);
  for (const client of [await harness.client(), await secure(), await secure({ maxVersion: "TLSv1.2" })]) {
    client.send(command("SET", "k", value) + command("GET", "k") + command("DEL", "k"));
    await client.expect(`+OK\r\n$${value.length}\r\n${value}\r\n:1\r\n`);
  }
  expect([server.clients.count, server.tlsCounts.plainClients]).toEqual([3, 1]);
});

test("a client that half-closes after sending still gets its reply, with or without TLS", async () => {
  const { harness, secure } = await start("preferred");
  for (const client of [await harness.client(), await secure()]) {
    client.socket.end("PING\r\n");
    await client.expect("+PONG\r\n");
    await client.closed();
  }
});

test("switching tls-mode to `required` closes only plaintext connections, and refuses new ones with an explanation", async () => {
  const { harness, server, clock, secure } = await start("disabled");
  const plain = await harness.client();
  await ping(plain);
  expect(server.config.set([["tls-mode", "preferred"]])).toBeUndefined();
  const moved = await secure();
  await Promise.all([ping(plain), ping(moved)]);
  await plain.send("AUTH admin secret\r\nCONFIG SET tls-mode required\r\nPING\r\n").expect("+OK\r\n+OK\r\n+PONG\r\n");
  clock.advance(0);
  await plain.closed();
  const late = await harness.client();
  await late.send("SET late 1\r\n").expect(REQUIRED);
  await late.closed();
  clock.advance(GATE_MS);
  await moved.send("EXISTS late\r\n").expect(":0\r\n");
});

test("new connections get a renewed certificate, but an invalid renewal is ignored", async () => {
  const { server, clock, directory, secure } = await start("required");
  const old = await secure();
  const [second, expired] = [
    await authority.issue("second"),
    await authority.issue("x", { fromDays: -3, untilDays: -2 }),
  ];
  for (const bad of [
    { cert: second.cert, key: first.key },
    { ...second, cert: "garbage" },
    { cert: second.cert },
    expired,
  ]) {
    directory.swap(bad);
    clock.advance(2 * REREAD_MS);
    expect((await secure()).shown).toBe("CN=first");
  }
  expect(server.tls.refusalCount).toBe(4);
  directory.swap(second);
  clock.advance(REREAD_MS);
  expect((await secure()).shown).toBe("CN=second");
  expect(server.tls.untilMs).toBe(new X509Certificate(second.cert).validToDate.getTime());
  await ping(old);
});

test("TLS is not turned on without a certificate", async () => {
  const { harness, server, directory } = await start("disabled");
  directory.swap({ cert: first.cert });
  expect(server.config.set([["tls-mode", "required"]])).toMatch(/cannot read .*tls\.key/);
  expect(server.config.set([["tls-mode", "yes"]])).toContain("one of the following: disabled, preferred, required");
  await ping(await harness.client());
  const started = (tlsDir: string) => new Harness({ server: { tls: { tlsMode: "required", tlsDir } } }).start();
  await expect(started("")).rejects.toThrow("needs --tls-dir");
  await expect(started(directory.path)).rejects.toThrow("--tls-dir must hold tls.crt and tls.key");
});

test("hanging TLS handshakes count against maxclients until they time out, but do not lock out the administrator", async () => {
  const { harness, server, clock, secure, accepted } = await start("required", 2);
  const hanging: RespClient[] = [];
  for (let count = 1; count <= 2 + MAX_SURPLUS; count++) {
    hanging.push((await harness.client()).send(HALF_HELLO));
    await accepted(count);
  }
  await (await secure()).send("PING\r\n").expect(FULL);
  await hanging[2]?.closed();
  await (await secure()).send("AUTH admin secret\r\n").expect("+OK\r\n");
  expect(hanging.filter(({ isClosed }) => isClosed)).toHaveLength(1);
  clock.advance(GATE_MS);
  await Promise.all(hanging.map((client) => client.closed()));
  await waitFor(() => server.tlsCounts.failedHandshakes === hanging.length);
  await ping(await secure());
});

test("a failed or abandoned TLS handshake stops counting against maxclients at once", async () => {
  const { harness, server, secure, accepted } = await start("required", 1);
  await (await harness.client()).send(`\x16${"garbage".repeat(9)}`).closed();
  await expect(secure({ ca: (await TestCa.create("other")).ca })).rejects.toThrow();
  await waitFor(() => server.tlsCounts.failedHandshakes === 2);
  for (const bytes of [HALF_HELLO, Buffer.alloc(0)]) {
    const leaving = await harness.client();
    leaving.socket.end(bytes);
    await leaving.closed();
  }
  await accepted(4);
  await waitFor(() => server.tlsCounts.failedHandshakes === 3);
  await ping(await secure());
});

test.each([
  ["preferred", "+PONG\r\n"],
  ["required", REQUIRED],
] as const)("a connection that stays silent is treated as plaintext, with tls-mode %s", async (mode, answer) => {
  const { harness, server, clock, accepted } = await start(mode);
  const silent = await harness.client();
  await accepted(1);
  clock.advance(GATE_MS);
  await waitFor(() => server.clients.count + server.statistics.rejectedConnections === 1);
  await silent.send("PING\r\n").expect(answer);
});

const NO_CERTIFICATE = "-ERR this port requires a client certificate: pass one, as with redis-cli --cert and --key\r\n";
const UNTRUSTED = "-ERR the client certificate is refused: its CA is not trusted here\r\n";

test.each(["TLSv1.2", "TLSv1.3"] as const)(
  "with client CAs, only clients with a valid certificate from those CAs are served, over %s",
  async (maxVersion) => {
    const clients = await TestCa.create("clients");
    const { harness, server, secure } = await start("preferred", 100, clients.ca);
    const refuse = async (client: RespClient, reply: string) => {
      await client.send(command("SET", "k", "refused")).expect(reply);
      await client.closed();
    };
    await refuse(await harness.client(), REQUIRED);
    await refuse(await secure({ maxVersion }), NO_CERTIFICATE);
    await refuse(await secure({ maxVersion, ...first }), UNTRUSTED);
    const expired = await clients.issue("late", { fromDays: -2, untilDays: -1 });
    await refuse(
      await secure({ maxVersion, ...expired }),
      "-ERR the client certificate is refused: it has expired, or its CA has\r\n",
    );
    const good = await secure({ maxVersion, ...(await clients.issue("app")) });
    await good.send(command("GET", "k")).expect("$-1\r\n");
    await good.send(command("AUTH", "admin", "secret")).expect("+OK\r\n");
    const refusal =
      "-ERR CONFIG SET failed (possibly related to argument 'tls-mode') - --tls-client-ca-file needs the mode required\r\n";
    await good.send(command("CONFIG", "SET", "tls-mode", "preferred")).expect(refusal);
    expect(server.statistics.rejectedConnections).toBe(4);
  },
);

test("client CAs are reloaded if their file is valid, and TLS session resumption cannot bypass them", async () => {
  const [old, next] = [await TestCa.create("old"), await TestCa.create("next")];
  const [ofOld, ofNext] = [await old.issue("a"), await next.issue("b")];
  const { server, clock, directory, secure } = await start("required", 100, old.ca);
  const open = await secure(ofOld);
  await ping(open);
  const session = (open.socket as TLSSocket).getSession();
  directory.write("ca", ofNext.cert);
  clock.advance(REREAD_MS);
  expect(server.tls.refusalCount).toBe(1);
  await (await secure({ session })).expect(NO_CERTIFICATE);
  await ping(await secure(ofOld));
  directory.write("ca", `${old.ca}${next.ca}`);
  clock.advance(REREAD_MS);
  for (const identity of [ofOld, ofNext]) await ping(await secure(identity));
  directory.write("ca", next.ca);
  clock.advance(REREAD_MS);
  await (await secure({ ...ofOld, session })).expect(UNTRUSTED);
  // Client certificates are still required after the node's own certificate is renewed.
  directory.swap({ ca: next.ca, ...(await authority.issue("second")) });
  clock.advance(REREAD_MS);
  const refused = await secure();
  expect(refused.shown).toBe("CN=second");
  await refused.expect(NO_CERTIFICATE);
  await ping(await secure(ofNext));
});

test("removing a client CA closes the connections of its certificates, and no others", async () => {
  const [old, next] = [await TestCa.create("old"), await TestCa.create("next")];
  const middle = await next.createIntermediate("middle");
  const { clock, directory, secure } = await start("required", 100, `${old.ca}${next.ca}`);
  const { cert, key } = await middle.issue("c");
  const revoked = await secure(await old.issue("a"));
  const kept = [await secure(await next.issue("b")), await secure({ cert: `${cert}\n${middle.ca}`, key })];
  for (const client of [revoked, ...kept]) await ping(client);
  directory.write("ca", next.ca);
  clock.advance(REREAD_MS);
  await revoked.closed();
  for (const client of kept) await ping(client);
});

test("a node does not start with client CAs that it cannot use", async () => {
  await expect(start("required", 100, "torn")).rejects.toThrow(/ca\.crt is not PEM of certificates/);
});
