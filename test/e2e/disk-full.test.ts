/**
 * Tests nodes on a real file system that fills up.
 * Writes must fail with a clear error, while reads and deletes keep working and the process stays up.
 * The node must recover by itself once there is space, and lose no acknowledged write.
 */

import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { ListWriter } from "../support/clients/list-writers.ts";
import { canMount, SmallDisk } from "../support/limits/small-disk.ts";
import { PAUSED_DETECTION_SECONDS } from "../support/processes/detection.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { compareReplicas } from "../support/processes/stored-digests.ts";
import { waitFor } from "../support/wait-for.ts";

const MIB = 1024 * 1024;
const SIZE_MIB = 64;

/** Returns how many of the writer's writes were refused, and checks that every error matches `allowed`. */
function refusalsOf(writer: ListWriter, allowed: RegExp): number {
  let count = 0;
  for (const [text, times] of writer.refusals) {
    expect(text).toMatch(allowed);
    count += times;
  }
  return count;
}

/**
 * Returns the faults in the writer's data, such as lost writes.
 * Retries until the slots are served, because a slot is unavailable while it rolls back writes that could not be logged.
 */
function faultsOnceServed(writer: ListWriter, port: number): Promise<string[]> {
  return waitFor(() => writer.faults(port), { timeoutMs: 40_000, what: "slots that are served" });
}

describe.skipIf(!canMount())("a full disk", () => {
  /** Starts a standalone node on a small disk. */
  async function startAlone(watermarkBytes: number) {
    const cluster = new ProcessCluster();
    const disk = new SmallDisk(cluster.dataOf("alone"), SIZE_MIB);
    onTestFinished(async () => {
      await cluster.end("SIGKILL");
      disk.remove();
      await cluster.remove();
    });
    const sizes = ["--segment-bytes", "1Mi", "--cache-bytes", "4Mi", "--standalone-slots", "4"];
    const start = (bytes: number) => cluster.startAlone({ flags: [...sizes, "--disk-watermark-bytes", `${bytes}`] });
    const node = await start(watermarkBytes);
    return { cluster, disk, node, start };
  }

  test("below the watermark, a node refuses writes but still serves reads and deletes", async () => {
    const { cluster, disk, node } = await startAlone(16 * MIB);
    const redis = cluster.client("alone");
    await redis.mset("kept", "a", "deleted", "b", "matched:1", "c", "matched:2", "d");
    const writer = new ListWriter({ name: "w", port: node.port, padding: "x".repeat(500), pauseMs: 1 });
    onTestFinished(() => writer.close());
    writer.start();
    await writer.advanced(200);
    disk.fillTo(8 * MIB);
    const refusal = await waitFor(() =>
      redis.set("more", "c").then(
        () => undefined,
        (error: Error) => error.message,
      ),
    );
    expect(refusal).toMatch(
      /^OOM [\d.]+ ([KM]i)?B are left on the disk, less than 16 MiB( and [\d.]+ ([KM]i)?B for the reserve)?: writes are refused until there is room/,
    );
    expect(await redis.get("kept")).toBe("a");
    expect(await redis.del("deleted")).toBe(1);
    expect(await redis.exists("deleted")).toBe(0);
    expect(await redis.call("PKPATTERNMATCHDEL", "matched:*", "string", 1)).toBe(1);
    expect(await redis.call("PKPATTERNMATCHDEL", "matched:*")).toBe(1);
    disk.makeRoom();
    await writer.advanced(100);
    expect(await redis.set("more", "c")).toBe("OK");
    await writer.stop();
    refusalsOf(writer, /^OOM /);
    expect(await writer.faults(node.port)).toEqual([]);
  });

  test("a node that fills its disk completely keeps serving reads, and accepts writes again once there is space", async () => {
    const { cluster, disk, node, start } = await startAlone(1);
    const redis = cluster.client("alone");
    await redis.set("kept", "a");
    disk.fillTo(12 * MIB);
    const writer = new ListWriter({ name: "w", port: node.port, padding: "x".repeat(10_000), pauseMs: 1 });
    onTestFinished(() => writer.close());
    writer.start();
    const full = /^(OOM|MISCONF) .*(disk|no space)/i;
    const isFull = () => {
      if (writer.acknowledgedCount > 500 && writer.refusals.size === 0) disk.fillTo(MIB / 4);
      return refusalsOf(writer, full) > 50;
    };
    await waitFor(isFull, { timeoutMs: 40_000, what: "refused writes" });
    expect(await redis.get("kept")).toBe("a");
    expect(await redis.ping()).toBe("PONG");
    disk.makeRoom();
    await writer.advanced(100);
    await writer.stop();
    expect(await writer.faults(node.port)).toEqual([]);
    // Kill and restart the node, to check that the data on disk is complete too.
    await cluster.end("SIGKILL");
    await start(1);
    expect(await writer.faults(node.port)).toEqual([]);
    refusalsOf(writer, full);
  });

  test("a node that is killed with no free space restarts by using its reserve file, and later recreates that file", async () => {
    const { cluster, disk, node, start } = await startAlone(1);
    const reserve = join(disk.path, "reserve");
    const reserveBytes = 8 * MIB;
    const isReserved = () => statSync(reserve, { throwIfNoEntry: false })?.blocks === reserveBytes / 512;
    await waitFor(isReserved, { timeoutMs: 60_000, what: "the reserve" });
    const writer = new ListWriter({ name: "w", port: node.port, padding: "x".repeat(10_000), pauseMs: 1 });
    onTestFinished(() => writer.close());
    writer.start();
    await writer.advanced(300);
    // A slot is unavailable while it rolls back writes that could not be logged.
    // On a busy machine that can take longer than commands wait, so CLUSTERDOWN is allowed too.
    const full = /^(OOM|MISCONF) .*(disk|no space)|^CLUSTERDOWN Hash slot not served/i;
    const isGivenUp = () => {
      // The node frees log segments after each flush, so keep filling the disk until a write is refused.
      if (refusalsOf(writer, full) === 0) disk.fillTo(MIB / 4);
      return refusalsOf(writer, full) > 3 && !existsSync(reserve);
    };
    await waitFor(isGivenUp, { timeoutMs: 40_000, what: "refused writes and no reserve" });
    expect(disk.availableBytes).toBeGreaterThan(0);
    await writer.stop();
    expect(await faultsOnceServed(writer, node.port)).toEqual([]);
    disk.makeRoom();
    await waitFor(isReserved, { timeoutMs: 60_000, what: "the reserve again" });
    await cluster.end("SIGKILL");
    // Fill the disk completely. Without the space of its reserve file, the node could not even write its lock file.
    disk.fillTo(0);
    expect(disk.availableBytes).toBe(0);
    await start(16 * MIB);
    expect(existsSync(reserve)).toBe(false);
    expect(await faultsOnceServed(writer, node.port)).toEqual([]);
    const oom = /^OOM .* for the reserve: writes are refused/;
    await expect(cluster.client("alone").set("more", "c")).rejects.toThrow(oom);
    // Restart once more, this time without a reserve file.
    await cluster.end("SIGKILL");
    await start(16 * MIB);
    const last = cluster.client("alone");
    await expect(last.set("more", "c")).rejects.toThrow(oom);
    disk.makeRoom();
    await waitFor(() =>
      last.set("more", "c").then(
        () => true,
        () => false,
      ),
    );
    await waitFor(isReserved, { timeoutMs: 60_000, what: "the reserve at last" });
    expect(await faultsOnceServed(writer, node.port)).toEqual([]);
  });

  test("a cluster node with no free space leaves the in-sync sets, helps in a failover, and rejoins", async ({
    annotate,
  }) => {
    const cluster = await LocalClusterProcess.create("full", 3);
    const disk = new SmallDisk(cluster.dataOf("node-1"), SIZE_MIB);
    const writers: ListWriter[] = [];
    onTestFinished(async () => {
      for (const writer of writers) writer.close();
      await cluster.down();
      disk.remove();
      await cluster.remove();
    });
    const file = cluster.write(
      "cluster.yaml",
      `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: full}
spec:
  nodes: {replicas: 3, config: {segmentBytes: ${MIB}, followerLogBytes: ${4 * MIB}, cacheBytes: ${4 * MIB}, diskWatermarkBytes: 1}}
  failover: {detectionSeconds: ${PAUSED_DETECTION_SECONDS}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: full}, slots: 4, replicas: 3, leaders: Spread}
`,
    );
    expect(await cluster.up(file)).toMatchObject({ code: 0, stderr: "" });
    const pid = cluster.pidOf("node-1");
    // A node that started late gets its slot by a later hand-over.
    // Wait until each node leads a slot, because the leaders do not move after that.
    await cluster.keysLedBy(2, 1);
    const onFull = await cluster.keysLedBy(1, 4);
    const onRoomy = await cluster.keysLedBy(0, 4);
    const padding = "x".repeat(5000);
    for (const [name, node, tags] of [
      ["a", 0, onRoomy],
      ["b", 1, onRoomy],
      ["c", 0, onFull],
    ] as const) {
      writers.push(new ListWriter({ name, port: cluster.clientPort(node), tags, padding, pauseMs: 10 }));
    }
    const [a, b, c] = writers as [ListWriter, ListWriter, ListWriter];
    for (const writer of writers) writer.start();
    await c.advanced(100);
    // Simulate another program that takes every byte that the node frees.
    const filler = setInterval(() => disk.fillTo(0), 5);
    onTestFinished(() => clearInterval(filler));
    const listNodes = () => cluster.askManagers((client) => client.nodes());
    const awaitRelief = (node: number) =>
      waitFor(async () => (await listNodes())[node]?.leads === 0, {
        timeoutMs: 60_000,
        what: `node ${node} to lead nothing`,
      });
    const countOut = async () => {
      const { assignments } = await cluster.askManagers((client) => client.topology());
      const replicas = [...assignments.values()].flat().flatMap((slot) => slot.replicas);
      return replicas.filter(({ isSetMember }) => !isSetMember).length;
    };
    await awaitRelief(1);
    await waitFor(async () => (await countOut()) > 0, { timeoutMs: 60_000, what: "a dropped follower" });
    for (const writer of writers) await writer.advanced(200);
    // The full node is only a follower of these writers' slots.
    expect([...a.failures, ...b.failures]).toEqual([]);
    await annotate(`longest pause beside a full follower: ${Math.round(a.longestPauseMs)} ms`);
    refusalsOf(c, /^(OOM|MISCONF) .*(disk|no space)/i);
    for (const writer of writers) await writer.stop();
    expect((await listNodes())[2]?.leads).toBeGreaterThan(0);
    const resume = cluster.pause("node-2");
    await awaitRelief(2).finally(resume);
    clearInterval(filler);
    disk.makeRoom();
    await cluster.ready();
    await expect.poll(countOut).toBe(0);
    expect(cluster.pidOf("node-1")).toBe(pid);
    for (const writer of writers) expect(await writer.faults(cluster.clientPort(1))).toEqual([]);
    await cluster.down();
    const { slotCount, differing } = await compareReplicas([0, 1, 2].map((node) => cluster.dataOf(`node-${node}`)));
    expect(differing).toEqual([]);
    expect(slotCount).toBe(4);
  });
});
