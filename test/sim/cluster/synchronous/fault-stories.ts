/** Stories in which a synchronous table meets one fault, or none. It must lose nothing, and recover in time by itself. */

import { present } from "../../../../node/base/assert.ts";
import { every } from "../../../../node/base/clock.ts";
import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { withLevel } from "../../../../operator/manager/core/feature-level.ts";
import { type Cluster, CONVERGE_MS, DETECTION_MS } from "../cluster.ts";
import { Counter } from "../counters.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import { findSlotKeys } from "../slot-keys.ts";
import { STALL_REPLACED_MS } from "../unfit-leaders.ts";
import {
  awaitMark,
  expectReplies,
  expectWrites,
  finishWithoutLoss,
  RESUMED_MS,
  replicasOfFirst,
  UNTIL_THE_END_MS,
  WARM_UP_MS,
} from "./story-steps.ts";

/** The longest pause that a planned change may cause. */
const PLANNED_PAUSE_MS = 500;
/** The time limit for the election of a manager and the nodes' start, after everything has lost power. */
const RESTARTED_MS = 10_000;

/** Of two nodes that cannot reach each other, either may go on. With more, the slots must leave the one that is cut off. */
function expectReplaced(cluster: Cluster, leader: Machine): void {
  if (cluster.machines.length > 2 && cluster.slots.some((slot) => cluster.leaderOf(slot) === leader))
    cluster.world.fail(`late: ${leader.host} is not replaced`);
}

const LEADER_FAULTS = ["kill", "powerCut", "pause", "suspend", "isolate", "cutFromPeers", "lostDisk"] as const;

/** A leader fails in the middle of a burst of commands. Consecutive seeds cycle through the faults. */
export async function leaderFails(cluster: Cluster, course: number): Promise<void> {
  const { world } = cluster;
  const name = present(LEADER_FAULTS[course % LEADER_FAULTS.length], "a fault");
  await world.pass(WARM_UP_MS);
  const [leader] = replicasOfFirst(cluster);
  cluster.sendCommandsEvery(1);
  await world.pass(20);
  world.note(`FAULT ${name} ${leader.host}`);
  await FAULTS[name](cluster, leader, name === "lostDisk" ? world.pick([20, UNTIL_THE_END_MS]) : UNTIL_THE_END_MS);
  cluster.sendCommandsEvery(50);
  await expectWrites(cluster, RESUMED_MS);
  expectReplaced(cluster, leader);
  await finishWithoutLoss(cluster);
}

/** A leader's links break and stay cut. It asks for its followers' drop before any of them misses it, and must be refused. */
export async function leaderLosesLinks(cluster: Cluster): Promise<void> {
  await cluster.world.pass(WARM_UP_MS + cluster.world.random.nextBelow(500));
  const [leader] = replicasOfFirst(cluster);
  FAULTS.cutFromPeers(cluster, leader, UNTIL_THE_END_MS);
  FAULTS.resetLinks(cluster, leader);
  await cluster.world.pass(DETECTION_MS);
  await expectWrites(cluster, RESUMED_MS - DETECTION_MS);
  expectReplaced(cluster, leader);
  await finishWithoutLoss(cluster);
}

/** A leader of an idle table hangs. After the failover, the slots that it only followed must not wait for it again. */
export async function idleLeaderHangs(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  const [leader] = replicasOfFirst(cluster);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await world.pass(WARM_UP_MS);
  await FAULTS.pause(cluster, leader, UNTIL_THE_END_MS);
  await world.pass(RESUMED_MS, () => cluster.slots.every((slot) => cluster.leaderOf(slot) !== leader));
  await expectWrites(cluster, 500);
  await finishWithoutLoss(cluster);
}

/** Clients write 2 MB/s to a leader whose link carries 10 Mbit/s. Then that leader is cut off from its peers. */
export async function cutBehindFullLink(cluster: Cluster): Promise<void> {
  const { world, network, shape } = cluster;
  const [leader, follower] = replicasOfFirst(cluster);
  const counter = new Counter(world, {
    leader: present(leader.node, "a running node"),
    table: present(cluster.newest?.assignments.keys().next().value, "a table"),
    tableName: "default",
    slot: 0,
    key: `{${findSlotKeys(shape.slots)[0]}}bulk`,
    valueBytes: 200_000,
  });
  cluster.repairAfter(UNTIL_THE_END_MS, network.limit(leader.host, 1_250_000));
  const load = every(world.clock, 100, () => counter.write());
  await world.pass(WARM_UP_MS + 1000);
  cluster.expectNoDrops();
  FAULTS.cutFromPeers(cluster, leader, UNTIL_THE_END_MS);
  await expectWrites(cluster, RESUMED_MS);
  expectReplaced(cluster, leader);
  load.cancel();
  await finishWithoutLoss(cluster);
  const lostMs = await counter.measureLossMs(present(follower.node, "a running node"));
  if (lostMs !== undefined) world.fail("lost write: one of the large values");
}

const FOLLOWER_FAULTS = {
  kill: FAULTS.kill,
  powerCut: FAULTS.powerCut,
  pause: FAULTS.pause,
  isolate: FAULTS.isolate,
  fullDisk: (cluster: Cluster, { data }: Machine, durationMs: number) => {
    data.disk.files.freeBytes = 0;
    cluster.repairAfter(durationMs, () => Object.assign(data.disk.files, { freeBytes: Number.POSITIVE_INFINITY }));
  },
  stalledDisk: (cluster: Cluster, { node }: Machine, durationMs: number) => {
    node?.process.block("sync");
    cluster.repairAfter(durationMs, () => node?.process.resume());
  },
  lostDisk: FAULTS.lostDisk,
};

/** A follower fails. Clients of the other nodes get no error in the slots that it does not lead, and it rejoins by itself. */
export async function followerFails(cluster: Cluster, course: number): Promise<void> {
  const { world, clients } = cluster;
  const faults = Object.entries(FOLLOWER_FAULTS);
  const [name, fault] = present(faults[course % faults.length], "a fault");
  const limitMs = name === "stalledDisk" ? STALL_REPLACED_MS : RESUMED_MS;
  await world.pass(WARM_UP_MS);
  const [, follower] = replicasOfFirst(cluster);
  const followed = [...cluster.slots.keys()].filter((slot) => cluster.leaderOf(cluster.slots[slot]) !== follower);
  world.note(`FAULT ${name} ${follower.host}`);
  await fault(cluster, follower, UNTIL_THE_END_MS);
  await expectWrites(cluster, limitMs, followed);
  await world.pass(world.pick([0, 3000]));
  await finishWithoutLoss(cluster);
  const others = clients.commands.filter(
    ({ node, slot }) => node.machine.host !== follower.host && followed.includes(slot),
  );
  expectReplies(cluster, others, limitMs);
}

/** All machines lose their power at once, twice. The second time can be before the cluster has recovered. */
export async function blackout(cluster: Cluster): Promise<void> {
  const { world, machines } = cluster;
  for (let count = 0; count < 2; count++) {
    cluster.sendCommandsEvery(1);
    await world.pass(20);
    for (const machine of machines) FAULTS.powerCut(cluster, machine, 1 + world.random.nextBelow(500));
    FAULTS.killManagers(cluster, world.pick(machines), 1 + world.random.nextBelow(500));
    cluster.sendCommandsEvery(50);
    if (count === 0 && world.pick([true, false])) await world.pass(500 + world.random.nextBelow(4000));
    else await expectWrites(cluster, RESTARTED_MS);
  }
  await finishWithoutLoss(cluster);
}

/** Restarts the nodes one by one, drains a node, or adds one. No client may get an error or wait for long. */
export async function plannedWork(cluster: Cluster, course: number): Promise<void> {
  const { world, machines, shape } = cluster;
  await world.pass(WARM_UP_MS);
  cluster.sendCommandsEvery(20);
  if (course % 3 === 0) {
    for (const machine of machines) {
      FAULTS.stop(cluster, machine, 200);
      await world.reach(CONVERGE_MS, () => (machine.node ? `${machine.host} does not stop` : undefined));
      await cluster.converge();
    }
  } else {
    if (course % 3 === 1 || machines.length === shape.replicas) cluster.grow(machines.length + 1);
    if (course % 3 === 2) cluster.drain(world.pick(replicasOfFirst(cluster)).id, true);
    await world.pass(1000);
    await cluster.converge();
  }
  await finishWithoutLoss(cluster);
  expectReplies(cluster, cluster.clients.commands, PLANNED_PAUSE_MS);
}

/** A follower runs a long command, or gets hardly any CPU time. It must stay in the set. */
export async function overloadedFollower(cluster: Cluster, course: number): Promise<void> {
  const { world } = cluster;
  await world.pass(WARM_UP_MS);
  const { process } = present(replicasOfFirst(cluster)[1].node, "a running node");
  const [busyMs, periodMs] = course % 2 === 0 ? [12_000, 13_000] : [380, 400];
  const block = () => {
    process.block("command");
    world.clock.after(busyMs, () => process.resume());
  };
  block();
  const periods = every(world.clock, periodMs, block);
  await world.pass(Math.max(busyMs, 5000));
  periods.cancel();
  await finishWithoutLoss(cluster);
  cluster.expectNoDrops();
  expectReplies(cluster, cluster.clients.commands, busyMs + RESUMED_MS);
}

/** A follower dies while no manager runs. Writes fail, reads of confirmed data go on, and a manager's return ends that. */
export async function followerFailsWithoutManagers(cluster: Cluster): Promise<void> {
  const { world, clients } = cluster;
  const [leader, follower] = replicasOfFirst(cluster);
  const node = present(leader.node, "a running node");
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await world.pass(100);
  FAULTS.killManagers(cluster, leader, 12_000);
  FAULTS.kill(cluster, follower, UNTIL_THE_END_MS);
  await world.pass(500);
  const write = clients.send(node, 0, true);
  await world.pass(10_000);
  const read = clients.send(node, 0, false);
  await world.pass(100);
  expectReplies(cluster, [read], 100);
  if (!write.reply?.startsWith("-NOREPLICAS")) world.fail(`wrong reply: a write got ${write.reply}`);
  await world.reach(CONVERGE_MS, () => (cluster.managers.session ? undefined : "no manager leads"));
  await awaitMark(cluster, follower, "out");
  // After so long without a manager, a node asks for the topology only every two seconds.
  await expectWrites(cluster, RESUMED_MS, [0]);
  await finishWithoutLoss(cluster);
}

/**
 * A table becomes synchronous under load, because its manifest changes. A held feature level rises meanwhile.
 * In half of the seeds, a node fails at some step. Afterwards, the leader's isolation must lose no write.
 */
export async function becomingSynchronous(cluster: Cluster, course: number): Promise<void> {
  const { world, shape, invariants, clients } = cluster;
  await world.pass(WARM_UP_MS);
  cluster.sendCommandsEvery(10);
  Object.assign(shape, { featureLevel: undefined, replication: undefined });
  cluster.grow(shape.nodes);
  cluster.putTable(shape.replicas);
  // The manager would raise the level only after ten healthy minutes.
  void cluster.managers.session?.change((state) => withLevel(state, MAX_FEATURE_LEVEL));
  const isFaulty = course % 4 >= 2;
  for (let count = isFaulty ? world.pick([1, 2, 3]) : 0; count > 0; count--) {
    const { newest } = invariants;
    await world.pass(1000, () => invariants.newest !== newest);
  }
  if (isFaulty)
    await FAULTS[world.pick(["kill", "powerCut", "isolate"] as const)](cluster, world.pick(cluster.machines), 3000);
  else await world.pass(500);
  cluster.sendCommandsEvery(70);
  await cluster.converge();
  if (!isFaulty)
    expectReplies(
      cluster,
      clients.commands.filter(({ reply }) => reply),
      PLANNED_PAUSE_MS,
    );
  await world.pass(WARM_UP_MS);
  FAULTS.isolate(cluster, replicasOfFirst(cluster)[0], UNTIL_THE_END_MS);
  await expectWrites(cluster, RESUMED_MS);
  await cluster.finish();
}
