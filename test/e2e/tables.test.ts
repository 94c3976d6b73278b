/** Tests tables from a client's side: the admin login, password changes, and redirect routing. */

import { Cluster } from "ioredis";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";

/** @param defaultPassword the password of the `default` table. If it is omitted, that table has no password. */
const manifest = (ordersPassword: string, defaultPassword?: string) => `
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: tables}
spec:
  nodes: {replicas: 2}
  auth: {adminSecretRef: {name: passwords, key: admin}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: tables}, slots: 4${defaultPassword === undefined ? ", access: Open" : ", passwordSecretRef: {name: passwords, key: default}"}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: orders}
spec: {clusterRef: {name: tables}, slots: 4, passwordSecretRef: {name: passwords, key: orders}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: smart}
spec: {clusterRef: {name: tables}, slots: 16, replicas: 1, clientRouting: Redirect}
---
apiVersion: v1
kind: Secret
metadata: {name: passwords}
stringData: {admin: admin-secret, orders: ${ordersPassword}, default: ${defaultPassword ?? "none"}}
`;

let cluster: LocalClusterProcess;

const client = (node: number, login: { username?: string; password?: string } = {}) => cluster.client(node, login);
const failure = (reply: Promise<unknown>) => reply.then(String, (error: Error) => error.message);

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("tables", 2);
  expect(await cluster.up(cluster.writeManifest(manifest("first")))).toMatchObject({ code: 0 });
});

afterAll(() => cluster.remove());

describe("tables", () => {
  test("CONFIG SET requires the admin user once that user has a password", async () => {
    for (const redis of [client(0), client(0, { username: "orders", password: "first" })]) {
      expect(await failure(redis.config("SET", "slowlog-log-slower-than", "5"))).toMatch(/^NOPERM/);
      expect(await failure(redis.call("SELECT", "smart"))).toBe("OK");
    }
    const admin = client(0, { username: "admin", password: "admin-secret" });
    expect(await admin.config("SET", "slowlog-log-slower-than", "10000")).toBe("OK");
    expect(await failure(client(0).call("SELECT", "orders"))).toMatch(/^(NOPERM|WRONGPASS|ERR)/);
    expect(await failure(client(0).call("AUTH", "admin", "wrong"))).toMatch(/^WRONGPASS/);
  });

  test("after a password's Secret changes, connections with the old password are closed, and new ones need the new password", async () => {
    const before = client(1, { username: "orders", password: "first" });
    expect(await before.set("k", "v")).toBe("OK");
    const closed = new Promise((resolve) => before.once("close", resolve));
    expect(await cluster.apply(cluster.writeManifest(manifest("second")))).toMatchObject({ code: 0 });
    await closed;
    before.disconnect();
    for (const node of [0, 1]) {
      expect(await failure(client(node).call("AUTH", "orders", "first"))).toMatch(/^WRONGPASS/);
      expect(await client(node, { username: "orders", password: "second" }).get("k")).toBe("v");
    }
  });

  test("a table's first password closes the connections that have not given it, and its removal closes none", async () => {
    const [anonymous, prepared] = [client(0), client(0, { username: "default", password: "own" })];
    for (const redis of [anonymous, prepared]) expect(await redis.set("k", "v")).toBe("OK");
    const id = await prepared.client("ID");
    const closed = new Promise((resolve) => anonymous.once("close", resolve));
    expect(await cluster.apply(cluster.writeManifest(manifest("second", "own")))).toMatchObject({ code: 0 });
    await closed;
    anonymous.disconnect();
    expect(await failure(client(0).call("GET", "k"))).toMatch(/^NOAUTH/);
    const named = client(0, { password: "own" });
    for (const redis of [prepared, named]) expect(await redis.get("k")).toBe("v");
    expect(await cluster.apply(cluster.writeManifest(manifest("second")))).toMatchObject({ code: 0 });
    for (const redis of [prepared, named, client(0)]) expect(await redis.get("k")).toBe("v");
    expect(await prepared.client("ID")).toBe(id);
  });

  test("SELECT 0 keeps a client in its own table, and AUTH without a user name gets the same error as in Redis", async () => {
    const orders = client(1, { username: "orders", password: "second" });
    expect(await orders.call("SELECT", "0")).toBe("OK");
    expect(await orders.set("mine", "v")).toBe("OK");
    expect(await client(0).get("mine")).toBeNull();
    expect(await failure(client(0).call("AUTH", "second"))).toBe(
      "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
    );
  });

  test("a table with redirects answers MOVED on a node that does not lead the slot", async () => {
    const plain = [client(0), client(1)];
    for (const redis of plain) expect(await redis.call("SELECT", "smart")).toBe("OK");
    let movedCount = 0;
    for (let i = 0; i < 20; i++) {
      const replies = await Promise.all(plain.map((redis) => failure(redis.set(`moved:${i}`, "x"))));
      expect(replies.filter((reply) => reply === "OK")).toHaveLength(1);
      movedCount += replies.filter((reply) => /^MOVED \d+ 127\.0\.0\.1:\d+$/.test(reply)).length;
    }
    expect(movedCount).toBe(20);
  });

  test("a Redis Cluster client works on a table with redirects", async () => {
    const smart = new Cluster([{ host: "127.0.0.1", port: cluster.clientPort(0) }], {
      redisOptions: { username: "smart", password: "any" },
    });
    onTestFinished(() => smart.disconnect());
    for (let i = 0; i < 30; i++) expect(await smart.set(`smart:${i}`, `${i}`)).toBe("OK");
    for (let i = 0; i < 30; i++) expect(await smart.get(`smart:${i}`)).toBe(`${i}`);
  });
});
