/** Stories of nodes with a wrong clock or a full disk. They run on asynchronous and on consistent tables. */

import { Argv } from "../../../node/base/argv.ts";
import { present } from "../../../node/base/assert.ts";
import { commandCall } from "../../../node/calls/slot-call.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { hashLayout, slotOf } from "../../../node/meta/slot.ts";
import { replicaOn } from "../../../operator/manager/core/together.ts";
import type { Cluster } from "./cluster.ts";
import { FAULTS } from "./faults.ts";
import type { Machine } from "./machine.ts";

const UNTIL_THE_END_MS = 36_000_000;
/** All nodes have been ready for long enough to be handed slots. */
const WARM_UP_MS = 2500;
/** The node's verdict, a heartbeat, a plan and the hand-over. */
const RELIEVED_MS = 4000;
const REPLACED_MS = 6000;

/** Sends a command whose key is the prefix with a suffix that puts it into the slot. */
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

/** A lock of five minutes is held while a clock goes ten minutes ahead, and while the lock's leader dies. */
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
    // Without writes all followers are equal.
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

/** A leader's disk fills, to its watermark or to the last byte. Then another node dies, or all disks fill. */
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
