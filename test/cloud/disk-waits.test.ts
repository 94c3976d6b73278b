/**
 * Checks that autoscaling and leader balancing distinguish disk waits from CPU load.
 * Their rules take up to 15 minutes to trigger, so the tests take one load report from a real node and replay it in virtual time.
 */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { BUSY_MINUTES, BUSY_PERCENT } from "../../node/meta/api/pressure-api.ts";
import type { ThreadReport } from "../../node/meta/reports/thread-report.ts";
import { WINDOW_MS } from "../../operator/manager/leader-load/core/load-history.ts";
import { PressureWatch } from "../../operator/manager/pressure/pressure-watch.ts";
import { drawColdKey, fillColdKeys, Repeater, SMALL_CACHE } from "../support/cloud/disk-load.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { LoadedCluster } from "../support/managers/loaded-cluster.ts";
import { placedCluster } from "../support/managers/planned-clusters.ts";
import { moveSummary } from "../support/operator/cluster-observations.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";
import { eventually } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const NODE = "node-0";
const TABLE = { slots: 4, replicas: 1, leaders: "Spread", replication: "Asynchronous" } as const;
const NODE_COUNT = 3;
const LIMIT = { timeout: 400_000 };

/**
 * Waits until the command thread's CPU time plus its disk waits exceed the busy threshold, and returns the node's load report.
 */
async function awaitFullThread(cluster: ProcessCluster): Promise<ThreadReport> {
  const read = async () => (await cluster.ask((client) => client.nodes()))[0]?.load?.thread;
  const isFull = (thread: ThreadReport | undefined) =>
    (thread?.busyPercent ?? 0) + (thread?.diskWaitPercent ?? 0) > BUSY_PERCENT + 5;
  return present(await eventually(read, isFull, 240_000), "a report");
}

/** Returns the total time for which the command thread has been running or waiting for a core, according to the kernel. */
function readAwakeMs(cluster: ProcessCluster): number {
  const [runNs, waitNs] = readFileSync(`/proc/${cluster.member(NODE).process.pid}/schedstat`, "utf8").split(" ");
  return (Number(runNs) + Number(waitNs)) / 1e6;
}

/** Returns how many nodes the autoscaler would see as overloaded and helped by scaling out, if all kept sending this report. */
function countPressedNodes({ busyPercent, tables }: ThreadReport): number {
  const state = placedCluster(Array(NODE_COUNT).fill(""), [{ slots: 16, replicas: 2 }]);
  const percent = tables?.[0]?.[1] ?? 0;
  const thread: ThreadReport = { busyPercent, tables: [...state.tables.keys()].map((id) => [id, percent]) };
  const watch = new PressureWatch({ loadsOf: () => undefined, threadOf: () => thread, moves: () => moveSummary() });
  for (let minute = 0; minute <= BUSY_MINUTES; minute++) watch.watch(state, minute * 60_000);
  const pressures = present(watch.report(state, BUSY_MINUTES * 60_000), "a verdict");
  return pressures.filter((node) => node.busyPercent !== undefined && node.threadBlocker === undefined).length;
}

/**
 * Returns how many load-based hand-overs the manager would start, if one node kept sending this report and the others were idle.
 */
function countHandOvers({ busyPercent, led }: ThreadReport): number {
  const percentOf = (slot: number) => led?.slots.find(([, index]) => index * NODE_COUNT === slot)?.[2] ?? 0;
  const size = { nodeCount: NODE_COUNT, slotCount: NODE_COUNT * TABLE.slots, replicas: NODE_COUNT };
  const model = new LoadedCluster(size, percentOf);
  model.otherPercentOf = (node) => (node === 0 ? busyPercent - (led?.percent ?? 0) : 0);
  return model.run(3 * WINDOW_MS).handOvers.filter(({ isByLoad }) => isByLoad).length;
}

test("a node that waits for its syncs and cold reads gets no further nodes, and keeps its leaders", LIMIT, async () => {
  const { cluster, cloud } = await startInCloud({ nodeCount: 1, volume: "unlimited", nodeFlags: SMALL_CACHE });
  const volume = cloud.volume(NODE);
  await cluster.create(TABLE);
  await fillColdKeys(cluster);
  await cluster.client(NODE).config("SET", "appendfsync", "always");
  await volume.limit("small");
  Repeater.start(5000, () => volume.dropPageCache());
  for (let index = 0; index < 8; index++) {
    const [reader, writer] = [cluster.client(NODE), cluster.client(NODE)];
    Repeater.start(1, () => reader.getBuffer(drawColdKey()));
    // Each writer pauses for a different time.
    // Otherwise all would share one fsync and then pause together, leaving the thread idle.
    Repeater.start(1, () => writer.incr(`counter:${index}`).then(() => delay(clock, 2 * index)));
  }
  const [fromMs, awakeMs] = [clock.monotonicMs(), readAwakeMs(cluster)];
  const thread = await awaitFullThread(cluster);
  const awakePercent = Math.round((100 * (readAwakeMs(cluster) - awakeMs)) / (clock.monotonicMs() - fromMs));
  const decisions = { pressedNodes: countPressedNodes(thread), handOvers: countHandOvers(thread) };
  printFigures({ thread, awakePercent, decisions });
  expect(decisions).toEqual({ pressedNodes: 0, handOvers: 0 });
  expect(thread.diskWaitPercent).toBeGreaterThan(20);
  expect(thread.busyPercent).toBeLessThan(awakePercent + 15);
});

test("a node whose scripts use all its CPU gets further nodes, and hands leaders over", LIMIT, async () => {
  const { cluster, cloud } = await startInCloud({ nodeCount: 1, volume: "small" });
  await cluster.create(TABLE);
  cloud.limitCpu(cluster.member(NODE), 200);
  for (let index = 0; index < 16; index++) {
    const redis = cluster.client(NODE);
    Repeater.start(1, () => redis.eval("for i = 1, 100000 do end", 1, drawColdKey()));
  }
  const thread = await awaitFullThread(cluster);
  const decisions = { pressedNodes: countPressedNodes(thread), handOvers: countHandOvers(thread) };
  printFigures({ thread, decisions });
  expect(decisions.pressedNodes).toBe(NODE_COUNT);
  expect(decisions.handOvers).toBeGreaterThan(0);
});
