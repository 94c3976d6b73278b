/** Tests copies to learners in virtual time: their limits, and the progress that they report. */

import { randomBytes } from "node:crypto";
import { describe, expect, test, vi } from "vitest";
import { CopyProgress, CopyTotals } from "../../../../node/replication/core/copy-progress.ts";
import { shareOfBandwidth } from "../../../../node/replication/core/learners.ts";
import {
  addReplica,
  agrees,
  copiedBytes,
  dropLogs,
  fill,
  isInSync,
  MIB,
  startPair,
  TARGET,
  target,
} from "../../../support/replication/learner-steps.ts";
import type { ScriptedReplicas } from "../../../support/replication/scripted-replicas.ts";

/**
 * Adds a learner, and waits until it has the slot's first entry.
 * After a downtime, such a learner catches up from the leader's log, which is retained for it.
 */
async function addBegunLearner(cluster: ScriptedReplicas, slot: number): Promise<void> {
  addReplica(cluster, slot);
  await cluster.run(slot, "SET", "first", "entry");
  await cluster.passUntil(() => isInSync(cluster, slot) && cluster.replica(slot, TARGET).last.index > 0);
}

describe.each(["snapshot", "log"])("copying a slot to a learner by %s", (way) => {
  async function startFilled(...sizesMib: number[]): Promise<ScriptedReplicas> {
    const cluster = await startPair();
    if (way === "log") for (const slot of sizesMib.keys()) await addBegunLearner(cluster, slot);
    await cluster.crashNode(TARGET, "kill");
    for (const [slot, sizeMib] of sizesMib.entries()) await fill(cluster, slot, sizeMib * MIB);
    if (way === "snapshot") {
      await dropLogs(cluster);
      for (const slot of sizesMib.keys()) addReplica(cluster, slot);
    }
    await cluster.startNode(TARGET);
    cluster.connect();
    return cluster;
  }

  test("shares the bandwidth limit with other copies, and speeds up when the limit is raised", async () => {
    // The two slots have different sizes, because learners that catch up at the same moment would share one heartbeat.
    const cluster = await startFilled(3, 6);
    // Wait until the heartbeats that report the new roles have been sent, so that they are not counted below.
    await cluster.pass(500);
    const heartbeatNow = vi.spyOn(cluster.manager, "heartbeatNow");
    await cluster.pass(1500);
    expect(copiedBytes(cluster)).toBeLessThan(2.3 * MIB);
    expect(
      target(cluster)
        .copies()
        .map(({ copiedBytes }) => copiedBytes > 0.6 * MIB),
    ).toEqual([true, true]);
    expect(heartbeatNow).not.toHaveBeenCalled();
    cluster.copyLimits = { bandwidthMiBps: 100, maxConcurrentMoves: 1 };
    cluster.publish();
    await cluster.pass(1500);
    // Each of the 3 nodes reports the new epoch, and the target node also reports each of its 2 learners when it catches up.
    // A learner counts only once its log is synced. Two that are filled from the log wait for the same sync, and share a report.
    expect(heartbeatNow).toHaveBeenCalledTimes(3 + (way === "log" ? 1 : 2));
    expect(await agrees(cluster, 0)).toBe(true);
    expect(cluster.machine(TARGET).watch.copiedSlots).toHaveLength(way === "log" ? 0 : 2);
  });

  test("catches up even if clients write faster than the bandwidth limit", async () => {
    const cluster = await startFilled(1);
    for (let ms = 0; ms < 5000; ms += 5) {
      await fill(cluster, 0, 8192);
      if (ms < 4500) continue;
      expect(target(cluster).statuses()).toMatchObject([{ keepsUp: true }]);
      expect(cluster.processes[0]?.leader.lags().filter(({ isInSync }) => !isInSync)).toEqual([]);
    }
  });

  test("stops before it fills the target's disk, and resumes when space is free", async () => {
    const cluster = await startFilled(2);
    const { disk, plane } = cluster.machine(TARGET);
    await cluster.passUntil(() => copiedBytes(cluster) > 0);
    disk.files.freeBytes = 200.25 * MIB;
    await cluster.passUntil(() => target(cluster).copies()[0]?.failure?.count === 3);
    expect(target(cluster).copies()[0]?.failure?.reason).toContain("has room for 200 MiB");
    expect(plane.room.refuse()).toBeUndefined();
    disk.files.freeBytes = Number.POSITIVE_INFINITY;
    expect(await agrees(cluster, 0)).toBe(true);
    expect(target(cluster).copies()[0]?.failure).toBeUndefined();
  });
});

test.each([
  ["starts if its data is compressible", () => "x".repeat(8192), true],
  ["is refused immediately if its data is incompressible", () => randomBytes(6144).toString("base64"), false],
])("a copy whose raw size exceeds the target's free space %s", async (_, makeValue, fits) => {
  const cluster = await startPair();
  await cluster.crashNode(TARGET, "kill");
  for (let i = 0; i < 768; i++) await cluster.run(0, "SET", `key-${i}`, makeValue());
  await dropLogs(cluster);
  addReplica(cluster, 0);
  await cluster.startNode(TARGET);
  const { disk, plane } = cluster.machine(TARGET);
  disk.files.freeBytes = 0;
  // Find the least free space at which a copy may write 3 MiB, which is half of this slot.
  while (plane.room.refuseCopy(3 * MIB) !== undefined) disk.files.freeBytes += MIB / 4;
  cluster.connect();
  await cluster.passUntil(() => copiedBytes(cluster) > 0 || target(cluster).copies()[0]?.failure !== undefined);
  expect(copiedBytes(cluster) > 0).toBe(fits);
});

test.each([
  ["a few small entries", 10, 10, "log"],
  ["many entries", 1100, 10, "snapshot"],
  ["many bytes", 40, 8192, "snapshot"],
])(
  "an empty learner is filled from a complete log only if that log is small: %s",
  async (_, count, valueBytes, way) => {
    const cluster = await startPair();
    await cluster.crashNode(TARGET, "kill");
    addReplica(cluster, 0);
    for (let i = 0; i < count; i++) await cluster.run(0, "SET", `key-${i % 40}`, "x".repeat(valueBytes));
    await cluster.pass(500);
    expect(cluster.replica(0, 0).firstIndex).toBe(1);
    await cluster.startNode(TARGET);
    cluster.connect();
    expect(await agrees(cluster, 0)).toBe(true);
    expect(cluster.machine(TARGET).watch.copiedSlots).toHaveLength(way === "log" ? 0 : 1);
  },
);

test("maxConcurrentMoves limits large copies to learners, but not copies to followers", async () => {
  const cluster = await startPair();
  for (const slot of [0, 1, 2]) {
    await fill(cluster, slot, 3 * MIB);
    Object.defineProperty(cluster.replica(slot, 0), "sizeBytes", { value: 64 * MIB });
  }
  await dropLogs(cluster);
  addReplica(cluster, 0);
  addReplica(cluster, 1);
  addReplica(cluster, 2, {});
  await cluster.pass(1500);
  const states = () =>
    target(cluster)
      .statuses()
      .map(({ state }) => state);
  expect(states()).toEqual(["copying", "opening", "streaming"]);
  cluster.copyLimits = { bandwidthMiBps: 1, maxConcurrentMoves: 2 };
  cluster.publish();
  await cluster.pass(300);
  expect(states()).toEqual(["copying", "copying", "streaming"]);
});

test("the bandwidth limit stops applying when a learner becomes a follower", async () => {
  const cluster = await startPair();
  await addBegunLearner(cluster, 0);
  await cluster.crashNode(TARGET, "kill");
  await fill(cluster, 0, 3 * MIB);
  await cluster.startNode(TARGET);
  cluster.connect();
  await cluster.passUntil(() => copiedBytes(cluster) > 0);
  cluster.assignments = cluster.assignments.map((one) => ({
    ...one,
    replicas: one.replicas.map(({ id, node }) => ({ id, node })),
  }));
  cluster.publish();
  await cluster.pass(1000);
  expect(isInSync(cluster, 0)).toBe(true);
});

test("the target of a copy reports a failure that occurred on the source", async () => {
  const cluster = await startPair();
  await fill(cluster, 0, 8192);
  await dropLogs(cluster);
  cluster.replica(0, 0).openSnapshot = () => Promise.reject(new Error("unreadable"));
  addReplica(cluster, 0);
  await cluster.passUntil(() => target(cluster).copies()[0]?.failure?.count === 3);
  expect(target(cluster).copies()[0]?.failure?.reason).toBe("unreadable");
});

test("failures whose messages differ only in numbers are counted as repeats of one failure", () => {
  const progress = new CopyProgress(new CopyTotals());
  const counts = ["7 MiB left", "12 MiB left", "unreadable"].map((reason) => {
    progress.fail(reason);
    return progress.failure?.count;
  });
  expect(counts).toEqual([1, 2, 1]);
});

test("the bandwidth limit is divided among the nodes that send to learners", async () => {
  const cluster = await startPair();
  cluster.elect(2, 1);
  addReplica(cluster, 0);
  addReplica(cluster, 1);
  expect(shareOfBandwidth(cluster.topology)).toBe(MIB);
  addReplica(cluster, 2);
  expect(shareOfBandwidth(cluster.topology)).toBe(MIB / 2);
});
