/** Tests that lost metadata is rebuilt from the nodes, which keep serving meanwhile (docs/operations/metadata.md). */

import { rmSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { sha256 } from "../../node/base/auth/mac.ts";
import type { Topology } from "../../node/meta/topology/topology.ts";
import { ListWriter, type ListWriterOptions } from "../support/clients/list-writers.ts";
import { hasEtcd, startEtcd } from "../support/managers/etcd.ts";
import { notesOf } from "../support/managers/notes.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";

const HEAD = "apiVersion: pika.io/v1alpha1, kind";
const tableOf = (name: string, fields: string) =>
  `{${HEAD}: PikaTable, metadata: {name: ${name}}, spec: {clusterRef: {name: lost}, slots: 4, passwordSecretRef: {name: s, key: k}, ${fields}}}`;
const READER = '{name: reader, rules: "+@read ~*", passwordSecretRef: {name: s, key: k}}';
const MANIFEST = [
  `{${HEAD}: PikaCluster, metadata: {name: lost}, spec: {nodes: {replicas: 3}}}`,
  "{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {k: sesame}}",
  tableOf("orders", `replicas: 2, redisVersion: "7.4", quota: {maxBytes: 1Gi}, users: [${READER}]`),
  tableOf("ledger", "consistency: Consistent"),
].join("\n---\n");

/** Starts a writer. The returned function stops it, and checks that it kept its connection and lost no write. */
async function startWriter(options: Omit<ListWriterOptions, "name">): Promise<() => Promise<void>> {
  const writer = new ListWriter({ name: "w", pauseMs: 20, ...options });
  onTestFinished(() => writer.close());
  writer.start();
  await writer.advanced(1);
  return async () => {
    await writer.advanced(50);
    await writer.stop();
    expect([await writer.faults(options.port), writer.disconnectCount]).toEqual([[], 0]);
  };
}

/** Returns the parts of a topology that a rebuild must preserve. Unchanged replica ids prove that no data was copied. */
function layoutOf({ tables, assignments, featureLevel, clusterId }: Topology) {
  const replicas = [...assignments].map(
    ([id, slots]) => [id, slots.map((slot) => [slot.consensus, slot.replicas])] as const,
  );
  return { clusterId, featureLevel, tables, replicas: new Map(replicas) };
}

test("pika up rebuilds a lost metadata store while clients write, and keeps passwords, users and consistent tables", async () => {
  const cluster = await LocalClusterProcess.create("lost", 3);
  onTestFinished(() => cluster.remove());
  const started = await cluster.up(cluster.writeManifest(MANIFEST));
  expect(started.code, started.stderr).toBe(0);
  const readTopology = () => cluster.askManagers((client) => client.topology());
  const describeTable = (name: string) => cluster.askManagers((client) => client.table(name));
  const login = (username: string, password: string) => cluster.client(0, { username, password });
  const writers = await Promise.all(
    ["orders", "ledger"].map((table) => startWriter({ port: cluster.clientPort(0), table, password: "sesame" })),
  );
  await login("orders", "sesame").set("key-0", 0);
  await login("orders", "sesame").acl("SETUSER", "orders_job", "on", ">job", "+@all", "~*");
  await cluster.ready();
  const before = await readTopology();
  const pids = [0, 1, 2].map((node) => cluster.pidOf(`node-${node}`));

  cluster.pause("manager-0");
  rmSync(cluster.dataOf("manager-0"), { recursive: true });
  await cluster.kill("manager-0");
  await cluster.ready();
  expect(cluster.log("manager-0")).toContain("rebuilt the metadata from the nodes");
  const after = await readTopology();
  expect(layoutOf(after)).toEqual(layoutOf(before));
  expect(after.epoch).toBeGreaterThan(before.epoch);
  await expect(login("orders", "wrong").get("key-0")).rejects.toThrow(/WRONGPASS|closed/);

  const applied = await cluster.apply(cluster.writeManifest(`${MANIFEST}\n---\n${tableOf("later", "replicas: 1")}`));
  expect(applied.code, applied.stderr).toBe(0);
  expect((await describeTable("later")).id).toBeGreaterThan(Math.max(...before.tables.keys()));
  expect((await describeTable("orders")).dynamicUsers).toEqual(["job"]);
  expect(await login("orders_job", "job").get("key-0")).toBe("0");
  for (const finish of writers) await finish();
  expect([0, 1, 2].map((node) => cluster.pidOf(`node-${node}`))).toEqual(pids);
}, 180_000);

test.skipIf(!hasEtcd())(
  "a manager with --rebuild-cluster-id fills an empty etcd, and says which node it waits for",
  async () => {
    const cluster = new ProcessCluster();
    onTestFinished(() => cluster.remove());
    const startOnNewEtcd = async (...flags: string[]) => {
      const etcd = await startEtcd();
      onTestFinished(() => etcd.stop());
      await cluster.startManager({ store: ["--etcd", etcd.url], flags });
    };
    const login = { username: "orders", password: "sesame" };
    await startOnNewEtcd();
    for (let i = 0; i < 2; i++) await cluster.startNode();
    await cluster.putCluster();
    await cluster.putTable("orders", { slots: 8, replicas: 2, passwordHashes: [sha256(login.password)] });
    const { clusterId } = await cluster.whenReady();
    const before = await cluster.ask((client) => client.topology());
    const redis = cluster.client("node-0", login);
    await redis.set("old", "value");
    expect(await redis.wait(1, 60_000)).toBe(1);

    await cluster.end("SIGTERM", ["manager"]);
    await cluster.end("SIGKILL", ["node-1"]);
    await startOnNewEtcd("--rebuild-cluster-id", clusterId);
    const notes = async () => notesOf(await cluster.ask((client) => client.status())).join();
    await expect
      .poll(notes, { timeout: 30_000 })
      .toContain("rebuilding the metadata from the nodes: waiting for 1 of 2 nodes: node-1");
    await expect(cluster.putCluster()).rejects.toMatchObject({ code: "ManagerSettling" });

    await cluster.startNode({ name: "node-1" });
    await cluster.whenReady();
    expect(layoutOf(await cluster.ask((client) => client.topology()))).toEqual(layoutOf(before));
    const finish = await startWriter({ port: cluster.portOf("node-1"), table: "orders", password: login.password });
    expect(await cluster.client("node-1", login).get("old")).toBe("value");
    await finish();
  },
  180_000,
);
