/**
 * Repeatedly kills random nodes of a cluster with SIGKILL while clients append to lists through all nodes.
 * In the end, every acknowledged append must be present once and in order, and no refused one. All replicas must agree.
 * The one exception is the loss that a failover allows (docs/operations/failover.md): in the asynchronous table,
 * an acknowledged append may be in a lost-writes file instead.
 */

import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { Prng } from "../../node/base/prng.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { readLostWrites } from "../support/processes/lost-writes.ts";
import { compareReplicas } from "../support/processes/stored-digests.ts";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";

const NODES = [0, 1, 2];
const KILLS = budget(6);
const SEED = seedOr(20_260_102);

let cluster: LocalClusterProcess;
let manifest: string;
const writers: ListWriter[] = [];
/** The writers of the asynchronous table. */
const lossy = new Set<ListWriter>();

const dataDirectories = () => NODES.map((node) => cluster.dataOf(`node-${node}`));

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("survive", NODES.length);
  manifest = cluster.write(
    "cluster.yaml",
    `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: survive}
spec: {nodes: {replicas: ${NODES.length}, config: {cacheBytes: 8Mi}}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: survive}, leaders: Spread, slots: 16, replicas: 2}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: guarded}
spec: {clusterRef: {name: survive}, leaders: Spread, slots: 4, replicas: 3, minInSyncReplicas: 1}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: single}
spec: {clusterRef: {name: survive}, leaders: Spread, slots: 4, replicas: 1}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: cache}
spec: {clusterRef: {name: survive}, leaders: Spread, slots: 4, replicas: 2, replication: Asynchronous}
`,
  );
  for (const node of NODES) {
    // Each node gets two writers for the default table. One appends small values.
    // The other appends large values, so that its lists are stored as B+trees and fill the cache.
    writers.push(new ListWriter({ name: `small${node}`, port: cluster.clientPort(node) }));
    writers.push(new ListWriter({ name: `large${node}`, port: cluster.clientPort(node), padding: "x".repeat(2000) }));
    for (const table of ["guarded", "single", "cache"]) {
      const writer = new ListWriter({ name: `${table}${node}`, port: cluster.clientPort(node), table, pauseMs: 5 });
      writers.push(writer);
      if (table === "cache") lossy.add(writer);
    }
  }
});

beforeEach(async () => {
  expect(await cluster.up(manifest)).toMatchObject({ code: 0, stderr: "" });
}, 120_000);

afterEach(async () => {
  for (const writer of writers) await writer.stop();
  await cluster.down();
}, 120_000);

afterAll(async () => {
  for (const writer of writers) writer.close();
  await cluster.remove();
}, 60_000);

test(`acknowledged writes survive when random nodes are killed at random times (seed ${SEED})`, {
  timeout: hangLimitMs(),
}, async ({ annotate }) => {
  const random = new Prng(SEED);
  for (const writer of writers) writer.start();
  for (let kill = 0; kill < KILLS; kill++) {
    await (writers[random.nextBelow(writers.length)] as ListWriter).advanced(100 + random.nextBelow(400));
    const node = random.nextBelow(NODES.length);
    await cluster.kill(`node-${node}`);
    // One time in three, do not wait, so that the next node is killed before this one is back.
    if (random.nextBelow(3) > 0) await cluster.ready();
  }
  await cluster.ready();
  for (const writer of writers) await writer.advanced(50);
  for (const writer of writers) await writer.stop();
  await cluster.ready();
  const acknowledged = writers.reduce((sum, { acknowledgedCount }) => sum + acknowledgedCount, 0);
  const unknown = writers.reduce((sum, { unknownCount }) => sum + unknownCount, 0);
  const longestMs = Math.max(...writers.map(({ longestPauseMs }) => longestPauseMs));
  const refusals = writers.flatMap((writer) => [...writer.refusals]);
  await annotate(`${acknowledged} acknowledged, ${unknown} unknown, longest pause ${Math.round(longestMs)} ms`);
  await annotate(`refusals ${JSON.stringify(refusals)}`);
  const setAside = readLostWrites(dataDirectories());
  await annotate(`${setAside.length} commands were set aside`);
  for (const node of NODES) await expectIntact(node, setAside);
  await cluster.down();
  const { slotCount, differing } = await compareReplicas(dataDirectories());
  expect(differing).toEqual([]);
  // The slots of the table `single` have no second replica to compare.
  expect(slotCount).toBe(16 + 2 * 4);
});

test("acknowledged writes survive when all nodes are killed at once", async () => {
  // A follower that has restarted does not take over. Only the writes that earlier failovers have lost may therefore be missing.
  const setAsideBefore = readLostWrites(dataDirectories());
  for (const writer of writers) writer.start();
  for (const writer of writers) await writer.advanced(100);
  for (const pid of NODES.map((node) => cluster.pidOf(`node-${node}`))) process.kill(pid as number, "SIGKILL");
  await cluster.ready();
  for (const writer of writers) await writer.advanced(20);
  for (const writer of writers) await writer.stop();
  await expectIntact(0, setAsideBefore);
}, 90_000);

async function expectIntact(node: number, setAside: readonly string[][]): Promise<void> {
  for (const writer of writers) {
    expect(await writer.faults(cluster.clientPort(node), lossy.has(writer) ? setAside : [])).toEqual([]);
  }
}
