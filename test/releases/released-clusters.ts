/**
 * Starts the current version on the data and metadata of a released cluster, from test/releases/. All data must be there in the
 * same order, and the passwords must still apply. The cluster must reach the highest feature level, with in-sync sets.
 * New writes must succeed, and survive a failover and a restart.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { hasEtcd, startEtcd } from "../support/managers/etcd.ts";
import { awaitMode, expectServed, fillSlots, keysLedBy } from "../support/processes/cluster-load.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";
import { awaitHighestLevel, HASTY_LEVEL } from "./level-rise.ts";
import { change, comparable, OpenedRelease } from "./opened-release.ts";
import { connectTable, NODES, type ReleaseContents, readCluster, VISITED_TABLE } from "./release-set.ts";
import { countKeysAt, VISIT_END_MS } from "./sample-level-eight.ts";
import { USER_PASSWORD } from "./sample-level-three.ts";
import { importKeys } from "./stored-keys.ts";

/** The timeout is long because each test starts a cluster twice and reads all its tables. */
const TIMEOUT_MS = 300_000;

/** Environment variables that set a process's clock to a time at which the visits have expired. */
const AFTER_VISITS = {
  NODE_OPTIONS: `--import=data:text/javascript,Date.now=(now=>()=>now()+${VISIT_END_MS + 1 - Date.now()})(Date.now)`,
};

/** Expects the keys with kept expiry entries to go, although nobody reads them. */
async function expectVisitsRemoved(cluster: ProcessCluster, { tables }: ReleaseContents): Promise<void> {
  const redis = await connectTable(cluster, VISITED_TABLE);
  onTestFinished(() => redis.disconnect());
  await expect.poll(() => redis.dbsize(), { timeout: 30_000 }).toBe(countKeysAt(VISIT_END_MS, tables[VISITED_TABLE]));
}

/** Kills a node that leads slots of the table `default`, and expects the other nodes to serve them. */
async function checkFailover(cluster: ProcessCluster): Promise<void> {
  expect(await keysLedBy(cluster, "node-1")).not.toEqual([]);
  await fillSlots(cluster, "failed over");
  await cluster.end("SIGKILL", ["node-1"]);
  await expectServed(cluster, "node-0", "failed over");
}

/** @param store the manager's flags for its metadata store. By default, the metadata is stored next to the nodes' data. */
async function check({ cluster, contents, level }: OpenedRelease, store?: readonly string[]): Promise<void> {
  const start = async (environment: Readonly<Record<string, string>> = {}) => {
    await cluster.startManager({ store, environment: { ...HASTY_LEVEL, ...environment } });
    for (const name of NODES) await cluster.startNode({ name, environment });
    await cluster.whenReady(NODES.length);
  };
  await start();
  const found = await readCluster(cluster, level);
  expect(comparable(found)).toEqual(comparable(contents));
  expect(found.facts).toMatchObject(contents.facts as object);
  const stranger = new Redis({ host: "127.0.0.1", port: cluster.portOf("node-0") });
  await expect(stranger.call("AUTH", "orders", "wrong")).rejects.toThrow("WRONGPASS");
  for (const user of level >= 3 ? ["ledger_reader", "ledger_writer"] : []) {
    await stranger.call("AUTH", user, USER_PASSWORD);
    expect(await stranger.hlen("small-hash")).toBe(5);
    await expect(stranger.get("plain")).rejects.toThrow("NOPERM");
  }
  stranger.disconnect();
  const { tables } = await cluster.ask((client) => client.topology());
  expect([...tables.values()].find(({ name }) => name === "default")?.isProtected).toBe(true);
  await awaitHighestLevel(cluster);
  await awaitMode(cluster, "orders", "Synchronous");
  const changedTables = level >= 3 ? ["ledger", "ranges"] : ["orders"];
  for (const table of changedTables) {
    const redis = await connectTable(cluster, table);
    await change(redis, contents.tables[table] ?? [], level).finally(() => redis.disconnect());
  }
  const changed = await readCluster(cluster, level, changedTables);
  await cluster.whenReady(NODES.length);
  await checkFailover(cluster);
  await cluster.end("SIGTERM");
  await start();
  expect(await readCluster(cluster, level, changedTables)).toEqual(changed);
  await expectServed(cluster, "node-0", "failed over");
  if (level < 8) return;
  await cluster.end("SIGTERM");
  await start(AFTER_VISITS);
  await expectVisitsRemoved(cluster, contents);
}

export function testStoppedCluster(release: string): void {
  test(`a stopped cluster of ${release}, with metadata of its own`, { timeout: TIMEOUT_MS }, async () => {
    const opened = new OpenedRelease(release, "cluster-stopped");
    onTestFinished(() => opened.remove());
    await check(opened);
  });
}

export function testKilledCluster(release: string): void {
  test.runIf(hasEtcd())(`a killed cluster of ${release}, with metadata in etcd`, { timeout: TIMEOUT_MS }, async () => {
    const etcd = await startEtcd();
    onTestFinished(() => etcd.stop());
    const opened = new OpenedRelease(release, "cluster-killed");
    onTestFinished(() => opened.remove());
    await importKeys(etcd.url, JSON.parse(readFileSync(join(opened.directory, "etcd.json"), "utf8")));
    await check(opened, ["--etcd", etcd.url]);
  });
}
