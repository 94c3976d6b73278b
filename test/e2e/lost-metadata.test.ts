/** All metadata is lost under nodes that keep serving, and is rebuilt from them (docs/operations/restore.md). */

import { rmSync } from "node:fs";
import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import type { Topology } from "../../node/meta/topology/topology.ts";
import { hasEtcd } from "../support/managers/etcd.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { RestoredCluster } from "../support/processes/restored-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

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

/** Sets new keys until it is stopped. @returns what stops it, and checks that every acknowledged key is there. */
function startWriter(redis: Redis): () => Promise<void> {
  const acknowledged: string[] = [];
  let isStopped = false;
  const writing = (async () => {
    for (let i = 0; !isStopped && redis.status !== "end"; i++) {
      if ((await redis.set(`key-${i}`, i).catch(() => undefined)) === "OK") acknowledged.push(`key-${i}`);
    }
  })();
  return async () => {
    const count = acknowledged.length;
    await waitFor(() => acknowledged.length > count + 50, { what: "writes after the rebuild" });
    isStopped = true;
    await writing;
    expect(await redis.exists(acknowledged)).toBe(acknowledged.length);
  };
}

/** Replicas keep their ids only if no data was copied. */
function layoutOf({ tables, assignments, featureLevel, clusterId }: Topology) {
  const replicas = [...assignments].map(
    ([id, slots]) => [id, slots.map((slot) => [slot.consensus, slot.replicas])] as const,
  );
  return { clusterId, featureLevel, tables, replicas: new Map(replicas) };
}

test("`pika up` rebuilds its store under writes, and keeps passwords, users and consistent tables", async () => {
  const cluster = await LocalClusterProcess.create("lost", 3);
  onTestFinished(() => cluster.remove());
  const started = await cluster.up(cluster.write("cluster.yaml", MANIFEST));
  expect(started.code, started.stderr).toBe(0);
  const client = cluster.connect();
  onTestFinished(() => client.close());
  const login = (username: string, password: string) => {
    const redis = new Redis({
      host: "127.0.0.1",
      port: cluster.clientPort(0),
      username,
      password,
      retryStrategy: null,
    });
    onTestFinished(() => redis.disconnect());
    return redis.on("error", () => undefined);
  };
  const writers = ["orders", "ledger"].map((table) => startWriter(login(table, "sesame")));
  await login("orders", "sesame").acl("SETUSER", "orders_job", "on", ">job", "+@all", "~*");
  const before = await client.topology();
  const pids = [0, 1, 2].map((node) => cluster.pidOf(`node-${node}`));

  process.kill(cluster.pidOf("manager-0") as number, "SIGSTOP");
  rmSync(cluster.dataOf("manager-0"), { recursive: true });
  await cluster.kill("manager-0");
  await cluster.ready();
  expect(cluster.log("manager-0")).toContain("rebuilt the metadata from the nodes");
  const after = await client.topology();
  expect(layoutOf(after)).toEqual(layoutOf(before));
  expect(after.epoch).toBeGreaterThan(before.epoch);
  await expect(login("orders", "wrong").get("key-0")).rejects.toThrow(/WRONGPASS|closed/);

  const applied = await cluster.apply(
    cluster.write("more.yaml", `${MANIFEST}\n---\n${tableOf("later", "replicas: 1")}`),
  );
  expect(applied.code, applied.stderr).toBe(0);
  expect((await client.table("later")).id).toBeGreaterThan(Math.max(...before.tables.keys()));
  expect((await client.table("orders")).dynamicUsers).toEqual(["job"]);
  expect(await login("orders_job", "job").get("key-0")).toBe("0");
  for (const finish of writers) await finish();
  expect([0, 1, 2].map((node) => cluster.pidOf(`node-${node}`))).toEqual(pids);
}, 180_000);

test.skipIf(!hasEtcd())(
  "a manager with --rebuild-cluster-id fills an empty etcd, and says which node it waits for",
  async () => {
    const cluster = new RestoredCluster("etcd", 2);
    onTestFinished(() => cluster.remove());
    await cluster.startAll();
    await cluster.putCluster();
    await cluster.putTable("orders");
    const { clusterId } = await cluster.whenReady();
    const before = await cluster.ask((client) => client.topology());
    const redis = cluster.connect(0, "orders");
    await redis.set("old", "value");
    expect(await redis.wait(1, 60_000)).toBe(1);

    await cluster.stopStoreAndManager();
    cluster.loseMetadata();
    await cluster.end("SIGKILL", ["node-1"]);
    await cluster.startStoreAndManager(["--rebuild-cluster-id", clusterId]);
    const notes = async () => (await cluster.ask((client) => client.status())).notes.join();
    await expect
      .poll(notes, { timeout: 30_000 })
      .toContain("rebuilding the metadata from the nodes: waiting for 1 of 2 nodes: node-1");
    await expect(cluster.putCluster()).rejects.toMatchObject({ code: "ManagerSettling" });

    await cluster.startNode({ name: "node-1" });
    await cluster.whenReady();
    expect(layoutOf(await cluster.ask((client) => client.topology()))).toEqual(layoutOf(before));
    const finish = startWriter(cluster.connect(1, "orders"));
    expect(await cluster.connect(1, "orders").get("old")).toBe("value");
    await finish();
  },
  180_000,
);
