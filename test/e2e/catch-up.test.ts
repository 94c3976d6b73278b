/**
 * Kills a follower under write load, and checks that all replicas are equal after it has returned.
 * The follower catches up from the leader's log if that reaches back far enough, and otherwise from a snapshot.
 * The killed node's own slots do not fail over, because a failover could lose their last writes.
 */

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { ListWriter } from "../support/clients/list-writers.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { compareReplicas } from "../support/processes/stored-digests.ts";
import { waitFor } from "../support/wait-for.ts";

const NODES = [0, 1];
const MIB = 1024 * 1024;

let cluster: LocalClusterProcess;
let writers: ListWriter[] = [];
afterEach(async () => {
  for (const writer of writers) writer.close();
  writers = [];
  await cluster.remove();
});

async function start(config: string): Promise<void> {
  cluster = await LocalClusterProcess.create("catch", NODES.length);
  const file = cluster.writeManifest(
    `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: catch}
spec: {nodes: {replicas: ${NODES.length}, config: ${config}}, failover: {mode: Manual}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: catch}, slots: 8, replicas: 2}
`,
  );
  expect(await cluster.up(file)).toMatchObject({ code: 0, stderr: "" });
  const redis = cluster.client(0);
  // Write values of several types, so that the snapshot has to carry them.
  await redis.hset("a hash", Object.fromEntries(Array.from({ length: 2000 }, (_, i) => [`f${i}`, `${i}`])));
  await redis.zadd("a zset", ...Array.from({ length: 2000 }, (_, i) => [i, `m${i}`]).flat());
  await redis.sadd("a set", ...Array.from({ length: 2000 }, (_, i) => `${i}`));
  await redis.set("a long string", "x".repeat(100_000));
  await redis.set("with expiry", "later", "EX", 3600);
  redis.disconnect();
}

/** Lists the segment files of node 0's binlog. */
function segments(): string[] {
  return readdirSync(join(cluster.dataOf("node-0"), "binlog")).filter((name) => name.endsWith(".log"));
}

/**
 * Keeps node 1 down until `appends` more writes to node 0's slots have been acknowledged.
 * With `isLogGone`, also waits until node 0 has deleted every binlog segment that it had at the kill.
 */
async function keepDead(writer: ListWriter, { appends, isLogGone }: Outage): Promise<void> {
  const wanted = writer.acknowledgedCount + appends;
  const resume = cluster.keepDown("node-1");
  const before = new Set(isLogGone ? segments() : []);
  const isOver = () => writer.acknowledgedCount >= wanted && !segments().some((segment) => before.has(segment));
  await waitFor(isOver, { timeoutMs: 60_000, what: "appends without the follower" }).finally(resume);
}

interface Outage {
  /** The text that pads each written value, and so sets its size. */
  readonly padding: string;
  readonly appends: number;
  readonly isLogGone: boolean;
}

async function killUnderLoad(outage: Outage): Promise<void> {
  const { padding } = outage;
  const tags = await cluster.keysLedBy(0, 6);
  const onKept = new ListWriter({ name: "w0", port: cluster.clientPort(0), tags, padding, pauseMs: 20 });
  const onAll = new ListWriter({ name: "w1", port: cluster.clientPort(1), padding, pauseMs: 20 });
  writers = [onKept, onAll];
  for (const writer of writers) writer.start();
  await onKept.advanced(50);
  await onAll.advanced(50);
  const pid = cluster.pidOf("node-1");
  await keepDead(onKept, outage);
  await waitFor(() => (cluster.pidOf("node-1") ?? pid) !== pid, { what: "the follower to run again" });
  // With `isLogGone`, stop the writers before waiting for the follower.
  // The leader then keeps only one log segment, which is gone before a snapshot ends, so under load the follower would need
  // one snapshot after another.
  if (!outage.isLogGone) {
    await onKept.advanced(50);
    await onAll.advanced(50);
    await cluster.ready();
  }
  for (const writer of writers) await writer.stop();
  await cluster.ready();
  for (const writer of writers) {
    for (const node of NODES) expect(await writer.faults(cluster.clientPort(node))).toEqual([]);
  }
}

async function expectEqualReplicas(): Promise<void> {
  await cluster.down();
  const { slotCount, differing } = await compareReplicas(NODES.map((node) => cluster.dataOf(`node-${node}`)));
  expect(differing).toEqual([]);
  expect(slotCount).toBe(8);
}

test("a node that is killed under load catches up from the log, without a snapshot", async () => {
  await start("{}");
  await killUnderLoad({ padding: "", appends: 500, isLogGone: false });
  for (const node of NODES) expect(cluster.log(`node-${node}`)).not.toContain("taking a snapshot");
  await expectEqualReplicas();
});

test("a node that is killed under load catches up from snapshots if the leaders have dropped the log", async () => {
  await start(`{segmentBytes: ${MIB}, followerLogBytes: ${MIB}}`);
  await killUnderLoad({ padding: "x".repeat(20_000), appends: 500, isLogGone: true });
  expect(cluster.log("node-1")).toContain('"cause":"logGone"');
  await expectEqualReplicas();
});
