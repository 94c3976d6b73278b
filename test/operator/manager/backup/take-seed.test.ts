/** Tests when a table that waits for its `spec.restore` adopts the hash seed of its source. */

import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import type { SeedSource } from "../../../../node/meta/api/backup-api.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { findTable } from "../../../../operator/manager/core/cluster-state.ts";
import { findStateEvents } from "../../../../operator/manager/insight/core/state-events.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const SOURCE = { clusterId: "f".repeat(32), id: 7, slots: 2, hashSeed: "0123456789abcdef" };

async function start(table: Partial<TableSpec>): Promise<ScriptedBackup> {
  const cluster = new ScriptedBackup(await ScriptedNodes.onMachines(["a", "b", "c"], { slots: 2 }));
  await cluster.putTable("clone", { restore: true, ...table }, { table: "t" });
  await cluster.play.pass(1000);
  return cluster;
}

function offer(cluster: ScriptedBackup, over: Partial<SeedSource> = {}, name = "clone") {
  return cluster.play.post("/v1/restore", {
    table: cluster.sent(name).id,
    action: "seed",
    source: { ...SOURCE, ...over },
  });
}

test("a table that is being restored can take its source's hash seed; it gets a new table id and keeps its other fields", async () => {
  const cluster = await start({ passwordHashes: ["a".repeat(64)], leaders: "Together" });
  const before = cluster.play.state;
  const record = present(findTable(before, "clone"), "the table");
  expect(await offer(cluster)).toEqual({ state: "restoring", isApplied: true, isDeclared: true });
  const { id } = cluster.sent("clone");
  expect(id).toBeGreaterThan(record.table.id);
  expect(findStateEvents(before, cluster.play.state)).toEqual([]);
  await cluster.play.elect();
  await cluster.play.pass(3000);
  expect(await offer(cluster)).toMatchObject({ isApplied: true });
  const { state } = cluster.play;
  expect(findTable(state, "clone")).toEqual({ ...record, table: { ...record.table, id, hashSeed: SOURCE.hashSeed } });
  expect([state.tables.has(record.table.id), state.assignments.has(record.table.id)]).toEqual([false, false]);
  expect(cluster.table("clone")).toMatchObject({ isReady: true, restore: { state: "restoring" } });
});

test.each<[string, Partial<TableSpec>, number?]>([
  ["needs feature level 5", {}, 4],
  ["has 4 slots, and its source has 2", { slots: 4 }],
  ["is consistent", { consistency: "Consistent", replicas: 3 }],
  ["has quota.maxBytes", { quota: { maxBytes: 2 ** 30 } }],
  ["has ordered keys", { orderedKeys: true }],
  ["has ordered keys", { splitKeys: ["m"] }],
  ["has minInSyncReplicas", { minInSyncReplicas: 1 }],
])(
  "a table that cannot take its restore source's hash seed is refused with the reason: %s",
  async (text, table, level) => {
    const cluster = await start(table, level);
    const before = cluster.sent("clone");
    expect(await offer(cluster)).toMatchObject({
      error: { code: "RestoreRefused", message: expect.stringContaining(text) },
    });
    expect(cluster.sent("clone")).toEqual(before);
  },
);

test("a table may take its source's hash seed only during a restore that `spec.restore` started", async () => {
  const cluster = await start({});
  const refused = {
    error: { code: "RestoreRefused", message: expect.stringContaining("does not wait for a restore") },
  };
  await cluster.play.post("/v1/restore", { table: cluster.sent().id, action: "begin" });
  expect(cluster.sent().isRestoring).toBe(true);
  expect(await offer(cluster, {}, "t")).toMatchObject(refused);
  await cluster.play.post("/v1/restore", { table: cluster.sent("clone").id, action: "end" });
  expect(await offer(cluster)).toMatchObject(refused);
});

test("a table that is being restored may not take its source's hash seed if it would also get the source's table id", async () => {
  const cluster = await start({});
  const { clusterId, counters } = cluster.play.state;
  const id = counters.nextTableId as SeedSource["id"];
  expect(await offer(cluster, { clusterId, id })).toMatchObject({ error: { code: "RestoreRefused" } });
  expect(await offer(cluster, { clusterId, id: cluster.sent().id })).toMatchObject({ isApplied: true });
});
