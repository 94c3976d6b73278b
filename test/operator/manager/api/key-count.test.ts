/** Tests `keyCount` through the manager's API and its metadata store. */

import { expect, test } from "vitest";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const APPROXIMATE = { keyCount: "Approximate" } as const;
const refusal = (code: string, path: string, words: string) => ({
  error: { code, path, message: expect.stringContaining(words) },
});

/** Starts two nodes with the table `t`. */
async function start(table: object): Promise<ScriptedBackup> {
  const cluster = new ScriptedBackup(await ScriptedNodes.onMachines(["a", "b"], { slots: 2, ...table }));
  expect(cluster.table().isReady).toBe(true);
  return cluster;
}

test("an approximate table is sent to the nodes as such, also after a manager election", async () => {
  const cluster = await start(APPROXIMATE);
  await cluster.play.elect();
  expect([cluster.table().spec, cluster.sent()]).toMatchObject([APPROXIMATE, APPROXIMATE]);
  await cluster.putTable("t", { ...APPROXIMATE, quota: { maxOpsPerSecond: 10 } });
  expect(cluster.sent()).toMatchObject({ ...APPROXIMATE, quota: { maxOpsPerSecond: 10 } });
});

test("keyCount cannot be changed in either direction", async () => {
  const cluster = await start(APPROXIMATE);
  await cluster.putTable("exact");
  const immutable = (has: string) =>
    refusal("Immutable", "spec.keyCount", `has keyCount ${has}, which cannot be changed: create a new table`);
  expect(await cluster.putTable("t")).toMatchObject(immutable("Approximate"));
  expect(await cluster.putTable("exact", APPROXIMATE)).toMatchObject(immutable("Exact"));
});

test("a size limit and ordered keys are refused in a new and in an existing approximate table", async () => {
  const cluster = await start(APPROXIMATE);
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
