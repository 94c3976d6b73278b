/**
 * Tests restoring the metadata from an old backup while the nodes have newer state (docs/operations/metadata.md).
 * No table may show another table's data, and whatever the backup lacks must be recovered from the nodes.
 */

import { cpSync, rmSync } from "node:fs";
import { afterEach, beforeEach, expect, test } from "vitest";
import { sha256 } from "../../node/base/auth/mac.ts";
import { type Etcd, hasEtcd, startEtcd } from "../support/managers/etcd.ts";
import { notesOf } from "../support/managers/notes.ts";
import { PATIENT_DETECTION_SECONDS } from "../support/processes/detection.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const KEYS = Array.from({ length: 60 }, (_, i) => `key-${i}`);

const NODES = ["node-0", "node-1"];

let cluster: ProcessCluster;
/** Undefined if the manager uses its embedded store. */
let etcd: Etcd | undefined;

beforeEach(() => {
  cluster = new ProcessCluster();
  etcd = undefined;
});
afterEach(async () => {
  await cluster.remove();
  await etcd?.stop();
});

/** A table's password is its name. */
const connect = (node: number, table: string) =>
  cluster.client(`node-${node}`, { username: table, password: table, enableReadyCheck: false });

/** Creates a table. Retries, because a manager refuses the request while it waits for the nodes after its start. */
async function putTable(name: string, replicas = 2): Promise<void> {
  const put = () => cluster.putTable(name, { slots: 8, replicas, passwordHashes: [sha256(name)] }).then(() => true);
  await waitFor(put, { timeoutMs: 60_000 });
}

const startManager = () => cluster.startManager({ store: etcd && ["--etcd", etcd.url] });

async function startAll(): Promise<void> {
  await startManager();
  for (const name of NODES) await cluster.startNode({ name });
  await Promise.all(cluster.nodes.map(({ process }) => process.says("node ready", 120_000)));
}

function copy(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true });
  cpSync(from, to, { recursive: true });
}

/** Stops the manager and applies `change` to the metadata directory. The manager is not restarted. */
async function changeMetadata(change: (directory: string) => void): Promise<void> {
  await cluster.end("SIGTERM", ["manager"]);
  if (etcd) await etcd.restart(change);
  else change(cluster.dataOf("metadata"));
}

/**
 * Applies `change` to a node's data directory across a restart. Uses SIGKILL, because SIGTERM would hand the slots over first.
 */
async function changeVolume(name: string, change: (directory: string) => void): Promise<void> {
  await cluster.end("SIGKILL", [name]);
  change(cluster.dataOf(name));
  await cluster.bringBack(name);
}

/** Waits until the manager has a current report of the node, which reports twice a second. */
async function whenHeard(name: string): Promise<void> {
  const sinceMs = performance.now();
  const isHeard = async () => {
    const askedMs = performance.now();
    const { silentMs } = await cluster.ask((client) => client.node(name));
    return askedMs - (silentMs ?? Number.POSITIVE_INFINITY) > sinceMs + 600;
  };
  await waitFor(isHeard, { what: `a report of ${name}` });
}

async function fill(table: string, what = table): Promise<void> {
  const redis = connect(0, table);
  for (const key of KEYS) expect(await redis.set(key, `${key} of ${what}`)).toBe("OK");
  if (table === "doubled") expect(await redis.wait(1, 60_000)).toBe(1);
}

/** Returns the keys whose value, read through `node`, is not the one that `fill(table, what)` wrote. */
async function staleKeys(table: string, what: string, node: number): Promise<string[]> {
  const redis = connect(node, table);
  const values = await Promise.all(KEYS.map((key) => redis.get(key)));
  return KEYS.filter((key, i) => values[i] !== `${key} of ${what}`);
}

/** Checks through every node that the table holds its own values. An unanswered command makes the test time out. */
async function expectOwn(table: string): Promise<void> {
  for (const node of cluster.nodes.keys()) {
    const redis = connect(node, table);
    const values = await Promise.all(KEYS.map((key) => redis.get(key)));
    expect(values).toEqual(KEYS.map((key) => `${key} of ${table}`));
  }
}

async function restoreAfter(order: readonly string[]): Promise<void> {
  await startAll();
  await cluster.putCluster();
  await putTable("before");
  await cluster.whenReady();
  await changeMetadata((directory) => copy(directory, cluster.dataOf("copy")));
  await startManager();
  for (const table of ["alpha", "beta"]) await putTable(table);
  await cluster.whenReady();
  for (const table of ["before", "alpha", "beta"]) await fill(table);
  await cluster.end("SIGTERM", NODES);
  await changeMetadata((directory) => copy(cluster.dataOf("copy"), directory));
  await startAll();
  for (const table of order) await putTable(table);
  await cluster.whenReady();
  for (const table of ["before", "alpha", "beta"]) await expectOwn(table);
}

test("after the metadata is restored from an old copy, newer tables regain their data when recreated in reverse order", async () => {
  await restoreAfter(["beta", "alpha"]);
}, 300_000);

test("after the metadata is restored from an old copy, newer tables regain their data when recreated in the same order", async () => {
  await restoreAfter(["alpha", "beta"]);
}, 300_000);

test.skipIf(!hasEtcd())(
  "after etcd's data directory is restored from an old copy, newer tables regain their data when recreated",
  async () => {
    etcd = await startEtcd();
    await restoreAfter(["beta", "alpha"]);
  },
  300_000,
);

test("a node whose volume is restored from an old copy fetches newer writes from its followers, and reports unreplicated losses", async () => {
  await startAll();
  // The node stays the leader of its slots, so it has to fetch from its followers.
  await cluster.putCluster({ failover: { mode: "Manual", detectionSeconds: PATIENT_DETECTION_SECONDS } });
  await putTable("doubled", 2);
  await putTable("alone", 1);
  await cluster.whenReady();
  const tables = ["doubled", "alone"];
  for (const table of tables) await fill(table, "then");
  await changeVolume("node-1", (directory) => copy(directory, cluster.dataOf("copy")));
  for (const table of tables) await fill(table, "now");
  await whenHeard("node-1");
  await changeVolume("node-1", (directory) => copy(cluster.dataOf("copy"), directory));
  for (const node of [0, 1]) expect(await staleKeys("doubled", "now", node)).toEqual([]);
  // Half of the slots of `alone` have their only replica on node 1. Those slots are back at the old data, through either node.
  const stale = await staleKeys("alone", "now", 0);
  expect(stale.length).toBeGreaterThan(0);
  expect(stale.length).toBeLessThan(KEYS.length);
  expect(await staleKeys("alone", "now", 1)).toEqual(stale);
  // Poll, because the note that node 1 is down disappears only with the next reports of its peers.
  const notes = async () => notesOf(await cluster.whenReady());
  await expect
    .poll(notes, { timeout: 30_000 })
    .toEqual([expect.stringMatching(/^node-1 came back with missing data.*: alone: 4 slots$/)]);
}, 300_000);
