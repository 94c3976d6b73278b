/**
 * A disk that fails under a node with LevelDB: a table of its database is cut short while it is mapped, and the kernel ends the process by
 * SIGBUS, as for a read error. The next start names the file, and other nodes take over; nothing of it is lost.
 */

import { readdirSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { afterEach, beforeEach, expect, test } from "vitest";
import { listLevelTables } from "../../node/base/level-files/level-tables.ts";
import { freePort } from "../support/free-port.ts";
import { putClusterRequest, putTableRequest } from "../support/managers/managers.ts";
import type { PikaProcess } from "../support/processes/pika-process.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const VALUE = "x".repeat(900);
/** More than a memtable holds: some of it is in tables soon. */
const KEYS = Array.from({ length: 24_000 }, (_, i) => `key-${i}`);

let cluster: ProcessCluster;
let connections: Redis[];
beforeEach(() => {
  cluster = new ProcessCluster();
  connections = [];
});
afterEach(async () => {
  for (const connection of connections) connection.disconnect();
  await cluster.remove();
}, 60_000);

function connect(port: number): Redis {
  const redis = new Redis({ host: "127.0.0.1", port, maxRetriesPerRequest: 0, retryStrategy: () => null });
  redis.on("error", () => undefined);
  connections.push(redis);
  return redis;
}

/** A node with a small cache, over a directory of its own. */
async function startNode(name: string): Promise<{ process: PikaProcess; port: number }> {
  const [port, peerPort, httpPort] = [await freePort(), await freePort(), await freePort()];
  const ports = ["--port", `${port}`, "--peer-port", `${peerPort}`, "--http-port", `${httpPort}`];
  const process = cluster.start([cluster.nodeFlags(name), ports, ["--cache-bytes", "4Mi", "--engine", "leveldb"]]);
  await process.says("node ready", 120_000);
  return { process, port };
}

async function forAll(redis: Redis, ask: (redis: Redis, key: string) => Promise<unknown>): Promise<unknown[]> {
  const answers: unknown[] = [];
  for (let at = 0; at < KEYS.length; at += 500) {
    answers.push(...(await Promise.all(KEYS.slice(at, at + 500).map((key) => ask(redis, key)))));
  }
  return answers;
}

test("a node that a failing disk ended says so, and is replaced from the others", { timeout: 240_000 }, async () => {
  await cluster.startManager();
  await cluster.ask((client) => client.putCluster(putClusterRequest(2)));
  await cluster.ask((client) => client.putTable("default", putTableRequest({ slots: 2, replicas: 2 })));
  const [first, second] = await Promise.all([startNode("a"), startNode("b")]);
  await cluster.whenReady(2);
  const writer = connect(second.port);
  await forAll(writer, (redis, key) => redis.set(key, VALUE));
  expect(await writer.wait(1, 60_000)).toBe(1);
  const database = join(cluster.directory, "a", "database");
  await waitFor(() => listLevelTables(database).length > 0, {
    timeoutMs: 30_000,
    what: "tables on the first node's disk",
  });
  // What is read now is mapped.
  await forAll(connect(first.port), (redis, key) => redis.get(key));
  for (const { path } of listLevelTables(database)) truncateSync(path, 0);
  await forAll(connect(first.port), (redis, key) => redis.get(key)).catch(() => undefined);
  expect(await first.process.ended()).toBe("SIGBUS");
  const again = await startNode("a");
  expect(again.process.output).toMatch(/cannot be read completely[^\n]*\.ldb[^\n]*0 of its \d+ bytes/);
  expect(again.process.output).toContain("were quarantined");
  expect(readdirSync(join(cluster.directory, "a")).filter((name) => name.startsWith("retired-"))).toHaveLength(1);
  await cluster.whenReady(2);
  const { notes } = await cluster.ask((client) => client.status());
  expect(notes).toContainEqual(expect.stringMatching(/^a has damaged data \(.*\.ldb.*resyncing/));
  expect(
    (await forAll(connect(again.port), (redis, key) => redis.get(key))).filter((value) => value !== VALUE),
  ).toEqual([]);
});
