/** Tests `keyCount` through the manager's API, its metadata store and its client. */

import { expect, test, vi } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { ManagerClient } from "../../../../operator/manager/api/client.ts";
import { readLevelRefusal } from "../../../../operator/manager/core/field-levels.ts";
import { putTableRequest, SECRET } from "../../../support/managers/managers.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const APPROXIMATE = { keyCount: "Approximate" } as const;
const refusal = (code: string, path: string, words: string) => ({
  error: { code, path, message: expect.stringContaining(words) },
});

/** Starts two nodes that support the feature level `level`, with the table `t`. */
async function startAt(level: number, table: object = {}): Promise<ScriptedBackup> {
  const cluster = new ScriptedBackup(await ScriptedNodes.onMachines(["a", "b"], { slots: 2, ...table }));
  expect([cluster.status.featureLevel, cluster.table().isReady]).toEqual([level, true]);
  return cluster;
}

test("an approximate table is sent to the nodes as such, also after a manager election", async () => {
  const cluster = await startAt(7, APPROXIMATE);
  await cluster.play.elect();
  expect([cluster.table().spec, cluster.sent()]).toMatchObject([APPROXIMATE, APPROXIMATE]);
  await cluster.putTable("t", { ...APPROXIMATE, quota: { maxOpsPerSecond: 10 } });
  expect(cluster.sent()).toMatchObject({ ...APPROXIMATE, quota: { maxOpsPerSecond: 10 } });
});

test("keyCount cannot be changed in either direction", async () => {
  const cluster = await startAt(7, APPROXIMATE);
  await cluster.putTable("exact");
  const immutable = (has: string) =>
    refusal("Immutable", "spec.keyCount", `has keyCount ${has}, which cannot be changed: create a new table`);
  expect(await cluster.putTable("t")).toMatchObject(immutable("Approximate"));
  expect(await cluster.putTable("exact", APPROXIMATE)).toMatchObject(immutable("Exact"));
});

test("a size limit and ordered keys are refused in a new and in an existing approximate table", async () => {
  const cluster = await startAt(7, APPROXIMATE);
  const { tables } = cluster.play.state;
  for (const [spec, path] of [
    [{ quota: { maxBytes: 1e9 } }, "spec.quota.maxBytes"],
    [{ orderedKeys: true as const }, "spec.orderedKeys"],
    [{ splitKeys: ["g"] }, "spec.distribution"],
  ] satisfies [object, string][]) {
    for (const name of ["new", "t"]) {
      const reply = await cluster.putTable(name, { ...APPROXIMATE, ...spec });
      expect(reply).toMatchObject(refusal("BadRequest", path, "with keyCount Approximate"));
    }
  }
  expect(cluster.play.state.tables).toBe(tables);
});

test("an approximate table is not created below feature level 7", async () => {
  const old = await startAt(6);
  expect(await old.putTable("new", APPROXIMATE)).toMatchObject(refusal("NotSupported", "spec.keyCount", "level 7"));
  expect(old.play.state.tables.size).toBe(1);
});

test("the client does not send keyCount to a manager of 0.6.0, which would create an exact table", async () => {
  const { status } = await ScriptedBackup.start();
  const client = new ManagerClient({ managers: [], secret: SECRET, caller: "test" }, new SystemClock());
  vi.spyOn(client, "status").mockResolvedValue({ ...status, featureLevel: 6, maxFeatureLevel: 6 });
  const refused = await client.putTable("t", putTableRequest(APPROXIMATE)).catch(readLevelRefusal);
  client.close();
  expect(refused).toEqual({ field: "keyCount", level: 7 });
});
