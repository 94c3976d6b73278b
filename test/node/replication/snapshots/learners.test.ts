/** Copies to learners in virtual time: their limits, and what they report. */

import { randomBytes } from "node:crypto";
import { describe, expect, test } from "vitest";
import { CopyProgress, CopyTotals } from "../../../../node/replication/core/copy-progress.ts";
import { shareOfBandwidth } from "../../../../node/replication/core/learners.ts";
import { LearnerCluster, MIB, TARGET } from "../../../support/replication/learner-cluster.ts";

/** The learner has the slot's first entry, so it goes on by the log, which is kept while it is away. */
async function addBegunLearner(cluster: LearnerCluster, slot: number): Promise<void> {
  cluster.addReplica(slot);
  await cluster.run(slot, "SET", "first", "entry");
  await cluster.passUntil(() => cluster.isInSync(slot) && cluster.replica(slot, TARGET).last.index > 0);
}

describe.each(["snapshot", "log"])("a copy by %s", (way) => {
  async function startFilled(...sizesMib: number[]): Promise<LearnerCluster> {
    const cluster = await LearnerCluster.start();
    if (way === "log") for (const slot of sizesMib.keys()) await addBegunLearner(cluster, slot);
    cluster.learnedCount = 0;
    await cluster.crashNode(TARGET, "kill");
    for (const [slot, sizeMib] of sizesMib.entries()) await cluster.fill(slot, sizeMib * MIB);
    if (way === "snapshot") {
      await cluster.dropLogs();
      for (const slot of sizesMib.keys()) cluster.addReplica(slot);
    }
    await cluster.startNode(TARGET);
    cluster.connect();
    return cluster;
  }

  test("shares the bandwidth with others, and follows a change of it", async () => {
    const cluster = await startFilled(3, 3);
    await cluster.pass(2000);
    expect(cluster.copiedBytes).toBeLessThan(2.3 * MIB);
    expect(cluster.target.copies().map(({ copiedBytes }) => copiedBytes > 0.6 * MIB)).toEqual([true, true]);
    expect(cluster.learnedCount).toBe(0);
    cluster.copyLimits = { bandwidthMiBps: 100, maxConcurrentMoves: 1 };
    cluster.publish();
    await cluster.pass(1500);
    expect(cluster.learnedCount).toBe(2);
    expect(await cluster.agrees(0)).toBe(true);
    expect(cluster.machine(TARGET).watch.copiedSlots).toHaveLength(way === "log" ? 0 : 2);
  });

  test("catches up with writes that are faster than the limit, and then counts as in sync on both sides", async () => {
    const cluster = await startFilled(1);
    for (let ms = 0; ms < 5000; ms += 5) {
      await cluster.fill(0, 8192);
      if (ms < 4500) continue;
      expect(cluster.target.statuses()).toMatchObject([{ keepsUp: true }]);
      expect(cluster.processes[0]?.leader.lags().filter(({ isInSync }) => !isInSync)).toEqual([]);
    }
  });

  test("ends before the target refuses its clients, says why, and goes on when there is room", async () => {
    const cluster = await startFilled(2);
    const { disk, plane } = cluster.machine(TARGET);
    await cluster.passUntil(() => cluster.copiedBytes > 0);
    disk.files.freeBytes = 200.25 * MIB;
    await cluster.passUntil(() => cluster.target.copies()[0]?.failure?.count === 3);
    expect(cluster.target.copies()[0]?.failure?.reason).toContain("has room for 200 MiB");
    expect(plane.room.refuse()).toBeUndefined();
    disk.files.freeBytes = Number.POSITIVE_INFINITY;
    expect(await cluster.agrees(0)).toBe(true);
    expect(cluster.target.copies()[0]?.failure).toBeUndefined();
  });
});

test.each([
  ["begins if its data compress", () => "x".repeat(8192), true],
  ["is refused at once if they do not", () => randomBytes(6144).toString("base64"), false],
])("a copy that is larger than the target's room %s", async (_, makeValue, fits) => {
  const cluster = await LearnerCluster.start();
  await cluster.crashNode(TARGET, "kill");
  for (let i = 0; i < 768; i++) await cluster.run(0, "SET", `key-${i}`, makeValue());
  await cluster.dropLogs();
  cluster.addReplica(0);
  await cluster.startNode(TARGET);
  const { disk, plane } = cluster.machine(TARGET);
  disk.files.freeBytes = 0;
  // The least free space at which a copy may write 3 MiB, which is half of this one.
  while (plane.room.refuseCopy(3 * MIB) !== undefined) disk.files.freeBytes += MIB / 4;
  cluster.connect();
  await cluster.passUntil(() => cluster.copiedBytes > 0 || cluster.target.copies()[0]?.failure !== undefined);
  expect(cluster.copiedBytes > 0).toBe(fits);
});

test.each([
  ["a few small entries", 10, 10, "log"],
  ["many entries", 1100, 10, "snapshot"],
  ["many bytes", 40, 8192, "snapshot"],
])("an empty learner whose leader's log has all of %s", async (_, count, valueBytes, way) => {
  const cluster = await LearnerCluster.start();
  await cluster.crashNode(TARGET, "kill");
  cluster.addReplica(0);
  for (let i = 0; i < count; i++) await cluster.run(0, "SET", `key-${i % 40}`, "x".repeat(valueBytes));
  await cluster.pass(500);
  expect(cluster.replica(0, 0).firstIndex).toBe(1);
  await cluster.startNode(TARGET);
  cluster.connect();
  expect(await cluster.agrees(0)).toBe(true);
  expect(cluster.machine(TARGET).watch.copiedSlots).toHaveLength(way === "log" ? 0 : 1);
});

test("large copies wait for maxConcurrentMoves, and a follower's copy waits for nothing", async () => {
  const cluster = await LearnerCluster.start();
  for (const slot of [0, 1, 2]) {
    await cluster.fill(slot, 3 * MIB);
    Object.defineProperty(cluster.replica(slot, 0), "sizeBytes", { value: 64 * MIB });
  }
  await cluster.dropLogs();
  cluster.addReplica(0);
  cluster.addReplica(1);
  cluster.addReplica(2, {});
  await cluster.pass(1500);
  const states = () => cluster.target.statuses().map(({ state }) => state);
  expect(states()).toEqual(["copying", "opening", "streaming"]);
  cluster.copyLimits = { bandwidthMiBps: 1, maxConcurrentMoves: 2 };
  cluster.publish();
  await cluster.pass(300);
  expect(states()).toEqual(["copying", "copying", "streaming"]);
});

test("a learner that is made a follower gets the rest of the log at full speed", async () => {
  const cluster = await LearnerCluster.start();
  await addBegunLearner(cluster, 0);
  await cluster.crashNode(TARGET, "kill");
  await cluster.fill(0, 3 * MIB);
  await cluster.startNode(TARGET);
  cluster.connect();
  await cluster.passUntil(() => cluster.copiedBytes > 0);
  cluster.assignments = cluster.assignments.map((one) => ({
    ...one,
    replicas: one.replicas.map(({ id, node }) => ({ id, node })),
  }));
  cluster.publish();
  await cluster.pass(1000);
  expect(cluster.isInSync(0)).toBe(true);
});

test("the source's failures are reported by the target", async () => {
  const cluster = await LearnerCluster.start();
  await cluster.fill(0, 8192);
  await cluster.dropLogs();
  cluster.replica(0, 0).openSnapshot = () => Promise.reject(new Error("unreadable"));
  cluster.addReplica(0);
  await cluster.passUntil(() => cluster.target.copies()[0]?.failure?.count === 3);
  expect(cluster.target.copies()[0]?.failure?.reason).toBe("unreadable");
});

test("failures count up while only their numbers differ", () => {
  const progress = new CopyProgress(new CopyTotals());
  const counts = ["7 MiB left", "12 MiB left", "unreadable"].map((reason) => {
    progress.fail(reason);
    return progress.failure?.count;
  });
  expect(counts).toEqual([1, 2, 1]);
});

test("the nodes that lead slots with learners share the bandwidth", async () => {
  const cluster = await LearnerCluster.start();
  cluster.elect(2, 1);
  cluster.addReplica(0);
  cluster.addReplica(1);
  expect(shareOfBandwidth(cluster.topology)).toBe(MIB);
  cluster.addReplica(2);
  expect(shareOfBandwidth(cluster.topology)).toBe(MIB / 2);
});
