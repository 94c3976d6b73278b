/**
 * Tests a local cluster whose real file system fills up.
 * The problem must be reported everywhere that users look, and its remedies must work while the disk is full.
 */

import { describe, expect, onTestFinished, test } from "vitest";
import { hasWriteFault } from "../../operator/diagnosis/notes.ts";
import { canMount, SmallDisk } from "../support/limits/small-disk.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const MIB = 1024 * 1024;

const manifest = (nodes: number): string => `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: full}
spec:
  nodes: {replicas: ${nodes}, config: {segmentBytes: ${MIB}, diskWatermarkBytes: ${32 * MIB}}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: full}, slots: 4, replicas: 1}
`;

describe.skipIf(!canMount())("a full disk in a local cluster", () => {
  test("is reported until space is freed, and does not keep the cluster from starting or scaling up", async () => {
    const cluster = await LocalClusterProcess.create("full", 2);
    const disk = new SmallDisk(cluster.dataOf("node-0"), 128);
    const redis = cluster.client(0, { lazyConnect: true, retryStrategy: () => 100, maxRetriesPerRequest: null });
    onTestFinished(async () => {
      await cluster.down();
      disk.remove();
      await cluster.remove();
    });
    const http = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${cluster.httpPort(0)}${path}`);
    const hasMetric = async (line: string): Promise<boolean> => (await (await http("/metrics")).text()).includes(line);
    const file = cluster.writeManifest(manifest(1));
    expect((await cluster.up(file)).code).toBe(0);
    await cluster.ready();
    for (let i = 0; i < 100; i++) await redis.set(`k${i}`, "v");

    disk.fillTo(8 * MIB);
    await waitFor(async () => hasWriteFault((await cluster.ask()).findings), { what: "a status with failing writes" });
    expect((await cluster.askManagers((client) => client.status())).isReady).toBe(false);
    await expect(redis.set("more", "v")).rejects.toThrow(/^OOM/);
    await expect
      .poll(async () => (await cluster.status()).stdout)
      .toMatch(/error: the disk is full on .*B free.*not ready: writes fail/s);
    await expect.poll(() => hasMetric("pika_node_disk_full 1")).toBe(true);
    await expect.poll(() => cluster.log("node-0")).toContain("the disk is full: writes are refused");
    expect((await http("/readyz")).status).toBe(200);

    await cluster.down();
    expect(await cluster.up(file)).toMatchObject({ code: 0 });
    expect(await redis.del("k0")).toBe(1);
    expect(await cluster.apply(cluster.writeManifest(manifest(2)))).toMatchObject({ code: 0 });
    const [moved = ""] = await cluster.keysLedBy(1, 1);
    expect(await redis.set(moved, "v")).toBe("OK");

    disk.makeRoom();
    await cluster.ready();
    await expect.poll(() => hasMetric("pika_node_disk_space_low 0")).toBe(true);
    await expect.poll(() => cluster.log("node-0")).toContain("the disk accepts writes again");
  });
});
