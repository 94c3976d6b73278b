/** Stories in which every machine loses power as soon as the manager has completed a step that relies on synced logs. */

import { present } from "../../../../node/base/assert.ts";
import { joiningOf } from "../../../../node/meta/topology/slot-moves.ts";
import { type Command, hasSucceeded } from "../clients.ts";
import { type Cluster, CONVERGE_MS } from "../cluster.ts";
import type { Machine } from "../machine.ts";
import { expectWrites, replicasOfFirst, UNTIL_THE_END_MS, WARM_UP_MS } from "./story-steps.ts";

/** Runs the world until the very event after which `isReached` holds. */
async function stopAt({ world }: Cluster, isReached: () => boolean): Promise<void> {
  await world.pass(CONVERGE_MS, isReached);
  if (!isReached()) throw new Error(`late: never ${isReached}`);
}

/** Stalls the disks for `stallMs`, or until `isDone`. Then waits until `isDone`, and cuts the power of all machines at once. */
async function cutPowerWhen(
  cluster: Cluster,
  isDone: () => boolean,
  { stalled, stallMs }: { readonly stalled: readonly Machine[]; readonly stallMs: number },
): Promise<void> {
  const { world, machines, forgotten } = cluster;
  const releases = stalled.map(({ data }) => data.holdDisk());
  await world.pass(stallMs, isDone);
  if (!isDone()) for (const [at, release] of releases.entries()) stalled[at]?.node?.process.soon(release);
  await stopAt(cluster, isDone);
  for (const machine of machines) {
    machine.crash("powerCut");
    forgotten.push({ machine, atMs: world.nowMs });
  }
  for (const release of releases) release();
  await world.pass(20);
}

/** Returns the acknowledged writes so far, after one more to each slot. No further commands are sent. */
async function stopWrites(cluster: Cluster): Promise<Command[]> {
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await expectWrites(cluster, 1000);
  return cluster.clients.commands.filter((one) => one.token !== undefined && hasSucceeded(one));
}

/** Starts the machines, and fails unless the slots still have all of `writes`. */
async function expectKept(cluster: Cluster, machines: readonly Machine[], writes: readonly Command[]): Promise<void> {
  const { world, clients } = cluster;
  for (const machine of machines) machine.start();
  await world.pass(10_000);
  for (const machine of cluster.machines) machine.start();
  await cluster.finish();
  const node = present(cluster.machines[0]?.node, "a running node");
  const reads = cluster.slots.map((_, slot) => clients.send(node, slot, false));
  await world.reach(CONVERGE_MS, () => (reads.every(hasSucceeded) ? undefined : "a slot cannot be read"));
  const lost = writes.find(({ slot, token = "" }) => !reads[slot]?.reply?.includes(token));
  if (lost !== undefined) world.fail(`lost write: the power cut has taken ${lost.token} of slot ${lost.slot}`);
}

/** An asynchronous table with unsynced writes becomes synchronous. Once it is reported as such, those writes must be durable. */
export async function powerCutAfterModeChange(cluster: Cluster): Promise<void> {
  const { world, shape, managers, machines } = cluster;
  await world.pass(WARM_UP_MS);
  const writes = await stopWrites(cluster);
  Object.assign(shape, { replication: undefined });
  cluster.putTable(shape.replicas);
  const isSynchronous = () => managers.session?.state?.tables.values().next().value?.table.synchrony === "on";
  await cutPowerWhen(cluster, isSynchronous, { stalled: machines, stallMs: 1900 });
  await expectKept(cluster, machines, writes);
}

/**
 * A slot's only replica moves to a machine whose disk stalls. The power fails when the old replica is removed, or in odd courses
 * when the new one leads. The old machine returns late. No write that was on its disk may be lost.
 */
export async function powerCutAfterMove(cluster: Cluster, course: number): Promise<void> {
  const { world, managers } = cluster;
  const [from] = replicasOfFirst(cluster);
  const others = cluster.machines.filter((one) => one !== from);
  const firstSlot = () => managers.session?.state?.assignments.values().next().value?.[0];
  const isCopied = () => firstSlot()?.move !== undefined && joiningOf(present(firstSlot(), "a slot")) === undefined;
  const isAtHandOver = course % 2 === 1;
  await world.pass(WARM_UP_MS);
  cluster.sendCommandsEvery(2);
  let writes = isAtHandOver ? await stopWrites(cluster) : [];
  cluster.drain(from.id, true);
  const isFollowing = ({ node }: Machine) => node?.peering?.following().length === cluster.shape.slots;
  if (isAtHandOver) await stopAt(cluster, () => others.some(isFollowing));
  else {
    await stopAt(cluster, isCopied);
    cluster.sendCommandsEvery(UNTIL_THE_END_MS);
    writes = cluster.clients.commands.filter((one) => one.token !== undefined && hasSucceeded(one));
  }
  from.node?.process.soon(() => void [...from.data.host.all()][0]?.whenDurable());
  const isDone = isAtHandOver
    ? () => cluster.leaderOf(firstSlot()) !== from
    : () => firstSlot()?.replicas.every(({ node }) => node !== from.id) === true;
  await cutPowerWhen(cluster, isDone, { stalled: others, stallMs: 5000 });
  cluster.drain(from.id, false);
  await expectKept(cluster, others, writes);
}
