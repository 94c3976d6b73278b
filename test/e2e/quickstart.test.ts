/**
 * Tests the quickstart as a user runs it from a checkout: redis-cli and redis-benchmark on any node, and edits of the manifest.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PIKA, PIKA_FROM_SOURCES, run } from "../support/processes/program.ts";
import { spreadQuickstart } from "../support/processes/spread-quickstart.ts";

const NODES = [0, 1, 2];
const MORE = `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: demo}
spec: {nodes: {replicas: 4}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: demo}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: wide}
spec: {clusterRef: {name: demo}, slots: 8, replicas: 4}
`;

let cluster: LocalClusterProcess;
const client = (node: number, login: { username?: string; password?: string } = {}) => cluster.client(node, login);
const quickstart = () => cluster.writeManifest(spreadQuickstart());
const cli = (node: number, ...args: string[]) => run("redis-cli", ["-p", `${cluster.clientPort(node)}`, ...args]);

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("demo", 4);
  // Start the cluster from the TypeScript sources, as the README does.
  cluster.program = PIKA_FROM_SOURCES;
  const started = await cluster.up(quickstart());
  expect(started).toMatchObject({ code: 0 });
  expect(started.stdout).toContain("ready: cluster demo");
  // Use the bundled program for the remaining commands, because it starts faster.
  cluster.program = PIKA;
});

afterAll(() => cluster.remove());

describe("the quickstart cluster, with leaders on all nodes", () => {
  test("redis-cli can write and read through each node", async () => {
    for (const node of NODES) {
      expect((await cli(node, "set", `cli:${node}`, "x")).stdout.trim()).toBe("OK");
      expect((await cli((node + 1) % 3, "get", `cli:${node}`)).stdout.trim()).toBe("x");
      expect((await cli(node, "-c", "get", `cli:${node}`)).stdout.trim()).toBe("x");
    }
  });

  test("tables are isolated from each other, and a wrong password is refused", async () => {
    const orders = client(1, { username: "orders", password: "quick-start-only" });
    await orders.set("{iso}k", "of orders");
    expect(await client(2).get("{iso}k")).toBeNull();
    expect(await orders.dbsize()).toBe(1);
    expect((await cli(0, "--user", "orders", "--pass", "wrong", "get", "k")).stderr).toContain("WRONGPASS");
    await orders.flushall();
    expect(await client(0).get("cli:0")).toBe("x");
    expect(await orders.select("0" as never).catch((error: Error) => error.message)).toBe("OK");
  });

  test("redis-benchmark's default tests run without an error at each node", async () => {
    for (const node of NODES) {
      const tests = "ping,set,get,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,lrange_100,mset";
      const args = ["-p", `${cluster.clientPort(node)}`, "-n", "1000", "-r", "1000", "-P", "4", "-q", "-t", tests];
      const result = await run("redis-benchmark", args);
      expect(result.code).toBe(0);
      expect(`${result.stdout}${result.stderr}`).not.toMatch(/error/i);
    }
  });

  test("pika status reports a ready cluster, and each node serves /healthz, /readyz and /metrics", async () => {
    await expect
      .poll(async () => JSON.parse((await cluster.status("-o", "json")).stdout).status)
      .toMatchObject({ isReady: true, slots: { total: 80, withLeader: 80 } });
    expect((await cluster.status()).stdout).toContain("demo-nodes-2");
    for (const node of NODES) {
      for (const path of ["healthz", "readyz"]) {
        expect((await fetch(`http://127.0.0.1:${cluster.httpPort(node)}/${path}`)).status).toBe(200);
      }
      const metrics = await (await fetch(`http://127.0.0.1:${cluster.httpPort(node)}/metrics`)).text();
      expect(metrics).toContain("pika_node_");
    }
  });

  test("pika apply adds a node and a table, and slots move to the new node", async () => {
    const applied = await cluster.apply(cluster.writeManifest(MORE));
    expect(applied).toMatchObject({ code: 0 });
    expect(applied.stdout).toContain("1 more node: replicas move there");
    expect(await cluster.keysLedBy(3, 1)).toHaveLength(1);
    expect(applied.stdout).toContain("table orders is not in the manifests: it is kept");
    expect(await client(3, { username: "wide", password: "" }).set("k", "of wide")).toBe("OK");
    expect(await client(3).get("cli:0")).toBe("x");
  });

  test("a scale-down keeps a node that a table's replica count needs, and scaling back up cancels the drain", async () => {
    const fewer = await cluster.pika("apply", "-f", quickstart(), "--wait");
    expect(fewer).toMatchObject({ code: 1, stderr: expect.stringMatching(/table wide: .*4 replicas.*demo-nodes-3/) });
    await cluster.down();
    expect(await cluster.up(quickstart())).toMatchObject({ code: 0 });
    await expect.poll(async () => (await cluster.status()).stdout).toMatch(/demo-nodes-3 .* draining/);
    expect(await cluster.pika("apply", "-f", cluster.writeManifest(MORE))).toMatchObject({
      code: 0,
    });
    expect((await cluster.status()).stdout).not.toContain("draining");
    expect(await client(3).get("cli:0")).toBe("x");
  }, 240_000);

  test("a second pika up and an invalid manifest each fail with a clear reason", async () => {
    expect((await cluster.up(quickstart())).stderr).toContain("already runs");
    const bad = cluster.write(
      "bad.yaml",
      "apiVersion: pika.io/v1alpha1\nkind: PikaCluster\nmetadata: {name: demo}\nspec:\n  nodes: {replicas: x}\n",
    );
    expect((await cluster.apply(bad)).stderr).toContain("bad.yaml:5:21: spec.nodes.replicas");
  });
});
