/** Drains a node with a slot's only replica while the archiver is down. The backup must have no gap afterwards. */

import { expect, onTestFinished, test } from "vitest";
import { clusterText, tableText } from "../support/backup/backup-manifests.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";

const LIMIT = { timeout: 60_000 };

test("a drain waits for an archiver that is down, and leaves no gap in the backup", async () => {
  const cluster = await LocalClusterProcess.create("demo", 2);
  onTestFinished(() => cluster.remove());
  const tables = ["orders", "unarchived"].map((name) => tableText(name, "replicas: 1, leaders: Spread, access: Open"));
  const head = clusterText(`backup: {url: "${cluster.archiveUrl}", tables: [orders]}`, 2);
  expect(await cluster.up(cluster.writeManifest([head, ...tables].join("")))).toMatchObject({ code: 0 });
  const orders = cluster.client(0, { username: "orders", password: "any" });
  const write = (value: string) => Promise.all(Array.from({ length: 50 }, (_, i) => orders.set(`k${i}`, value)));
  await cluster.restorable(1);

  const startArchiver = cluster.keepDown("archiver");
  await write("unarchived so far");
  expect(await cluster.pika("drain", "demo-nodes-1")).toMatchObject({ code: 0 });
  // The other table shows when the move would have finished without a backup.
  await expect.poll(() => cluster.holdersOf("unarchived"), LIMIT).toEqual([[0], [0]]);
  await expect.poll(async () => (await cluster.holdersOf("orders")).toSorted(), LIMIT).toEqual([[0], [0, 1]]);

  startArchiver();
  await expect.poll(() => cluster.holdersOf("orders"), LIMIT).toEqual([[0], [0]]);
  const drainedMs = Date.now();
  await write("after the drain");
  await cluster.restorable(drainedMs);
  expect((await cluster.ask()).backup?.tables[0]?.windows).toHaveLength(1);
  expect(await cluster.pika("backup", "verify")).toMatchObject({ code: 0 });
});
