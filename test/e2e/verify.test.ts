/**
 * Tests `pika verify` on a local cluster: equal replicas under load, a replica changed on disk, and the repair that it suggests.
 */

import { renameSync } from "node:fs";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import type { VerifyReport } from "../../operator/cli/verify/verify-report.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { verifyTable } from "../support/processes/verify-table.ts";
import { createDiskStore } from "../support/storage/disk-stores.ts";

const MANIFEST = `
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: { name: demo }
spec: { nodes: { replicas: 3 } }
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: { name: default }
spec: { clusterRef: { name: demo }, slots: 4, replicas: 3, leaders: Spread }
`;

async function writeUntil(redis: Redis, isDone: () => boolean): Promise<void> {
  for (let round = 0; !isDone(); round++) {
    const pipeline = redis.pipeline().select(round % 2);
    for (let i = 0; i < 20; i++) {
      pipeline.incr(`counter${i}`).set(`brief${round}-${i}`, i, "PX", 1 + i);
      pipeline.zadd(`zset${i}`, round, `m${round}`).xadd(`stream${i}`, "*", "f", round);
    }
    if (round % 50 === 49) pipeline.flushdb();
    expect((await pipeline.exec())?.filter(([error]) => error)).toEqual([]);
  }
}

/** Changes the last byte of the key's record in a stopped node's database. */
async function changeRecord(dataDirectory: string, key: string): Promise<void> {
  const store = createDiskStore(join(dataDirectory, "database"));
  await store.open();
  const iterator = store.iterate({ gte: Buffer.of(0), lt: Buffer.of(0xff) });
  const batch = store.newBatch();
  for (const entry of await iterator.next(1_000_000)) {
    if (entry.key.includes(key)) batch.put(entry.key, entry.value.fill("!", entry.value.length - 1));
  }
  await iterator.close();
  await store.write(batch, { sync: true });
  await store.close();
}

test("pika verify finds the replicas equal under load, and identifies a tampered replica, which is then repaired", async () => {
  const cluster = await LocalClusterProcess.create("demo", 3);
  onTestFinished(() => cluster.remove());
  const manifest = cluster.writeManifest(MANIFEST);
  const up = async (): Promise<void> => {
    expect(await cluster.up(manifest)).toMatchObject({ code: 0 });
    await cluster.ready();
  };
  await up();
  const redis = cluster.client(0);
  await redis.set("victim", "value");
  const slot = Number(await redis.cluster("KEYSLOT", "victim")) >> 12;
  let isDone = false;
  const writing = writeUntil(redis, () => isDone);
  const loaded = await verifyTable(cluster, "default");
  isDone = true;
  await writing.finally(() => redis.disconnect());
  expect(loaded).toMatchObject({ code: 0, stdout: expect.stringMatching(/default: 4 slots, \d+ keys: 4 equal/) });

  await cluster.down();
  await changeRecord(cluster.dataOf("node-1"), "victim");
  await up();
  const changed = await verifyTable(cluster, "default", "-o", "json");
  const { counts, slots }: VerifyReport = JSON.parse(changed.stdout);
  expect([changed.code, counts.equal]).toEqual([1, 3]);
  expect(slots[slot]).toMatchObject({ result: "different", minority: ["demo-nodes-1"] });

  expect(await cluster.pika("handover", "demo-nodes-1")).toMatchObject({ code: 0 });
  await cluster.down();
  renameSync(cluster.dataOf("node-1"), join(cluster.dataDir, "wrong"));
  await up();
  expect(await verifyTable(cluster, "default", "--slot", `${slot}`)).toMatchObject({ code: 0 });
});
