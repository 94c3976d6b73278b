/** Tests, in virtual time, copies that fail because the leader trims its log before they finish. */

import { expect, test } from "vitest";
import {
  addReplica,
  agrees,
  dropLogs,
  fill,
  MIB,
  startPair,
  TARGET,
  target,
} from "../../../support/replication/learner-steps.ts";
import { type ScriptedReplicas, TABLE } from "../../../support/replication/scripted-replicas.ts";

const stateOf = (cluster: ScriptedReplicas) => target(cluster).streamOf(TABLE, 0)?.state;

async function start(sizeBytes: number, isLearner = false): Promise<ScriptedReplicas> {
  const cluster = await startPair();
  await fill(cluster, 0, sizeBytes);
  await dropLogs(cluster);
  addReplica(cluster, 0, isLearner ? { isLearner } : {});
  return cluster;
}

/** Waits for the next copy, and makes it fail by trimming the leader's log while the target's disk is blocked. */
async function outrunCopy(cluster: ScriptedReplicas): Promise<void> {
  const { totals } = target(cluster);
  const { failureCount } = totals;
  await cluster.passUntil(() => stateOf(cluster) === "copying");
  const release = cluster.machine(TARGET).holdDisk();
  await fill(cluster, 0, 16_384);
  await cluster.finish(cluster.machine(0).dropLog());
  release();
  await cluster.passUntil(() => totals.failureCount > failureCount);
}

test.each([false, true])(
  "after writes outrun two snapshots, the third is delayed until copyLogBytes is raised (learner: %s)",
  async (isLearner) => {
    const cluster = await start(MIB, isLearner);
    await outrunCopy(cluster);
    expect(target(cluster).failingCopies()).toEqual([]);
    await outrunCopy(cluster);
    await cluster.pass(4000);
    expect(stateOf(cluster)).toBe("opening");
    const report = { table: TABLE, reason: expect.stringContaining("copyLogBytes") };
    expect(target(cluster).failingCopies()).toEqual(isLearner ? [] : [report]);
    const { logTrimmer } = cluster.machine(0).plane;
    logTrimmer.limits = { ...logTrimmer.limits, copyBytes: 2 * logTrimmer.limits.copyBytes };
    await cluster.pass(800);
    expect(stateOf(cluster)).not.toBe("opening");
    expect(await agrees(cluster, 0)).toBe(true);
    expect([target(cluster).failingCopies(), target(cluster).totals.failureCount]).toEqual([[], 2]);
  },
);

test("a new snapshot waits until the data that the previous snapshot replaced is deleted", async () => {
  const cluster = await start(9 * MIB);
  const deletion = Promise.withResolvers<void>();
  cluster.machine(TARGET).disk.store.compact = () => deletion.promise;
  await outrunCopy(cluster);
  await outrunCopy(cluster);
  const { receivedBytes } = target(cluster).totals;
  await cluster.pass(8000);
  expect([stateOf(cluster), target(cluster).totals.receivedBytes]).toEqual(["waiting", receivedBytes]);
  deletion.resolve();
  expect(await agrees(cluster, 0)).toBe(true);
});
