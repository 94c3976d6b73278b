/**
 * Tests that processes with a wrong secret, identity or data directory are rejected with a clear error.
 * The attempt must harm neither the cluster nor the rejected process's data.
 */

import { randomBytes } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SystemClock } from "../../node/base/clock.ts";
import { silentLogger } from "../../node/base/log.ts";
import { Prng } from "../../node/base/prng.ts";
import type { ClusterId, NodeId } from "../../node/meta/ids.ts";
import { PeerPool } from "../../node/peers/peer-pool.ts";
import { createPeerSecret } from "../../node/peers/peer-secret.ts";
import { FrameWriter } from "../../node/wire/frame.ts";
import { HANDSHAKE_MAGIC } from "../../node/wire/handshake-messages.ts";
import { HANDSHAKE_MESSAGES } from "../../node/wire/messages.ts";
import { connectManagers } from "../../operator/connect-managers.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { askManagers } from "../support/processes/ask-managers.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PikaProcess } from "../support/processes/pika-process.ts";
import { IGNORED_BY_DIALER, topologyOf } from "../support/replication/peer-node.ts";
import { nodeIdOf, topologyNode } from "../support/topology-arbitrary.ts";

const STRANGER = nodeIdOf(77);
const OTHER_CLUSTER = "d".repeat(32) as ClusterId;

let cluster: LocalClusterProcess;
let writers: ListWriter[] = [];
const processes: PikaProcess[] = [];

beforeAll(async () => {
  // Reserve ports for three nodes. The intruders use those of the third.
  cluster = await LocalClusterProcess.create("home", 3);
  const file = cluster.writeManifest(
    `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: home}
spec: {nodes: {replicas: 2}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: home}, slots: 8, replicas: 2}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: vault}
spec: {clusterRef: {name: home}, slots: 2, passwordSecretRef: {name: vault, key: password}}
---
apiVersion: v1
kind: Secret
metadata: {name: vault}
stringData: {password: of-the-vault}
`,
  );
  expect(await cluster.up(file)).toMatchObject({ code: 0, stderr: "" });
  writers = [0, 1].map((node) => new ListWriter({ name: `w${node}`, port: cluster.clientPort(node), pauseMs: 50 }));
  for (const writer of writers) writer.start();
});

afterAll(async () => {
  for (const process of processes) process.signal("SIGKILL");
  for (const writer of writers) writer.close();
  await cluster.remove();
});

const identityOf = (directory: string) =>
  JSON.parse(readFileSync(join(directory, "identity.json"), "utf8")) as { clusterId: ClusterId; nodeId: NodeId };
const home = () => identityOf(cluster.dataOf("node-0"));
const peerPort = (node: number) => cluster.clientPort(node) + 1;

/** Checks that the writers still make progress, and that no write was refused or left with an unknown outcome. */
async function expectUnaffected(): Promise<void> {
  for (const writer of writers) {
    await writer.advanced(30);
    expect({ refused: [...writer.refusals], unknown: writer.unknownCount }).toEqual({ refused: [], unknown: 0 });
  }
  expect((await cluster.ready()).nodes).toMatchObject({ registered: 2, ready: 2 });
}

/**
 * Connects to node 0 as a peer with the identity `who`, and expects a refusal with `reason`. Attempts that time out are retried.
 */
async function expectRefused(who: { cluster: ClusterId; node: NodeId; secret: string }, reason: string): Promise<void> {
  const { cluster: clusterId, node, secret } = who;
  const ignore = (): void => {};
  const pool = new PeerPool(
    { identity: { cluster: clusterId, node } },
    {
      clock: new SystemClock(),
      logger: silentLogger,
      secret: createPeerSecret(secret),
      random: () => 0.5,
      atTurnEnd: setImmediate,
      handlers: {
        ...IGNORED_BY_DIALER,
        forwardReply: ignore,
        forwardRunReply: ignore,
        forwardRunLargeReply: ignore,
        watchMade: ignore,
      },
      listeners: [],
    },
  );
  const node0 = topologyNode(0, { id: home().nodeId, peerPort: peerPort(0) });
  pool.apply({ ...topologyOf([]), nodes: new Map([[node0.id, node0]]) });
  await pool.start();
  try {
    await expect.poll(() => pool.status()[0]?.lastFailure).toContain(reason);
  } finally {
    await pool.stop();
  }
}

/** Sends raw bytes to a port of node 0, and returns everything received until the node closes the connection. */
async function send(port: number, bytes: Buffer): Promise<Buffer> {
  const socket = connect(port, "127.0.0.1");
  const got: Buffer[] = [];
  const { promise, resolve } = Promise.withResolvers<void>();
  socket.on("data", (chunk: Buffer) => got.push(chunk));
  socket.on("error", () => undefined);
  socket.on("close", () => resolve());
  socket.write(bytes);
  await promise;
  return Buffer.concat(got);
}

interface NodeFlags {
  readonly data: string;
  readonly secret?: string;
  readonly name?: string;
  readonly ports?: readonly [number, number, number];
}

/** Starts a `pika node` process that `pika up` does not supervise. */
function startNode({ data, secret, name, ports }: NodeFlags): PikaProcess {
  const [port, peer, http] = ports ?? [cluster.clientPort(2), peerPort(2), cluster.httpPort(2)];
  const process = new PikaProcess(
    [
      ["node", "--host", "127.0.0.1", "--announce-host", "127.0.0.1"],
      ["--port", `${port}`, "--peer-port", `${peer}`, "--http-port", `${http}`],
      ["--name", name ?? "intruder", "--data-dir", data, "--secret-file", secret ?? cluster.secretFile],
      ["--managers", `http://127.0.0.1:${cluster.portBase}`],
    ].flat(),
  );
  processes.push(process);
  return process;
}

function fresh(name: string): string {
  const path = join(cluster.dataDir, name);
  mkdirSync(path, { recursive: true });
  return path;
}

describe("on the peer port", () => {
  const secretOf = () => readFileSync(cluster.secretFile, "utf8").trim();

  test("a node refuses a peer with the wrong secret or another cluster id", async () => {
    const { clusterId } = home();
    await expectRefused(
      { cluster: clusterId, node: STRANGER, secret: "guessed" },
      "does not know this cluster's secret",
    );
    await expectRefused(
      { cluster: OTHER_CLUSTER, node: STRANGER, secret: secretOf() },
      `this node is of cluster ${clusterId}`,
    );
    await expectUnaffected();
  });

  test("a node refuses a peer with an unsupported protocol version", async () => {
    const { clusterId, nodeId } = home();
    const range = { oldestVersion: 200, newestVersion: 201 };
    const who = { cluster: clusterId, node: STRANGER, meant: nodeId, nonce: randomBytes(32), capabilities: 0 };
    const frame = new FrameWriter();
    frame.beginFrame(HANDSHAKE_MESSAGES.hello.type, 0);
    HANDSHAKE_MESSAGES.hello.codec.write(frame, { magic: HANDSHAKE_MAGIC, ...range, ...who });
    frame.endFrame();
    const bytes = Buffer.from(frame.buf.subarray(0, frame.length));
    expect((await send(peerPort(0), bytes)).toString("latin1")).toMatch(/protocol/i);
    await expectUnaffected();
  });

  test("garbage input and 200 idle connections do not affect the cluster", async () => {
    const random = new Prng(4711);
    const garbage = Array.from({ length: 40 }, (_, i) =>
      Buffer.from(Array.from({ length: 64 + 50 * i }, () => random.nextBelow(256))),
    );
    garbage.push(Buffer.alloc(4096, 0xff), Buffer.from("GET / HTTP/1.1\r\nHost: x\r\n\r\n".padEnd(200)));
    garbage.push(Buffer.from("*1\r\n$4\r\nPING\r\n".repeat(50)));
    const silent = Array.from({ length: 200 }, () => connect(peerPort(0), "127.0.0.1"));
    for (const socket of silent) socket.on("error", () => undefined);
    await Promise.all(garbage.map((bytes) => send(peerPort(0), bytes)));
    await expectUnaffected();
    for (const socket of silent) socket.destroy();
  });
});

test("garbage on the client port gets a protocol error and a closed connection", async () => {
  expect((await send(cluster.clientPort(0), Buffer.from("*1\r\n$-5\r\n"))).toString()).toMatch(/^-ERR Protocol error/);
  expect((await send(cluster.clientPort(0), Buffer.from("*9999999999\r\n"))).toString()).toMatch(
    /^-ERR Protocol error/,
  );
  await expectUnaffected();
});

test("a client of a passwordless table cannot access a protected table, even if no admin password is set", async () => {
  const owner = cluster.client(0, { username: "vault", password: "of-the-vault", connectionName: "owner" });
  const strangers = [cluster.client(0), cluster.client(1)];
  try {
    expect(await owner.set("gold", "1")).toBe("OK");
    for (const stranger of strangers) {
      await expect(stranger.call("SELECT", "vault")).rejects.toThrow(/^NOPERM .*AUTH vault <password>/);
      expect(await stranger.get("gold")).toBeNull();
      expect(await stranger.client("LIST")).not.toContain("owner");
      await expect(stranger.call("CLIENT", "KILL", "USER", "vault")).rejects.toThrow("No such user");
      // Without an admin password, the client may still change its node's options.
      expect(await stranger.config("SET", "slowlog-max-len", "128")).toBe("OK");
    }
    expect(await owner.get("gold")).toBe("1");
  } finally {
    for (const client of [owner, ...strangers]) client.disconnect();
  }
  await expectUnaffected();
});

test("the managers refuse clients and nodes that lack the cluster secret", async () => {
  const wrong = cluster.write("wrong-secret", `${"ab".repeat(32)}\n`);
  const urls = cluster.record.managers;
  const client = connectManagers({ urls, secretFile: wrong }, new SystemClock());
  await expect(askManagers(client, () => client.status())).rejects.toThrow(/secret/);
  expect((await fetch(`${urls[0]}/v1/status`)).status).toBe(401);
  const node = startNode({ data: fresh("wrong-secret-data"), secret: wrong });
  await node.says("did not prove the cluster's secret");
  await node.stop();
  await expectUnaffected();
});

describe("a starting node", () => {
  test("exits if another process uses its data directory", async () => {
    const node = startNode({ data: cluster.dataOf("node-0") });
    expect(await node.ended()).toBe(1);
    expect(node.output).toMatch(/data directory .* is in use by process \d+; stop it, or name another directory/);
    await expectUnaffected();
  });

  test("exits if its data directory belongs to another cluster", async () => {
    const data = fresh("other-cluster");
    const identity = { formatVersion: 4, engine: "RocksDB", clusterId: OTHER_CLUSTER, nodeId: STRANGER };
    writeFileSync(join(data, "identity.json"), JSON.stringify({ ...identity, hasData: false }));
    const node = startNode({ data });
    expect(await node.ended()).toBe(1);
    expect(node.output).toMatch(
      new RegExp(`this is cluster ${home().clusterId}, the caller belongs to ${OTHER_CLUSTER}`),
    );
    expect(JSON.parse(readFileSync(join(data, "identity.json"), "utf8"))).toMatchObject(identity);
    await expectUnaffected();
  });

  test("exits if its data directory has a newer format", async () => {
    const data = fresh("newer");
    const identity = JSON.stringify({ formatVersion: 5, clusterId: home().clusterId, nodeId: STRANGER });
    writeFileSync(join(data, "identity.json"), identity);
    const node = startNode({ data });
    expect(await node.ended()).toBe(1);
    expect(node.output).toContain("format version 5, this program knows 4; start the version that wrote it");
    expect(readFileSync(join(data, "identity.json"), "utf8")).toBe(identity);
  });

  test("cannot join if its data directory is a copy of a running node's", async () => {
    const data = join(cluster.dataDir, "copy");
    // Pause the node, because it would otherwise rename and delete files during the copy.
    const resume = cluster.pause("node-1");
    try {
      cpSync(cluster.dataOf("node-1"), data, { recursive: true, filter: (path) => !/\/(lock|reserve)$/.test(path) });
    } finally {
      resume();
    }
    await expectUnaffected();
    for (const name of ["home-nodes-1", "intruder"]) {
      const node = startNode({ data, name });
      await node.says(/the node with id [0-9a-f]{32} is alive at 127\.0\.0\.1:\d+ .* its data directory is a copy/);
      await expectUnaffected();
      await node.stop();
      await expectUnaffected();
    }
  });

  test("cannot join under the name of a running node", async () => {
    const node = startNode({ data: fresh("namesake"), name: "home-nodes-1" });
    await node.says("a node named home-nodes-1");
    await node.stop();
    await expectUnaffected();
  });
});

test("a node exits with an error that names the port if its client, peer or HTTP port is in use", async () => {
  const free = [cluster.clientPort(2), peerPort(2), cluster.httpPort(2)] as const;
  const used = [cluster.clientPort(0), peerPort(0), cluster.httpPort(0)] as const;
  for (const index of [0, 1, 2]) {
    const ports = free.map((port, i) => (i === index ? used[i] : port)) as [number, number, number];
    const node = startNode({ data: fresh(`ports-${index}`), ports });
    expect(await node.ended()).toBe(1);
    expect(node.output).toMatch(new RegExp(`${used[index]}.*another process uses it`));
  }
  for (const writer of writers) {
    await writer.advanced(30);
    await writer.stop();
    expect({ refused: [...writer.refusals], unknown: writer.unknownCount }).toEqual({ refused: [], unknown: 0 });
    expect(await writer.faults(cluster.clientPort(0))).toEqual([]);
  }
});
