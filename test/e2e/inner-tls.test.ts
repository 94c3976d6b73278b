/**
 * Tests a cluster whose processes use TLS with each other. It serves clients, and rejects outsiders with a reason.
 * Its certificates and their CA can be rotated under load without an error for clients.
 */

import { renameSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { SystemClock } from "../../node/base/clock.ts";
import { HttpClient } from "../../node/base/network/http-client.ts";
import { fixedTls } from "../../node/base/tls/credentials.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { TestCa } from "../support/network/certificates.ts";
import type { PikaProcess } from "../support/processes/pika-process.ts";
import { type ClusterMember, ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock();
let authority: TestCa;
let other: TestCa;
let cluster: ProcessCluster;
let writers: ListWriter[] = [];

beforeAll(async () => {
  [authority, other] = await Promise.all([TestCa.create("authority"), TestCa.create("other")]);
  cluster = new ProcessCluster();
  await cluster.startManager({ tls: await authority.identity("manager") });
  for (let i = 0; i < 3; i++) await cluster.startNode({ tls: await authority.identity(`node-${i}`) });
  await cluster.create({ slots: 16, replicas: 3 });
  writers = cluster.nodes.map(({ name, port }) => new ListWriter({ name, port, pauseMs: 50 }));
  for (const writer of writers) writer.start();
});

afterAll(async () => {
  for (const writer of writers) writer.close();
  await cluster.remove();
});

/** Checks that the writers still make progress, and that no write was refused or left with an unknown outcome. */
async function expectUnaffected(): Promise<void> {
  for (const writer of writers) {
    await writer.advanced(30);
    expect({ refused: [...writer.refusals], unknown: writer.unknownCount }).toEqual({ refused: [], unknown: 0 });
  }
}

async function metric(member: ClusterMember, name: string, ca = authority.ca): Promise<number> {
  const http = new HttpClient(clock, member.httpUrl.startsWith("https") ? fixedTls({ ca }) : undefined);
  const reply = await http.send({ method: "GET", url: `${member.httpUrl}/metrics`, timeoutMs: 30_000 });
  http.close();
  return Number(new RegExp(`^${name} (\\S+)$`, "m").exec(reply.body.toString())?.[1]);
}

/** Sends raw bytes to a port, and returns everything received until the server closes the connection. */
async function answerOf(port: number, bytes: string): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  let got = "";
  const closed = new Promise((resolve) => socket.on("close", resolve));
  socket.on("data", (chunk) => {
    got += chunk.toString("latin1");
  });
  socket.on("error", () => undefined);
  socket.write(bytes);
  await closed;
  return got;
}

function status(...flags: readonly string[]): PikaProcess {
  const { secretFile, manager } = cluster;
  return cluster.start([["status", "--secret-file", secretFile, "--manager", manager.httpUrl, ...flags]]);
}

describe("a cluster with internal TLS", () => {
  test("forwards and replicates, and every node is linked to every other one", async () => {
    for (const [i, { name }] of cluster.nodes.entries()) {
      const redis = cluster.client(name);
      const values = Array.from({ length: 100 }, (_, k) => [`${i}:${k}`, "x".repeat(k * 1000)] as const);
      await redis.mset(Object.fromEntries(values));
      // Wait until both followers of every slot have acknowledged the writes.
      expect(await redis.wait(2, 60_000)).toBe(2);
      redis.disconnect();
      for (const { name: asked } of cluster.nodes) {
        const reader = cluster.client(asked);
        expect(await reader.mget(values.map(([key]) => key))).toEqual(values.map(([, value]) => value));
        reader.disconnect();
      }
    }
    for (const node of cluster.nodes) {
      await expect.poll(() => metric(node, "pika_node_peers_linked")).toBe(2);
      await expect.poll(() => metric(node, "pika_inner_tls_certificate_expiry_seconds")).toBeGreaterThan(3600);
    }
    await expect.poll(() => metric(cluster.manager, "pika_manager_nodes_alive_count")).toBe(3);
    await expectUnaffected();
  });

  test("answers pika status with either --inner-tls-dir or only --ca-file", async () => {
    const caFile = join(cluster.directory, "ca.crt");
    writeFileSync(caFile, authority.ca);
    for (const flags of [
      ["--inner-tls-dir", (cluster.manager.certificates as { path: string }).path],
      ["--ca-file", caFile],
    ]) {
      const ask = async () => {
        const reported = status(...flags);
        return { code: await reported.ended(), output: reported.output };
      };
      await expect.poll(ask).toEqual({ code: 0, output: expect.stringContaining("16/16 with a leader") });
    }
    const wrongFile = join(cluster.directory, "wrong.crt");
    writeFileSync(wrongFile, other.ca);
    const refused = status("--ca-file", wrongFile);
    expect(await refused.ended()).toBe(1);
    expect(refused.output).toMatch(
      /no manager answered .*its certificate was issued by a CA that is not trusted .*ca\.crt/,
    );
    const blind = status();
    expect(await blind.ended()).toBe(1);
    expect(blind.output).toContain("needs --inner-tls-dir or --ca-file");
  });

  test("does not answer plaintext requests on the peer and manager ports", async () => {
    const [node] = cluster.nodes as [ClusterMember];
    const managerPort = Number(new URL(cluster.manager.httpUrl).port);
    for (const port of [node.peerPort, managerPort]) {
      expect(await answerOf(port, "GET /healthz HTTP/1.1\r\nhost: x\r\n\r\n")).not.toContain("HTTP");
      expect(await answerOf(port, "*1\r\n$4\r\nPING\r\n".repeat(50))).not.toMatch(/PONG|ERR/);
    }
    await node.process.says(/refused a peer connection/);
    await expectUnaffected();
  });

  test("rejects a node whose certificate is untrusted, expired or missing, and the node logs why", async () => {
    const intrude = (name: string, flags: readonly string[], managerUrl?: string) => {
      const ports = ["--port", "0", "--peer-port", "0", "--http-port", "0"];
      return cluster.start([cluster.nodeFlags(name, managerUrl), ports, flags]);
    };
    const stranger = cluster.certificates(await other.identity("stranger"));
    const first = intrude("stranger", ["--inner-tls-dir", stranger.path]);
    await first.says("its certificate was issued by a CA that is not trusted here");
    const believer = cluster.certificates({ ...(await other.issue("stranger")), ca: `${authority.ca}\n${other.ca}` });
    const second = intrude("believer", ["--inner-tls-dir", believer.path]);
    await second.says("CertificateRefused: its certificate was issued by a CA that is not trusted");
    const late = cluster.certificates(await authority.identity("late", { fromDays: -9, untilDays: -1 }));
    const third = intrude("late", ["--inner-tls-dir", late.path]);
    await third.says(new RegExp(`${late.path}/tls.crt has expired at .*: other processes refuse it`));
    await third.says("CertificateRefused: its certificate has expired");
    await cluster.manager.process.says("a caller of the API is refused");
    const plain = intrude("plain", [], cluster.manager.httpUrl.replace("https", "http"));
    await plain.says("a call to the managers failed");
    for (const process of [first, second, third, plain]) await process.stop();
    expect((await cluster.ask((client) => client.nodes())).length).toBe(3);
    await expectUnaffected();
  });

  test("a node with wrong TLS flags or files exits with an error that says how to fix them", async () => {
    const malformed = cluster.certificates({ ...(await authority.identity("x")), key: "no key" });
    const cases: readonly [readonly string[], string][] = [
      [[], `--managers ${cluster.manager.httpUrl}: without --inner-tls-dir, manager URLs must start with http://`],
      [
        ["--inner-tls-dir", join(cluster.directory, "nowhere")],
        "--inner-tls-dir must hold ca.crt, tls.crt and tls.key",
      ],
      [["--inner-tls-dir", malformed.path], `${malformed.path}/tls.key is not a PEM private key`],
    ];
    for (const [i, [flags, text]] of cases.entries()) {
      const process = cluster.start([cluster.nodeFlags(`faulty-${i}`), ["--port", "0", "--http-port", "0"], flags]);
      expect(await process.ended()).toBe(1);
      expect(process.output).toContain(text);
    }
  });

  test("can rotate its CA under load, and add a node during the rotation, without an error for clients", {
    timeout: 180_000,
  }, async () => {
    const both = `${authority.ca}\n${other.ca}`;
    const renew = async (identityOf: (name: string) => ReturnType<TestCa["identity"]>) => {
      for (const member of cluster.members) {
        const before = await metric(member, "pika_inner_tls_renewals_total", both);
        member.certificates?.swap(await identityOf(member.name));
        const isTaken = async () => (await metric(member, "pika_inner_tls_renewals_total", both)) === before + 1;
        await waitFor(isTaken, { timeoutMs: 30_000, what: `${member.name} to take its certificate` });
      }
      await expectUnaffected();
    };
    await renew(async (name) => ({ ...(await authority.issue(name)), ca: both }));
    // The new node's certificate is signed by the new CA, while the other nodes still use certificates of the old CA.
    const joined = await cluster.startNode({ tls: { ...(await other.issue("node-3")), ca: both } });
    await cluster.whenReady(4);
    const isLinked = async () => (await metric(joined, "pika_node_peers_linked")) === 3;
    await waitFor(isLinked, { what: "the node that joined to be linked" });
    for (const node of cluster.nodes.slice(0, 3)) {
      await waitFor(async () => (await metric(node, "pika_node_peers_linked")) === 3, {
        what: `a link of ${node.name}`,
      });
    }
    await renew(async (name) => ({ ...(await other.issue(name)), ca: both }));
    await renew((name) => other.identity(name));
    const [torn] = cluster.nodes as [ClusterMember];
    const { key } = await other.issue("torn");
    // The counter may already be above 0, if the node read its three TLS files in the middle of an earlier rotation.
    const refusalCount = await metric(torn, "pika_inner_tls_refusals_total");
    // Replace the key by a rename. Overwriting it would leave the file empty for a moment, which would count as another refusal.
    const { path } = present(torn.certificates, "the node's certificates");
    writeFileSync(join(path, "next.key"), key);
    renameSync(join(path, "next.key"), join(path, "tls.key"));
    await torn.process.says(/cannot be renewed: the old ones stay/);
    await expect.poll(() => metric(torn, "pika_inner_tls_refusals_total")).toBe(refusalCount + 1);
    await expectUnaffected();
    const left = cluster.start([
      cluster.nodeFlags("left-behind"),
      ["--port", "0", "--peer-port", "0", "--http-port", "0"],
      ["--inner-tls-dir", cluster.certificates({ ...(await authority.issue("x")), ca: both }).path],
    ]);
    await left.says("CertificateRefused: its certificate was issued by a CA that is not trusted");
    await left.stop();
    for (const writer of writers) await writer.stop();
    for (const [i, writer] of writers.entries()) {
      expect(await writer.faults((cluster.nodes[(i + 1) % 4] as ClusterMember).port)).toEqual([]);
    }
  });
});
