/**
 * Stories in which a node's volume is restored from a snapshot, as docs/operations/metadata.md describes.
 * Every node has a replica of every slot. No write that another replica has may be lost without the administrator's consent.
 */

import { ASYNCHRONOUS, type Cluster, CONVERGE_MS, type Shape } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import { snapshotVolume } from "../volume-snapshot.ts";
import {
  expectWait,
  expectWrites,
  finishWithoutLoss,
  replicasOfFirst,
  retire,
  UNTIL_THE_END_MS,
  WARM_UP_MS,
} from "./story-steps.ts";

/** Longer than a candidate waits for an unreachable replica, and than a manager waits for a silent node. */
const LATE_MS = 8000;

/** Every third course has an asynchronous table. */
export function shapeOfRestore(nodes: number, course: number): Partial<Shape> {
  const count = Math.min(3, nodes);
  return { nodes: count, replicas: count, ...(course % 3 === 2 && ASYNCHRONOUS) };
}

/** Unlike `FAULTS.stop`, this sends no commands, so the node that stops last has no write of its own. */
async function stop({ world }: Cluster, machine: Machine): Promise<void> {
  const { node } = machine;
  node?.process.soon(() => void node.stop());
  await world.reach(CONVERGE_MS, () => (machine.node ? `${machine.host} does not stop` : undefined));
}

/** Writes to all slots, and waits until the running followers have those writes. The clients then pause. */
async function writeAndPause(cluster: Cluster): Promise<void> {
  await expectWrites(cluster, CONVERGE_MS);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await cluster.world.pass(500);
}

/**
 * Takes a snapshot of the first slot's leader, writes to all replicas, ends all nodes, and restores the snapshot.
 * Returns the restored machine, and then the others. The last of them has every write.
 * @param isBlackout whether all nodes are killed at once, and so stay in the in-sync set. Otherwise the others stop first.
 */
async function restoreLeader(cluster: Cluster, isBlackout: boolean): Promise<[Machine, Machine, ...Machine[]]> {
  const { world } = cluster;
  await world.pass(WARM_UP_MS);
  const machines = replicasOfFirst(cluster);
  const [restored, ...others] = machines;
  if (world.pick([true, false])) await stop(cluster, restored);
  const restoreVolume = await snapshotVolume(restored);
  restored.start();
  await cluster.converge();
  await writeAndPause(cluster);
  // Without the log, the restored node needs a copy.
  if (world.pick([true, false, false])) for (const other of others) FAULTS.dropLog(cluster, other);
  await world.pass(200);
  for (const other of isBlackout ? [] : others) {
    await writeAndPause(cluster);
    await stop(cluster, other);
  }
  if (!isBlackout && world.pick([true, false])) await stop(cluster, restored);
  for (const machine of machines) FAULTS.kill(cluster, machine, UNTIL_THE_END_MS);
  world.note(`${restored.host} gets its old volume`);
  restoreVolume(true);
  // The invariants of the set would miss the entries that only this node had.
  restored.isDamaged = true;
  cluster.sendCommandsEvery(50);
  return machines;
}

/** The nodes start in any order, and in some courses before the managers. The restored one may lose its power, also just after it has led. */
export async function restoredVolume(cluster: Cluster, course: number): Promise<void> {
  const { world } = cluster;
  const waiting = await restoreLeader(cluster, world.pick([true, false, false]));
  const [restored] = waiting;
  const cutPower = () => restored.crash({ powerCutSeed: world.random.nextUint32() });
  if (course % 4 === 2) {
    FAULTS.killManagers(cluster, restored, LATE_MS);
    restored.start();
    await world.pass(LATE_MS / 2);
    if (restored.node?.takesClients) world.fail("unsafe leader: a restored node acts on its stored topology");
  }
  while (waiting.length > 0) {
    await world.pass(world.pick([0, 500, LATE_MS]));
    if (restored.node && world.pick([true, false, false])) {
      cutPower();
      restored.start();
    }
    for (const machine of waiting.splice(world.random.nextBelow(waiting.length), 1)) machine.start();
  }
  if (world.pick([true, false])) {
    const leads = () => [...restored.data.host.all()].some(({ role }) => role === "leader");
    await world.pass(2 * LATE_MS, () => restored.node?.peering !== undefined && leads());
    await world.pass(world.pick([0, 60]));
    cutPower();
    restored.start();
  }
  await expectWrites(cluster, 4 * LATE_MS);
  await finishWithoutLoss(cluster);
  await world.reach(LATE_MS, () => (restored.data.host.history.isRestored ? "the file `restored` stays" : undefined));
}

/**
 * The other replicas stay down, and the slots wait. The administrator accepts the loss, and the others later save their writes.
 * Or the only other node returns with an empty disk, and nothing is left to wait for.
 */
export async function restoredVolumeAlone(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  const [restored, other] = await restoreLeader(cluster, false);
  restored.start();
  await expectWait(cluster, other);
  if (cluster.machines.length === 2 && world.pick([true, false])) {
    cluster.forgotten.push({ machine: restored, atMs: world.nowMs });
    await retire(cluster, other);
  } else cluster.orderWithLoss(`/v1/nodes/${restored.id}/failover`, restored.id);
  await expectWrites(cluster, LATE_MS);
  if ((await cluster.finish()) === 0) world.fail("pointless story: the snapshot had every write");
}
