import { readFile, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { Cluster, Redis } from "ioredis";
import { afterEach, beforeEach, expect, it } from "vitest";
import { THIS_RELEASE } from "../../node/base/transitions.ts";
import type { RunningNode } from "../../node/node.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { freePort } from "../support/free-port.ts";
import { Playground, putClusterRequest, putTableRequest, SECRET, waitForLeader } from "../support/managers/managers.ts";
import { createWholeNode } from "../support/nodes/whole-node.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { waitFor } from "../support/wait-for.ts";

let directory: string;
let node: RunningNode | undefined;
beforeEach(() => {
  directory = makeFolder();
});
afterEach(async () => {
  await node?.stop();
});

async function start(values: Record<string, string> = {}): Promise<RunningNode> {
  node = createWholeNode({ dataDir: directory, ...values });
  await node.start();
  return node;
}

it("a node serves commands and keeps its data across a clean restart", async () => {
  let running = await start();
  let redis = new Redis({ port: running.clientPort, host: "127.0.0.1", retryStrategy: () => null });
  await redis.mset({ a: "1", b: "2", c: "3" });
  expect(await redis.dbsize()).toBe(3);
  expect((await fetch(`http://127.0.0.1:${running.httpPort}/readyz`)).status).toBe(200);
  expect((await fetch(`http://127.0.0.1:${running.httpPort}/nope`)).status).toBe(404);
  const metrics = await (await fetch(`http://127.0.0.1:${running.httpPort}/metrics`)).text();
  expect(metrics).toMatch(/^pika_node_replicas_leading 64$/m);
  redis.disconnect();
  await running.stop();
  await running.stop();
  running = await start();
  redis = new Redis({ port: running.clientPort, host: "127.0.0.1", retryStrategy: () => null });
  expect(await redis.mget("a", "b", "c")).toEqual(["1", "2", "3"]);
  redis.disconnect();
});

it("CLUSTER SLOTS returns the announced host, else the listen address, or the host name if that is a wildcard", async () => {
  const announcedBy = async (values: Record<string, string>) => {
    const port = `${await freePort()}`;
    const running = await start({ port, ...values });
    const cluster = new Cluster([{ host: "127.0.0.1", port: Number(port) }], { clusterRetryStrategy: () => null });
    cluster.on("error", () => undefined);
    const redis = new Redis({ port: Number(port), host: "127.0.0.1", retryStrategy: () => null });
    const slots = (await redis.cluster("SLOTS")) as unknown as [number, number, [string, number]][];
    if (values.host === "127.0.0.1") expect(await cluster.set("a", "1")).toBe("OK");
    cluster.disconnect();
    redis.disconnect();
    await running.stop();
    return slots[0]?.[2][0];
  };
  expect(await announcedBy({ host: "127.0.0.1" })).toBe("127.0.0.1");
  expect(await announcedBy({ host: "0.0.0.0" })).toBe(hostname());
  expect(await announcedBy({ host: "0.0.0.0", announceHost: "a.example" })).toBe("a.example");
});

it("each INFO section reports the node's actual state", async () => {
  const running = await start({ fsync: "always", cacheBytes: "8Mi" });
  const redis = new Redis({ port: running.clientPort, host: "127.0.0.1", retryStrategy: () => null });
  // The client's handshake tries a command of later Redis versions.
  await redis.config("RESETSTAT");
  await redis.set("a", "1");
  await redis.call("NOSUCH").catch(() => undefined);
  await redis.hget("a", "f").catch(() => undefined);
  const everything = await redis.info("everything");
  expect(await redis.config("GET", "cache-bytes")).toEqual(["cache-bytes", "8388608"]);
  expect(await redis.config("SET", "cache-bytes", "8388608")).toBe("OK");
  await expect(redis.config("SET", "cache-bytes", "16mb")).rejects.toThrow("immutable");
  expect(everything).toContain("cache_bytes:8388608\r\n");
  for (const line of [
    "redis_version:7.0",
    `pika_version:${THIS_RELEASE.version}`,
    "role:master",
    "connected_slaves:0",
    "binlog_segments:1",
  ]) {
    expect(everything).toContain(line);
  }
  expect(everything).toMatch(/^cmdstat_set:calls=1,/m);
  expect(everything).toMatch(/^errorstat_ERR:count=1\r\nerrorstat_WRONGTYPE:count=1\r$/m);
  expect(everything).toMatch(/^total_error_replies:2\r$/m);
  expect(everything).toMatch(/^db0:keys=1,/m);
  expect(await redis.info()).not.toContain("cmdstat_");
  expect((await redis.info("all")).match(/^# /gm)?.length).toBe(everything.match(/^# /gm)?.length);
  await redis.config("RESETSTAT");
  expect(await redis.info("errorstats")).not.toContain("count=");
  redis.disconnect();
});

it("a node removes expired keys in the background and counts them in INFO", async () => {
  const running = await start();
  const redis = new Redis({ port: running.clientPort, host: "127.0.0.1", retryStrategy: () => null });
  const isCounted = async () => (await redis.info("stats")).includes("expired_keys:1\r\n");
  expect(await isCounted()).toBe(false);
  await redis.set("k", "v", "PX", 1);
  await waitFor(isCounted);
  expect(await redis.dbsize()).toBe(0);
  redis.disconnect();
});

it("a node whose port is in use fails with ListenFailed and releases its data directory", async () => {
  const first = await start();
  const port = String(first.clientPort);
  const other = makeFolder();
  await expect(start({ dataDir: other, port })).rejects.toMatchObject({ code: "ListenFailed" });
  const second = await start({ dataDir: other });
  await second.stop();
  await first.stop();
});

it("a node fails to start if its data directory is in use, or if it has managers but no secret", async () => {
  const first = await start();
  await expect(start()).rejects.toThrow(/use/);
  await first.stop();
  await expect(start({ managers: "http://127.0.0.1:1" })).rejects.toMatchObject({ code: "InvalidOption" });
});

it("a node that waits for managers reports that on /readyz, and can be stopped while it waits", async () => {
  const play = new Playground();
  const { manager } = await play.manager(await play.embedded());
  await waitForLeader([manager]);
  const secretFile = join(directory, "secret");
  await writeFile(secretFile, SECRET);
  const stopping = new AbortController();
  const [port, peerPort] = [`${await freePort()}`, `${await freePort()}`];
  const values = { port, peerPort, secretFile, dataDir: join(directory, "data") };
  const waiting = createWholeNode({ ...values, managers: "http://127.0.0.1:1" }, { signal: stopping.signal });
  const started = waiting.start();
  const failed = expect(started).rejects.toMatchObject({ code: "Stopping" });
  const readyz = async (one: RunningNode) => fetch(`http://127.0.0.1:${one.httpPort}/readyz`);
  await waitFor(async () => /waiting for a manager/.test(await (await readyz(waiting)).text()));
  expect((await readyz(waiting)).status).toBe(503);
  stopping.abort();
  await failed;
  await waiting.stop();
  const client = play.client([manager]);
  await client.putCluster(putClusterRequest(1));
  await client.putTable("default", putTableRequest({ slots: 4, replicas: 1 }));
  node = createWholeNode({ ...values, managers: manager.url });
  await node.start();
  expect(await (await readyz(node)).text()).toBe("ok\n");
  await node.stop();
  node = createWholeNode({ ...values, managers: manager.url });
  await node.start();
  const redis = new Redis({ port: node.clientPort, host: "127.0.0.1", retryStrategy: () => null });
  expect(await redis.set("a", "1")).toBe("OK");
  redis.disconnect();
  await node.stop();
  await play.stop();
});

it("a member stores a table with keyCount Approximate in a directory that 0.6.0 refuses", async () => {
  const play = new Playground();
  const { manager } = await play.manager(await play.embedded());
  await waitForLeader([manager]);
  const client = play.client([manager]);
  await client.putCluster(putClusterRequest(1));
  await client.putTable("default", putTableRequest({ slots: 2, replicas: 1, keyCount: "Approximate" }));
  const [secretFile, dataDir] = [join(directory, "secret"), join(directory, "data")];
  await writeFile(secretFile, SECRET);
  const [port, peerPort] = [`${await freePort()}`, `${await freePort()}`];
  const running = await start({ port, peerPort, secretFile, dataDir, managers: manager.url });
  const redis = await RespClient.connect(running.clientPort);
  await waitFor(async () => (await redis.call("SET k v")) === "OK");
  expect(await redis.call("PIKA KEYSPACE")).toHaveLength(33);
  redis.close();
  await running.stop();
  await play.stop();
  expect(JSON.parse(await readFile(join(dataDir, "identity.json"), "utf8"))).toMatchObject({ formatVersion: 4 });
});

it("KEYS returns sorted keys with --ordered-keys", async () => {
  const { clientPort } = await start({ orderedKeys: "true" });
  const redis = new Redis({ port: clientPort, host: "127.0.0.1", retryStrategy: () => null });
  const keys = Array.from({ length: 50 }, (_, index) => `k${100 + index}`);
  await Promise.all(keys.map((key) => redis.set(key, "v")));
  expect(await redis.keys("k*")).toEqual(keys);
  redis.disconnect();
});

it("HELLO and MODULE LIST show the modules that --modules names", async () => {
  await expect(start({ modules: "json,search" })).rejects.toThrow('modules is "json,search"; allowed are json, bloom');
  const { clientPort } = await start({ modules: "bloom, json" });
  const client = await RespClient.connect(clientPort);
  const [hello, listed] = await client.pipeline("HELLO 3", "MODULE LIST");
  const entry = (name: string) => new Map(Object.entries({ name, ver: 80_000, path: "", args: [] }));
  expect(listed).toEqual([entry("ReJSON"), entry("bf")]);
  expect((hello as Map<string, unknown>).get("modules")).toEqual(listed);
  client.close();
});

it("on a node that presents itself as standalone Redis 7.4, WAITAOF syncs the log even with fsync=no", async () => {
  const { clientPort } = await start({ clientRouting: "standalone", redisVersion: "7.4", fsync: "no" });
  const redis = new Redis({ port: clientPort, host: "127.0.0.1", retryStrategy: () => null });
  expect(await redis.info("server")).toMatch(/redis_version:7\.4\.1\r\n.*redis_mode:standalone\r\n/s);
  await redis.set("a", "1");
  expect(await redis.call("WAITAOF", 0, 0, 0)).toEqual([0, 0]);
  expect(await redis.call("WAITAOF", 1, 0, 0)).toEqual([1, 0]);
  await redis.mset({ a: "2", b: "2" });
  expect(await redis.call("WAITAOF", 1, 0, 0)).toEqual([1, 0]);
  expect(await redis.call("WAITAOF", 0, 1, 10)).toEqual([1, 0]);
  redis.disconnect();
});

it.each([
  [{}, "300"],
  [{ tcpKeepalive: "60" }, "60"],
])("a node started with %o has a tcp-keepalive of %s s", async (values, seconds) => {
  const client = await RespClient.connect((await start(values)).clientPort);
  expect(await client.ask("CONFIG", "GET", "tcp-keepalive")).toEqual(["tcp-keepalive", seconds]);
  client.close();
});
