/** Stories of faults while a table changes to or from Consistent. Its other mode is synchronous or asynchronous. */

import { LOSS_WINDOW_MS } from "../../../../operator/manager/failover/core/loss-window.ts";
import { isSynchronous } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import type { ConsistentCluster } from "./cluster.ts";
import {
  expectWrites,
  FAILED_OVER_MS,
  type FaultName,
  finishUnnoticed,
  inflictSome,
  type Story,
  UNTIL_THE_END_MS,
  votersOfFirst,
} from "./story-steps.ts";

/**
 * Returns a story that switches the table's consistency mode twice.
 * @param kinds one of these faults is injected during each switch. If the list is empty, no client may get an error.
 */
export function changingModes(kinds: readonly FaultName[]): Story {
  return async (cluster) => {
    const { world } = cluster;
    const markNow = () => cluster.slots[0]?.consensus;
    for (let count = 0; count < 2; count++) {
      const mark = markNow();
      cluster.changeMode(mark === undefined ? "Consistent" : "Asynchronous");
      await world.pass(10_000, () => markNow() !== mark);
      await world.pass(world.random.nextBelow(world.pick([10, 300])));
      if (kinds.length > 0) await inflictSome(cluster, kinds, 1);
      await world.pass(20_000, () => markNow() === (mark === undefined ? "on" : undefined));
      await world.pass(world.pick([0, 1000]));
    }
    await (kinds.length > 0 ? cluster.finish() : finishUnnoticed(cluster));
  };
}

/** A table makes each of the six changes among the three modes, under load. No client may get an error. */
export async function threeModes(cluster: ConsistentCluster): Promise<void> {
  for (const mode of ["Synchronous", "Asynchronous", "Consistent", "Asynchronous", "Synchronous", "Consistent"]) {
    Object.assign(cluster.shape, { replication: mode === "Asynchronous" ? mode : undefined });
    cluster.changeMode(mode === "Consistent" ? mode : "Asynchronous");
    await cluster.converge();
    await cluster.world.pass(cluster.world.pick([0, 300]));
  }
  await finishUnnoticed(cluster);
}

/**
 * The followers commit writes that the leader's slow disk lacks, and the table becomes synchronous. As soon as it is, all machines
 * lose power, and the followers return late. The leader is then the only member, so it must have had those writes on its disk.
 */
export async function unsyncedLeaderLeaves(cluster: ConsistentCluster): Promise<void> {
  const { world, managers } = cluster;
  const [leader] = votersOfFirst(cluster);
  const isSynchronous = () => managers.session?.state?.assignments.values().next().value?.[0]?.consensus === undefined;
  const release = leader.data.holdDisk();
  await expectWrites(cluster, cluster.serving, 1000);
  cluster.changeMode("Asynchronous");
  await world.pass(1500, isSynchronous);
  if (!isSynchronous()) leader.node?.process.soon(release);
  await world.pass(FAILED_OVER_MS, isSynchronous);
  if (!isSynchronous()) world.fail("late: the table is still consistent");
  for (const machine of cluster.machines) {
    machine.crash("powerCut");
    cluster.repairAfter(machine === leader ? 20 : FAILED_OVER_MS, () => machine.start());
  }
  release();
  await world.pass(FAILED_OVER_MS);
  await cluster.finish();
}

/** Requests the other consistency mode, and returns shortly after the manager has taken `stepCount` steps of the change. */
async function reachStepOfChange(cluster: ConsistentCluster, stepCount: number): Promise<void> {
  const { world, managers } = cluster;
  const isJoining = cluster.slots[0]?.consensus === undefined;
  const markNow = () => managers.session?.state?.assignments.values().next().value?.[0]?.consensus;
  const marks = isJoining ? ["joining", "on"] : ["leaving", undefined];
  cluster.sendCommandsEvery(5);
  cluster.changeMode(isJoining ? "Consistent" : "Asynchronous");
  for (const mark of marks.slice(0, stepCount)) await world.pass(10_000, () => markNow() === mark);
  await world.pass(world.random.nextFloat() * world.pick([2, 10, 30]));
  cluster.sendCommandsEvery(200);
}

/** Checks that the table serves again without the `dead` machine, and has lost no more than its weaker mode allows. */
async function finishWithoutTheDead(cluster: ConsistentCluster, dead: Machine | undefined): Promise<void> {
  const { world, users, shape } = cluster;
  const keptUntilMs =
    isSynchronous(shape) || shape.minInSyncReplicas > 0 ? Number.POSITIVE_INFINITY : world.nowMs - LOSS_WINDOW_MS;
  await world.pass(100);
  await expectWrites(
    cluster,
    cluster.serving.filter(({ machine }) => machine !== dead),
    FAILED_OVER_MS,
  );
  await cluster.finish();
  if (users.firstLossMs < keptUntilMs) world.fail(`lost write: one that was acknowledged at ${users.firstLossMs}`);
}

/** The leader dies while its table is becoming consistent, before the first election. That election needs the leader's vote. */
export async function joiningWithoutLeader(cluster: ConsistentCluster): Promise<void> {
  const [leader] = votersOfFirst(cluster);
  await reachStepOfChange(cluster, 1);
  cluster.world.note(`FAULT ${leader.host} dies`);
  FAULTS[cluster.world.pick(["kill", "powerCut", "isolate"] as const)](cluster, leader, UNTIL_THE_END_MS);
  await finishWithoutTheDead(cluster, leader);
}

/** At a random step of a mode change, kills the leader, a follower, the leading manager, or both a node and that manager. */
export async function modesAmidDeaths(cluster: ConsistentCluster): Promise<void> {
  const { world, managers } = cluster;
  const [leader, follower] = votersOfFirst(cluster);
  await reachStepOfChange(cluster, world.pick([0, 1, 1, 1, 2]));
  const victims = world.pick([[leader], [leader], [follower], []]);
  const host = managers.leadingHost;
  if (host !== undefined && (victims.length === 0 || world.pick([true, false, false]))) {
    world.note(`FAULT kill ${host}`);
    managers.running.get(host)?.kill();
    managers.running.delete(host);
    cluster.repairAfter(UNTIL_THE_END_MS, () => managers.start(host));
  }
  for (const victim of victims) {
    const name = world.pick(["kill", "powerCut"] as const);
    world.note(`FAULT ${name} ${victim.host}`);
    FAULTS[name](cluster, victim, world.pick([20, UNTIL_THE_END_MS, UNTIL_THE_END_MS]));
  }
  await finishWithoutTheDead(cluster, victims[0]);
}
