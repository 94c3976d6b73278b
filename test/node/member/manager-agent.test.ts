import { mkdir, readFile, rm, rmdir, writeFile } from "node:fs/promises";
import { createServer, request, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { type Logger, silentLogger } from "../../../node/base/log.ts";
import { fixedTls } from "../../../node/base/tls/credentials.ts";
import { REPLICA_COPYING, REPLICA_IN_SYNC, type ReplicaPosition } from "../../../node/meta/api/manager-api.ts";
import { freePort } from "../../support/free-port.ts";
import {
  Playground,
  putClusterRequest,
  putTableRequest,
  type RunningNode,
  waitForLeader,
} from "../../support/managers/managers.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { waitFor } from "../../support/wait-for.ts";

const play = new Playground();
afterEach(() => play.stop());

async function startCluster() {
  const running = await play.manager(await play.embedded());
  await waitForLeader([running.manager]);
  const client = play.client([running.manager]);
  await client.putCluster(putClusterRequest(1));
  await client.putTable("t", putTableRequest({ slots: 4 }));
  return { ...running, client };
}

/** Starts a fake manager that gives the same reply to every request, without proof that it knows the cluster secret. */
async function startImpostor(status: number, body: object): Promise<{ url: string; server: Server; calls: string[] }> {
  const calls: string[] = [];
  const server = createServer((incoming, outgoing) => {
    calls.push(incoming.url ?? "");
    outgoing.writeHead(status).end(JSON.stringify(body));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  play.defer(async () => {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, server, calls };
}

/**
 * Starts an HTTP proxy to the manager on `targetPort`.
 * After `swallowPoll`, it drops the reply to one long poll. After `loseHeartbeats`, it drops all heartbeats.
 * @param options.isAnswerLost called for each heartbeat that the manager has accepted. Returning true drops the reply.
 */
async function startProxy(
  targetPort: number,
  options: { readonly isAnswerLost?: () => boolean } = {},
): Promise<{ url: string; swallowPoll: () => void; loseHeartbeats: () => void }> {
  let isSwallowing = false;
  let isLosing = false;
  const server = createServer((incoming, outgoing) => {
    const { method, url: path, headers } = incoming;
    if (isLosing && path === "/v1/nodes/heartbeat") {
      incoming.destroy();
      return;
    }
    const passed = request({ host: "127.0.0.1", port: targetPort, method, path, headers }, (reply) => {
      if (isSwallowing && path?.includes("waitMs") === true) {
        isSwallowing = false;
        reply.resume();
        return;
      }
      if (path === "/v1/nodes/heartbeat" && reply.statusCode === 200 && options.isAnswerLost?.() === true) {
        reply.resume();
        outgoing.destroy();
        return;
      }
      outgoing.writeHead(reply.statusCode ?? 500, reply.headers);
      reply.pipe(outgoing);
    });
    passed.on("error", () => outgoing.destroy());
    incoming.pipe(passed);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  play.defer(async () => {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });
  const swallowPoll = () => {
    isSwallowing = true;
  };
  const loseHeartbeats = () => {
    isLosing = true;
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, swallowPoll, loseHeartbeats };
}

describe("the manager agent", () => {
  test("fetches a new topology that heartbeat replies announce, even if its long poll hangs", async () => {
    const port = await freePort();
    const proxy = await startProxy(port);
    const { manager } = await play.manager(await play.embedded(), { port, announceUrl: proxy.url });
    await waitForLeader([manager]);
    const client = play.client([manager]);
    await client.putCluster(putClusterRequest(1));
    const node = await play.node([proxy.url]);
    await waitFor(() => node.agent.isConfirmed);
    proxy.swallowPoll();
    await client.putTable("t", putTableRequest({ slots: 4 }));
    await waitFor(() => node.agent.current()?.tables.size === 1, { what: "the new table" });
  });

  test("finds the real manager among dead addresses and impostors", async () => {
    const { manager } = await startCluster();
    const impostor = await startImpostor(200, {
      clusterId: "f".repeat(32),
      epoch: 99,
      state: "active",
      heartbeatMs: 10,
      managers: [],
      leaderUrl: "http://x:1",
    });
    const node = await play.node(["http://127.0.0.1:1", impostor.url, manager.url]);
    await waitFor(() => node.agent.isConfirmed);
    expect(node.agent.current()?.clusterId).toBe(node.clusterId);
    expect(node.agent.current()?.epoch).not.toBe(99);
  });

  test("logs each kind of failure without repeating it at every retry", async () => {
    const impostor = await startImpostor(403, { error: { code: "CertificateRefused", message: "it has expired" } });
    const reported: string[] = [];
    const warn: Logger["warn"] = (fields) => reported.push(String(fields.error));
    await play.node(["http://127.0.0.1:1", impostor.url], { logger: { ...silentLogger, warn } });
    await waitFor(() => impostor.calls.length >= 4, { what: "the node to have tried again" });
    const about = (text: string) => reported.filter((line) => line.includes(text)).length;
    expect(about("CertificateRefused: it has expired")).toBeGreaterThan(0);
    // The failure is logged at most twice: once for the heartbeats, and once for the long poll.
    expect(about("CertificateRefused: it has expired")).toBeLessThanOrEqual(2);
    // A manager address on which nothing listens yet causes no warning. The node just waits for it.
    expect(about("127.0.0.1:1/")).toBe(0);
  });

  test("registers with a manager over HTTPS when internal TLS is configured", async () => {
    const authority = await TestCa.create("authority");
    const tls = fixedTls(await authority.identity("process"));
    const { manager } = await play.manager(await play.embedded(), { tls });
    await waitForLeader([manager]);
    const { agent } = await play.node([manager.url], { tls });
    await waitFor(() => agent.isConfirmed);
    expect(agent.managers).toEqual([manager.url]);
    expect(manager.url).toMatch(/^https:/);
  });

  test("ignores fatal errors from a server that does not prove the cluster secret", async () => {
    for (const body of [
      { error: { code: "WrongCluster", message: "no" } },
      { error: { code: "ProtocolVersion", message: "no" } },
    ]) {
      const impostor = await startImpostor(409, body);
      const node = await play.node([impostor.url]);
      await waitFor(() => impostor.calls.length >= 3, { what: "the node to have tried again" });
      expect(node.fatal).toEqual([]);
      expect(node.agent.isConfirmed).toBe(false);
    }
  });

  test("notifies a listener after each topology change, until the listener unsubscribes", async () => {
    const { manager, client } = await startCluster();
    const node = await play.node([manager.url]);
    await waitFor(() => node.agent.isConfirmed);
    const seen: number[] = [];
    const stop = node.agent.onChange(() => seen.push(node.agent.current()?.tables.size ?? -1));
    await client.putTable("u", putTableRequest({ slots: 2 }));
    await waitFor(() => seen.includes(2));
    stop();
    const count = seen.length;
    await client.putTable("v", putTableRequest({ slots: 2 }));
    await waitFor(() => node.agent.current()?.tables.size === 3);
    expect(seen).toHaveLength(count);
  });

  test("saves the last topology in the data directory, and still starts if that file is corrupt", async () => {
    const { manager } = await startCluster();
    const node = await play.node([manager.url], { name: "n" });
    await waitFor(() => node.agent.current()?.assignments.size === 1);
    await node.agent.stop();
    const path = join(node.directory, "topology.json");
    const persisted = JSON.parse(await readFile(path, "utf8"));
    expect(persisted).toMatchObject({
      schema: "topology",
      clusterId: node.clusterId,
      epoch: node.agent.current()?.epoch,
    });
    expect(persisted.managers).toContain(manager.url);
    await writeFile(path, "torn");
    const again = await play.node([manager.url], { ...node, name: "n" });
    await waitFor(() => again.agent.isConfirmed);
    expect(again.agent.current()?.assignments.size).toBe(1);
  });

  test("retries a failed write of the topology file", async () => {
    const { manager, client } = await startCluster();
    const node = await play.node([manager.url], { name: "n" });
    const path = join(node.directory, "topology.json");
    const written = async () => JSON.parse(await readFile(path, "utf8")).tables.length;
    await waitFor(async () => (await written()) === 1);
    await node.agent.topologySaver.idle();
    await rm(`${path}.new`);
    await mkdir(`${path}.new`);
    await client.putTable("u", putTableRequest({ slots: 2 }));
    await waitFor(() => node.agent.current()?.tables.size === 2);
    await rmdir(`${path}.new`);
    await waitFor(async () => (await written()) === 2);
  });

  test("fails with NodeRetired and keeps its old topology if the node was retired while it was down", async () => {
    const { manager, client } = await startCluster();
    const node = await play.node([manager.url], { name: "n" });
    await waitFor(() => node.agent.current()?.assignments.size === 1);
    const known = node.agent.current();
    await node.agent.stop();
    const twin = await play.node([manager.url], { name: "n" });
    await waitFor(() => twin.agent.isConfirmed);
    const back = await play.node([manager.url], { ...node, name: "other" });
    let isAdmitted = false;
    void back.agent.admitted.then(() => {
      isAdmitted = true;
    });
    await waitFor(() => back.fatal[0]);
    expect(back.fatal).toMatchObject([{ code: "NodeRetired" }]);
    await client.putTable("more", putTableRequest({ slots: 2 }));
    await waitFor(() => twin.agent.current()?.tables.size === 2);
    expect([isAdmitted, back.agent.current()?.epoch]).toEqual([false, known?.epoch]);
  });

  test("never applies a topology that retires its own running node, which would drop the node's data", async () => {
    const port = await freePort();
    const proxy = await startProxy(port);
    const { manager } = await play.manager(await play.embedded(), { port, announceUrl: proxy.url });
    await waitForLeader([manager]);
    await play.client([manager]).putTable("t", putTableRequest({ slots: 4 }));
    const node = await play.node([proxy.url], { name: "n" });
    await waitFor(() => node.agent.current()?.assignments.size === 1);
    const states: unknown[] = [];
    node.agent.onChange(() => states.push(node.agent.current()?.nodes.get(node.nodeId)?.state));
    proxy.loseHeartbeats();
    const twin = await play.node([manager.url], { name: "n" });
    await waitFor(() => twin.agent.isConfirmed);
    await waitFor(() => node.fatal[0]);
    expect(node.fatal).toMatchObject([{ code: "NodeRetired" }]);
    expect(states.filter((state) => state !== "active")).toEqual([]);
  });

  test("reports a replica's state again if it changes back after a heartbeat whose reply was lost", async () => {
    const port = await freePort();
    let state: ReplicaPosition[3] = REPLICA_IN_SYNC;
    /** The replica's state in the last heartbeat. */
    let reported: ReplicaPosition[3] = state;
    const isAnswerLost = () => {
      if (reported !== REPLICA_COPYING) return false;
      state = REPLICA_IN_SYNC;
      return true;
    };
    const proxy = await startProxy(port, { isAnswerLost });
    const { manager } = await play.manager(await play.embedded(), { port, announceUrl: proxy.url });
    await waitForLeader([manager]);
    const client = play.client([manager]);
    await client.putCluster(putClusterRequest(1));
    await client.putTable("t", putTableRequest({ slots: 1, replicas: 1 }));
    let node: RunningNode | undefined;
    const positions = () => {
      reported = state;
      const slots = [...(node?.agent.current()?.assignments.values() ?? [])].flat();
      return slots.flatMap(({ term, replicas }) => replicas.map(({ id }): ReplicaPosition => [id, term, 1, reported]));
    };
    node = await play.node([proxy.url], { positions });
    const isReady = async () => (await client.table("t")).isReady;
    await waitFor(isReady);
    state = REPLICA_COPYING;
    await waitFor(() => state === REPLICA_IN_SYNC, { what: "an answer to be lost" });
    await waitFor(isReady, { what: "the manager to know that the replica is in sync" });
  });

  test("registers again if the metadata store has lost the node's record", async () => {
    const { manager, store } = await startCluster();
    const node = await play.node([manager.url], { name: "n" });
    await waitFor(() => node.agent.isConfirmed);
    await manager.stop();
    // Delete the node's record, as a restore of metadata from before the node's first start would.
    await store.commit({ compares: [], writes: [{ kind: "delete", key: `/pika/test/demo/nodes/${node.nodeId}` }] });
    const port = Number(new URL(manager.url).port);
    const next = await play.manager(store, { port });
    await waitForLeader([next.manager]);
    const client = play.client([next.manager]);
    await waitFor(async () => (await client.nodes()).some(({ id, isAlive }) => id === node.nodeId && isAlive));
  });

  test("sends its topology to managers with outdated metadata before it accepts theirs", async () => {
    const cluster = { newClusterId: "c".repeat(32) };
    const before = await play.manager(await play.embedded(), cluster);
    await waitForLeader([before.manager]);
    await play.client([before.manager]).putTable("t", putTableRequest({ slots: 4 }));
    const port = await freePort();
    const node = await play.node([before.manager.url, `http://127.0.0.1:${port}`]);
    await waitFor(() => node.agent.current()?.assignments.size === 1, { what: "the table to be placed" });
    const known = node.agent.current();
    await before.manager.stop();
    const seen: (number | undefined)[] = [];
    node.agent.onChange(() => seen.push(node.agent.current()?.tables.size));
    // Start a manager with an empty store, as if a backup from the cluster's very beginning had been restored.
    const after = await play.manager(await play.embedded(), { ...cluster, port });
    await waitForLeader([after.manager]);
    await waitFor(() => (node.agent.current()?.epoch ?? 0) > (known?.epoch ?? 0), { what: "a newer topology" });
    expect([...(node.agent.current()?.tables.values() ?? [])]).toEqual([...(known?.tables.values() ?? [])]);
    expect(seen).not.toContain(0);
    expect(await play.client([after.manager]).table("t")).toMatchObject({ owner: "", slots: { total: 4 } });
  });
});
