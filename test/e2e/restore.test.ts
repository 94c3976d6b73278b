/**
 * Metadata that are put back from an older copy, under nodes that went on: no table shows another one's data, and what the
 * copy lacks is taken over from the nodes (docs/operations/restore.md).
 */

import { afterEach, expect, test } from "vitest";
import { hasEtcd } from "../support/managers/etcd.ts";
import { RestoredCluster, type StoreKind } from "../support/processes/restored-cluster.ts";

const KEYS = Array.from({ length: 60 }, (_, i) => `key-${i}`);

let cluster: RestoredCluster;

afterEach(async () => {
  await cluster.remove();
}, 60_000);

async function fill(table: string, what = table): Promise<void> {
  const redis = cluster.connect(0, table);
  for (const key of KEYS) expect(await redis.set(key, `${key} of ${what}`)).toBe("OK");
  if (table === "doubled") expect(await redis.wait(1, 60_000)).toBe(1);
}

/** What of a table differs at a node from what was written last. */
async function staleKeys(table: string, what: string, node: number): Promise<string[]> {
  const redis = cluster.connect(node, table);
  const values = await Promise.all(KEYS.map((key) => redis.get(key)));
  return KEYS.filter((key, i) => values[i] !== `${key} of ${what}`);
}

/** What a table's client reads at each node; a command that is not answered fails the test by its time. */
async function expectOwn(table: string): Promise<void> {
  for (const node of cluster.nodes.keys()) {
    const redis = cluster.connect(node, table);
    const values = await Promise.all(KEYS.map((key) => redis.get(key)));
    expect(values).toEqual(KEYS.map((key) => `${key} of ${table}`));
  }
}

async function restoreAfter(kind: StoreKind, order: readonly string[]): Promise<void> {
  cluster = new RestoredCluster(kind, 2);
  await cluster.startAll();
  await cluster.putCluster();
  await cluster.putTable("before");
  await cluster.whenReady();
  await cluster.copyMetadata("copy");
  for (const table of ["alpha", "beta"]) await cluster.putTable(table);
  await cluster.whenReady();
  for (const table of ["before", "alpha", "beta"]) await fill(table);
  await cluster.stopAll();
  cluster.restoreMetadata("copy");
  await cluster.startAll();
  for (const table of order) await cluster.putTable(table);
  await cluster.whenReady();
  for (const table of ["before", "alpha", "beta"]) await expectOwn(table);
}

test("tables that the copy lacks have their own data again, made anew in the other order", async () => {
  await restoreAfter("embedded", ["beta", "alpha"]);
}, 300_000);

test("and in the same order", async () => {
  await restoreAfter("embedded", ["alpha", "beta"]);
}, 300_000);

test.skipIf(!hasEtcd())(
  "and on an etcd whose data directory was put back",
  async () => {
    await restoreAfter("etcd", ["beta", "alpha"]);
  },
  300_000,
);

test("a node whose volume was put back takes from the others what it lacks; what nobody else has is told of", async () => {
  cluster = new RestoredCluster("embedded", 2);
  await cluster.startAll();
  // The node stays the leader of its slots, so it has to fetch from its followers.
  await cluster.putCluster("Manual");
  await cluster.putTable("doubled", 2);
  await cluster.putTable("alone", 1);
  await cluster.whenReady();
  const tables = ["doubled", "alone"];
  for (const table of tables) await fill(table, "then");
  await cluster.copyVolume("node-1", "copy");
  await cluster.whenReady();
  for (const table of tables) await fill(table, "now");
  await cluster.whenHeard("node-1");
  await cluster.restoreVolume("node-1", "copy");
  await cluster.whenReady();
  for (const node of [0, 1]) expect(await staleKeys("doubled", "now", node)).toEqual([]);
  // Half of its slots are there alone: they are as they were, for every client.
  const stale = await staleKeys("alone", "now", 0);
  expect(stale.length).toBeGreaterThan(0);
  expect(stale.length).toBeLessThan(KEYS.length);
  expect(await staleKeys("alone", "now", 1)).toEqual(stale);
  // The note that it is away goes with the next reports of its peers.
  const notes = async () => (await cluster.whenReady()).notes;
  await expect
    .poll(notes, { timeout: 30_000 })
    .toEqual([expect.stringMatching(/^node-1 came back with missing data.*: alone: 4 slots$/)]);
}, 300_000);
