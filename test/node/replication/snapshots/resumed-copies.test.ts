/** Tests, in virtual time, how snapshot copies resume after an interruption. */

import { expect, test } from "vitest";
import { generationRange, incomingGenerationRange } from "../../../../node/engine/format/key-codec.ts";
import { seeds } from "../../../support/random-budget.ts";
import {
  addReplica,
  agrees,
  copiedBytes,
  dropLogs,
  fill,
  MIB,
  removeReplica,
  startPair,
  TARGET,
  target,
} from "../../../support/replication/learner-steps.ts";
import type { Crash } from "../../../support/replication/replica-machine.ts";
import type { ScriptedReplicas } from "../../../support/replication/scripted-replicas.ts";

const leaderOf = (cluster: ScriptedReplicas) => cluster.assignments[0]?.leader ?? 0;

const FAULTS = Object.entries<(cluster: ScriptedReplicas) => unknown>({
  "a broken link": (cluster) => cluster.links.get(`${TARGET}-${leaderOf(cluster)}`)?.link.break(),
  "a kill of the target": (cluster) => restart(cluster, TARGET, "kill"),
  "a power cut at the target": (cluster) => restart(cluster, TARGET, { powerCutSeed: cluster.prng.nextUint32() }),
  "a kill of the source": (cluster) => restart(cluster, leaderOf(cluster), "kill"),
  "a leader change": (cluster) => cluster.elect(0, 1 - leaderOf(cluster)),
});

async function restart(cluster: ScriptedReplicas, node: number, crash: Crash): Promise<void> {
  await cluster.crashNode(node, crash);
  await cluster.startNode(node);
}

async function change(cluster: ScriptedReplicas, count: number): Promise<void> {
  const draw = (below: number) => cluster.prng.nextBelow(below);
  for (let i = 0; i < count; i++) {
    const commands = [
      ["APPEND", `small-${draw(100)}`, "x"],
      ["SET", `small-${draw(100)}`, "y", "EX", `${1000 + draw(1000)}`],
      ["HSET", `hash-${draw(3)}`, `${draw(100)}`, "z".repeat(draw(3000))],
      ["DEL", `filled-${draw(128)}`, `small-${draw(100)}`, `hash-${draw(30)}`],
    ];
    await cluster.run(0, ...(commands[draw(commands.length)] as string[]));
  }
}

/** Starts the copy of a 3 MiB slot to a learner, and returns once 2 MiB have arrived. */
async function startCopy(): Promise<ScriptedReplicas> {
  const cluster = await startPair();
  await fill(cluster, 0, 3 * MIB);
  await dropLogs(cluster);
  addReplica(cluster, 0);
  await cluster.passUntil(() => copiedBytes(cluster) >= 2 * MIB);
  return cluster;
}

async function countIncoming(cluster: ScriptedReplicas): Promise<number> {
  return (await cluster.machine(TARGET).disk.store.iterate(incomingGenerationRange()).next(10)).length;
}

test.each(FAULTS)("a snapshot transfer resumes where it stopped after %s", async (_, strike) => {
  const cluster = await startCopy();
  await change(cluster, 20);
  await cluster.pass(5);
  await strike(cluster);
  const { receivedBytes } = target(cluster).totals;
  cluster.connect();
  expect(await agrees(cluster, 0)).toBe(true);
  expect(target(cluster).totals.resumedBytes).toBeGreaterThan(1.7 * MIB);
  expect(target(cluster).totals.receivedBytes - receivedBytes).toBeLessThan(1.3 * MIB);
  expect(target(cluster).totals.failureCount).toBe(0);
});

test.each(seeds({ first: 1, count: 6 }))(
  "replicas converge despite writes and faults at any stage of a snapshot transfer: seed %i",
  async (seed) => {
    const cluster = await startPair(seed);
    const { prng } = cluster;
    await change(cluster, 100);
    await fill(cluster, 0, MIB);
    await dropLogs(cluster);
    addReplica(cluster, 0);
    for (let round = 0; round < 8; round++) {
      if (prng.nextBelow(20) === 0) await cluster.run(0, "FLUSHDB");
      await change(cluster, 30);
      await cluster.pass(prng.nextBelow(600));
      await FAULTS[prng.nextBelow(FAULTS.length)]?.[1](cluster);
      cluster.connect();
      await cluster.pass(5);
    }
    await change(cluster, 30);
    expect(await agrees(cluster, 0)).toBe(true);
    expect(await countIncoming(cluster)).toBe(0);
  },
);

test.each([false, true])(
  "removing a replica deletes its partly received snapshot (after a restart: %s)",
  async (isRestarted) => {
    const cluster = await startCopy();
    if (isRestarted) await restart(cluster, TARGET, "kill");
    expect(await countIncoming(cluster)).toBe(1);
    const { disk, plane } = cluster.machine(TARGET);
    const readData = () => disk.store.iterate({ gte: generationRange(1).gte, lt: Buffer.of(0xff) }).next(10_000);
    const leftCount = (await readData()).length;
    expect(leftCount).toBeGreaterThan(200);
    removeReplica(cluster, 0);
    await cluster.passUntil(() => plane.engine.garbage.deletedCount >= leftCount);
    await cluster.pass(1000);
    expect(await readData()).toEqual([]);
    expect(await countIncoming(cluster)).toBe(0);
  },
);

test("a snapshot transfer that outlasts the source's log reports copyLogBytes as the cause, and resumes", async () => {
  const cluster = await startCopy();
  await fill(cluster, 0, 16_384);
  await cluster.finish(cluster.machine(0).dropLog());
  await cluster.passUntil(() => target(cluster).totals.failureCount > 0);
  expect(target(cluster).copies()[0]?.failure?.reason).toContain("copyLogBytes");
  expect(await agrees(cluster, 0)).toBe(true);
  expect(target(cluster).totals.receivedBytes).toBeLessThan(3.1 * MIB);
});

test("the leader retains the log that a learner needs while the learner restarts", async () => {
  const cluster = await startCopy();
  const { logTrimmer } = cluster.machine(0).plane;
  logTrimmer.limits = { ...logTrimmer.limits, followerBytes: 0 };
  await fill(cluster, 0, MIB);
  await cluster.passUntil(() => target(cluster).statuses()[0]?.state === "streaming");
  await restart(cluster, TARGET, "kill");
  await cluster.finish(
    cluster
      .machine(0)
      .plane.save()
      .then(() => logTrimmer.trim()),
  );
  cluster.connect();
  expect(await agrees(cluster, 0)).toBe(true);
  expect(cluster.machine(TARGET).watch.copiedSlots).toEqual([]);
});
