/** Stories about nodes with a wrong clock or a full, stalled or slow disk. All but `slowDisk` also run on consistent tables. */

import { Argv } from "../../../node/base/argv.ts";
import { present } from "../../../node/base/assert.ts";
import { commandCall } from "../../../node/calls/slot-call.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { hashLayout, slotOf } from "../../../node/meta/slot.ts";
import { combineCounters } from "../../../node/storage/speed/device-counters.ts";
import { replicaOn } from "../../../operator/manager/core/together.ts";
import { type Reads, sampleOf } from "../../node/storage/speed/disk-samples.ts";
import type { Cluster } from "./cluster.ts";
import { FAULTS } from "./faults.ts";
import type { Machine } from "./machine.ts";

const UNTIL_THE_END_MS = 36_000_000;
/** After this time, every node has been ready for long enough to be chosen for a hand-over. */
const WARM_UP_MS = 2500;
/** The time for a node to find that it is unfit and report that in a heartbeat, and for the manager to hand over its slots. */
const RELIEVED_MS = 4000;
const REPLACED_MS = 6000;
/** The time limit for replacing a stalled leader: the 5 s that a disk call may take, plus the failover or election. */
export const STALL_REPLACED_MS = 9000;

/** Sends a command to the slot, and returns the reply. The key is `prefix` plus a suffix that makes it hash to that slot. */
async function ask(
  { cluster, machine: { node } }: { cluster: Cluster; machine: Machine },
  slot: number,
  [name, prefix, ...rest]: string[],
) {
  const key = present(
    [..."abcdefghijklmnopqrstuvwxyz"]
      .map((suffix) => Buffer.from(`${prefix}:${suffix}`))
      .find((one) => slotOf(one, 0, one.length, hashLayout(cluster.shape.slots)) === slot),
    "a key of the slot",
  );
  const argv = Argv.of(name as string, String(key), ...rest);
  const calls = present(node?.calls, "a running node");
  let reply: string | undefined;
  node?.process.soon(async () => {
    const call = commandCall({ table: calls.tables.default, slot, protocol: 2 }, commandNamed(argv.text(0)), argv);
    reply = String(await calls.ask(call)).trim();
  });
  await cluster.world.pass(30_000, () => reply !== undefined);
  return reply;
}

function awaitRelief(cluster: Cluster, machine: Machine, limitMs: number): Promise<void> {
  return cluster.world.reach(limitMs, () =>
    cluster.slots.some((slot) => cluster.leaderOf(slot) === machine) ? `${machine.host} still leads` : undefined,
  );
}

function replicasOfFirst(cluster: Cluster): [leader: Machine, follower: Machine] {
  const slot = present(cluster.slots[0], "a slot");
  const leader = present(cluster.leaderOf(slot), "a leader");
  return [leader, cluster.world.pick(cluster.machines.filter((one) => one !== leader && replicaOn(slot, one.id)))];
}

/** A lock key with a TTL of five minutes must not expire when a node's clock jumps ten minutes ahead, or when its leader dies. */
export async function wrongClock(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  const lock = ["set", "lock", "1", "nx", "px", "300000"];
  const [leader, follower] = replicasOfFirst(cluster);
  const tryLock = async () => {
    const reply = await ask({ cluster, machine: follower }, 0, lock);
    if (reply !== "$-1") world.fail(`early expiry: a second client got ${reply} for the lock`);
  };
  await ask({ cluster, machine: leader }, 0, lock);
  await world.pass(WARM_UP_MS);
  const when = world.pick(["atLeader", "longBefore", "justBefore", "atStart"] as const);
  const wrong = when === "atLeader" ? leader : follower;
  world.count(`clocks set ${when}`);
  if (when === "atStart") {
    wrong.crash("kill");
    wrong.start();
  }
  present(wrong.node, "its process").process.wallOffsetMs += 600_000;
  if (when === "atStart") await cluster.converge();
  await tryLock();
  if (when !== "justBefore") {
    await world.pass(RELIEVED_MS);
    await awaitRelief(cluster, wrong, 0);
  }
  const dead = present(cluster.leaderOf(cluster.slots[0]), "a leader");
  if (dead !== follower) {
    // Stop the writes, so that all followers have the same log and are equally good successors.
    cluster.sendCommandsEvery(UNTIL_THE_END_MS);
    await world.pass(600);
    FAULTS.kill(cluster, dead, UNTIL_THE_END_MS);
    await awaitRelief(cluster, dead, REPLACED_MS);
    const isChosen = cluster.leaderOf(cluster.slots[0]) === wrong;
    if (isChosen) world.count("leaders with a wrong clock");
    if (isChosen && when !== "justBefore" && cluster.shape.replicas > 2) world.fail("unfit leader: it had an equal");
  }
  await tryLock();
  await cluster.finish();
  await awaitRelief(cluster, wrong, RELIEVED_MS);
  if (cluster.machines.some(({ node }) => node?.plane?.findSlotsAhead().length))
    world.fail("early expiry: a slot's time is ahead");
}

/** A leader's disk fills up, either to its watermark or to the last byte. Then another node dies, or all disks fill up. */
export async function fullDisk(cluster: Cluster): Promise<void> {
  const { world, machines } = cluster;
  const fill = ({ node, data }: Machine, isToLastByte: boolean) => {
    const { room } = present(node?.plane, "a running node");
    data.disk.files.freeBytes = isToLastByte ? 0 : 1e8;
    room.watermarkBytes = 1e9;
    cluster.repairAfter(UNTIL_THE_END_MS, () => {
      data.disk.files.freeBytes = Number.POSITIVE_INFINITY;
      room.watermarkBytes = 0;
    });
  };
  const [full, follower] = replicasOfFirst(cluster);
  const writeAll = async () => {
    for (const slot of cluster.slots.keys()) {
      const reply = await ask({ cluster, machine: full }, slot, ["set", "probe", "1", "get"]);
      if (reply?.startsWith("$") !== true) world.fail(`error reply: ${reply} beside a follower with room`);
    }
  };
  await world.pass(WARM_UP_MS);
  const isToLastByte = world.pick([true, false]);
  world.count(isToLastByte ? "disks full to the last byte" : "disks below their watermark");
  fill(full, isToLastByte);
  await awaitRelief(cluster, full, RELIEVED_MS);
  await writeAll();
  if (!isToLastByte && world.pick([true, false])) {
    FAULTS.kill(cluster, follower, UNTIL_THE_END_MS);
    await awaitRelief(cluster, follower, REPLACED_MS);
    await awaitRelief(cluster, full, RELIEVED_MS);
    await writeAll();
  } else {
    for (const other of machines) if (other !== full) fill(other, false);
    await world.pass(RELIEVED_MS);
    const before = JSON.stringify(cluster.slots);
    await world.pass(10_000);
    if (JSON.stringify(cluster.slots) !== before) world.fail("flapping: leaders change while all disks are full");
  }
  await cluster.finish();
}

/** A leader's disk stalls, in a call that blocks its thread or in a background read. */
export async function stalledDisk(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, follower] = replicasOfFirst(cluster);
  const { meter, process } = present(leader.node, "a running node");
  await meter.start();
  const cause = world.pick(["sync", "read", "background"] as const);
  world.count(`disks stalled in a ${cause} call`);
  const read = Promise.withResolvers<void>();
  if (cause === "background") void meter.watch("read", read.promise);
  else {
    meter.begin("other");
    process.block(cause);
  }
  const stalledMs = world.nowMs;
  await awaitRelief(cluster, leader, STALL_REPLACED_MS);
  const reply = await ask({ cluster, machine: follower }, 0, ["set", "probe", "1", "get"]);
  if (reply?.startsWith("$") !== true) world.fail(`error reply: ${reply} after a stalled leader was replaced`);
  cluster.sendCommandsEvery(500);
  await world.pass(stalledMs + 12_000 - world.nowMs);
  if (cause === "background") read.resolve();
  else meter.end();
  process.resume();
  await world.pass(15_000);
  await awaitRelief(cluster, leader, 0);
  await cluster.finish();
}

/**
 * A leader's disk first runs at its IOPS limit, which must not move any slot. Then the disk degrades, and the slots must move.
 */
export async function slowDisk(cluster: Cluster): Promise<void> {
  const { world, machines } = cluster;
  const [leader] = replicasOfFirst(cluster);
  let reads: Reads = { iops: 500, latencyMs: 60 };
  for (const machine of machines) {
    const sample = () => sampleOf(machine === leader ? reads : { iops: 20, latencyMs: 2 });
    let totals = combineCounters(sample(), sample(), () => 0);
    machine.readCounters = () => {
      totals = combineCounters(totals, sample(), (total, more) => total + more);
      return totals;
    };
    await machine.node?.meter.start();
  }
  cluster.sendCommandsEvery(1000);
  await world.pass(70_000);
  if (cluster.leaderOf(cluster.slots[0]) !== leader) world.fail("flapping: a disk at its cap has lost its slots");
  reads = { iops: 50, latencyMs: 600 };
  const { meter, process } = present(leader.node, "a running node");
  await world.reach(65_000, () => (meter.speed.isSlow ? undefined : "the disk does not count as slow"));
  // End each event-loop iteration with a long sync, as a slow disk does with `fsync: always`.
  const isLeading = () => cluster.slots.some((slot) => cluster.leaderOf(slot) === leader);
  for (let turn = 0; turn < 11 && isLeading(); turn++) {
    process.block("sync");
    await world.pass(400);
    process.resume();
    await world.pass(0.1);
  }
  if (isLeading()) world.fail("late: a leader with slow turns has not handed over");
  await cluster.finish();
}
