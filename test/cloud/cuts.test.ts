/** Tests what clients and load balancers see when a node is partitioned from the whole cluster, or from one peer. */

import type { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { MANAGER, type ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const KEYS = Array.from({ length: 30 }, (_, index) => `key:${index}`);
/** The time allowed for reconnecting: the longest interval between connection attempts, plus a handshake on a busy machine. */
const RECONNECT_MS = 3000;

async function measureUntil(isReached: () => Promise<boolean>): Promise<number> {
  const startMs = clock.monotonicMs();
  await waitFor(isReached, { timeoutMs: 20_000 });
  return Math.round(clock.monotonicMs() - startMs);
}

/** Returns the node's `cluster_state`, and the status codes of /servingz and /readyz. */
async function readHealth(cluster: ProcessCluster, name: string): Promise<string> {
  const info = await cluster.at(name, (redis) => redis.cluster("INFO"));
  const replies = await Promise.all(["/servingz", "/readyz"].map((path) => fetch(cluster.member(name).httpUrl + path)));
  return [/cluster_state:(\w+)/.exec(info)?.[1], ...replies.map(({ status }) => status)].join(" ");
}

/** Writes the keys one by one. Returns the errors, and the time of the slowest command. */
async function writeKeys(redis: Redis): Promise<{ errors: string[]; slowestMs: number }> {
  const errors: string[] = [];
  let slowestMs = 0;
  for (const key of KEYS) {
    const startMs = clock.monotonicMs();
    await redis.set(key, "1").catch((error: Error) => errors.push(error.message));
    slowestMs = Math.max(slowestMs, Math.round(clock.monotonicMs() - startMs));
    if (slowestMs > 5000) break;
  }
  return { errors, slowestMs };
}

test("an isolated node fails cluster_state and /servingz after 10 s, but the loss of the manager changes nothing", async () => {
  const { cluster, cloud } = await startInCloud({ link: { delayMs: 1 } });
  await cluster.create({ slots: 8, replicas: 3 }, DEFAULT_FAILOVER);
  const names = cluster.nodes.map(({ name }) => name);
  const readAll = () => Promise.all(names.map((name) => readHealth(cluster, name)));

  await cloud.cut(MANAGER, names);
  await delay(clock, 12_000);
  expect(await readAll()).toEqual(["ok 200 200", "ok 200 200", "ok 200 200"]);
  await cloud.heal();
  await cluster.whenReady();

  await cloud.cut("node-0", [MANAGER, ...names]);
  const failedMs = await measureUntil(async () => (await readHealth(cluster, "node-0")) === "fail 503 200");
  const during = await readAll();
  const { errors, slowestMs } = await writeKeys(cluster.client("node-0"));
  await cloud.heal();
  const recoveredMs = await measureUntil(async () => (await readHealth(cluster, "node-0")) === "ok 200 200");

  printFigures({ failedMs, slowestErrorMs: slowestMs, recoveredMs });
  expect(during).toEqual(["fail 503 200", "ok 200 200", "ok 200 200"]);
  expect(failedMs).toBeGreaterThan(9000);
  expect(failedMs).toBeLessThan(11_000);
  expect(errors).toEqual(KEYS.map(() => expect.stringMatching(/^CLUSTERDOWN/)));
  expect(slowestMs).toBeLessThan(1000);
  expect(recoveredMs).toBeLessThan(RECONNECT_MS);
});

test("after 9 s of a cut between two nodes, commands over it fail at once, until the link is back", async () => {
  const { cluster, cloud } = await startInCloud({ link: { delayMs: 1 } });
  await cluster.create({ slots: 8, replicas: 3 }, DEFAULT_FAILOVER);
  const [redis, third] = [cluster.client("node-0"), cluster.client("node-2")];

  await cloud.cut("node-0", ["node-1"]);
  await delay(clock, 9500);
  const { errors, slowestMs } = await writeKeys(redis);
  const beside = await writeKeys(third);
  const health = await readHealth(cluster, "node-0");
  await cloud.heal();
  const recoveredMs = await measureUntil(async () => (await writeKeys(redis)).errors.length === 0);

  printFigures({ errorCount: errors.length, slowestMs, recoveredMs });
  expect(slowestMs).toBeLessThan(1000);
  expect(new Set(errors)).toEqual(new Set(["CLUSTERDOWN The cluster is down"]));
  expect(errors.length).toBeLessThan(KEYS.length);
  expect([beside.errors, health]).toEqual([[], "ok 200 200"]);
  expect(recoveredMs).toBeLessThan(RECONNECT_MS);
});

test("five cuts of a default table's leader lose no acknowledged write", async () => {
  const { cluster, cloud } = await startInCloud({ link: { delayMs: 1 } });
  await cluster.create({ slots: 8, replicas: 2, leaders: "Together" }, DEFAULT_FAILOVER);
  const names = cluster.nodes.map(({ name }) => name);
  // The test reaches every node during a cut, so the isolated leader keeps getting writes.
  const writers = cluster.nodes.map(({ name, host, port }) => new ListWriter({ name, host, port, pauseMs: 2 }));
  for (const writer of writers) {
    onTestFinished(() => writer.close());
    writer.start();
  }
  const pausesMs: number[] = [];
  for (let round = 0; round < 5; round++) {
    await Promise.all(writers.map((writer) => writer.advanced(500)));
    const [leader = ""] = await cluster.byLeads();
    const others = writers.filter((_, index) => names[index] !== leader);
    for (const writer of others) writer.longestPauseMs = 0;
    await cloud.cut(leader, [MANAGER, ...names]);
    await waitFor(async () => (await cluster.leadsOf(leader)) === 0, { timeoutMs: 30_000, what: "a failover" });
    await Promise.all(others.map((writer) => writer.advanced(500)));
    pausesMs.push(Math.round(Math.max(...others.map(({ longestPauseMs }) => longestPauseMs))));
    await cloud.heal();
    await cluster.whenReady();
  }
  await Promise.all(writers.map((writer) => writer.stop()));

  printFigures({ pausesMs, acknowledged: writers.map(({ acknowledgedCount }) => acknowledgedCount) });
  const faults = await Promise.all(writers.map((writer, index) => writer.faults(cluster.portOf(names[index] ?? ""))));
  expect(faults.flat()).toEqual([]);
});
