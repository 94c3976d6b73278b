/** Stories about the availability of a consistent table: without managers, with a blocked leader, and without a majority. */

import { FAULTS } from "../faults.ts";
import { BESIDE, isSuccess } from "./clients.ts";
import type { ConsistentCluster } from "./cluster.ts";
import {
  awaitReply,
  ELECTED_MS,
  expectWrites,
  finishUnnoticed,
  inflict,
  nodeOn,
  pickLeader,
  REFUSED_MS,
  UNTIL_THE_END_MS,
  votersOfFirst,
} from "./story-steps.ts";

/** While the managers are down, the replicas must elect a new leader by themselves, and every node must find that leader. */
export async function noManagers(cluster: ConsistentCluster): Promise<void> {
  const { world } = cluster;
  await inflict(cluster, world.pick(["killManagers", "storeDown"]));
  for (let count = 0; count < 2; count++) {
    const machine = pickLeader(cluster);
    const name = world.pick(["kill", "powerCut", "pause", "isolate"] as const);
    await inflict(cluster, name, { machine, durationMs: ELECTED_MS });
    const untilMs = world.nowMs + ELECTED_MS;
    await expectWrites(
      cluster,
      cluster.serving.filter((node) => node.machine !== machine),
    );
    if (count === 0) await world.pass(untilMs - world.nowMs + 3000);
  }
  await cluster.finish();
}

/** A long write blocks the leader, and then the followers that replay it. That must cause no election and no error reply. */
export async function longCommand(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  const [leader, ...followers] = votersOfFirst(cluster);
  const { elections } = world.counts;
  const durationMs = world.pick([2400, 6000, 28_000]);
  cluster.sendCommandsEvery(durationMs / 20);
  users.write(nodeOn(world.pick(cluster.machines)), 0);
  await inflict(cluster, "block", { machine: leader, durationMs });
  await world.pass(durationMs + world.pick([0, 5, 20]));
  for (const machine of followers) await inflict(cluster, "block", { machine, durationMs });
  for (const node of cluster.serving) users.write(node, 0);
  await world.pass(durationMs + 500);
  await finishUnnoticed(cluster);
  if (world.counts.elections !== elections) world.fail("needless election: a blocked node was not waited for");
}

/**
 * A leader hangs in a sync, or for too long in a command, and the consistent table must elect another.
 * During a hanging sync, the clients of the asynchronous table must wait for that node without getting an error.
 */
export async function stalledLeader(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  const [machine] = votersOfFirst(cluster);
  const others = cluster.serving.filter((node) => node.machine !== machine);
  const [name, waitedMs] = world.pick([
    ["stalledSync", 0],
    ["stalledSync", 0],
    ["block", 32_000],
  ] as const);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await inflict(cluster, name, { machine });
  for (const node of others) {
    for (const slot of cluster.slots.keys()) {
      for (const send of ["writeBeside", "write", "read", "transact"] as const) users[send](node, slot);
    }
  }
  await world.pass(waitedMs);
  await expectWrites(cluster, others);
  await world.reach(ELECTED_MS, () => {
    const open = users.exchanges.find((one) => others.includes(one.node) && one.table !== BESIDE && !one.reply);
    return open && `${open.node.machine.host} still waits for the former leader`;
  });
  await cluster.finish();
  const failed = users.exchanges.find((exchange) => exchange.table === BESIDE && !isSuccess(exchange));
  if (failed && name === "stalledSync") world.fail(`error reply: ${failed.reply?.trim()} in the table ${BESIDE}`);
}

/** Only one of three voters is left. That voter must answer its clients in time, and always with an error. */
export async function noMajority(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  const voters = votersOfFirst(cluster);
  const left = world.pick(voters);
  for (const machine of voters.filter((one) => one !== left))
    await inflict(cluster, world.pick(["kill", "powerCut", "isolate", "pause"]), { machine });
  const write = users.write(nodeOn(left), 0);
  await inflict(cluster, "save", { machine: left });
  await world.pass(ELECTED_MS);
  cluster.sendCommandsEvery(500);
  for (const exchange of [write, users.read(nodeOn(left), 0)]) {
    await world.pass(exchange.sentMs + REFUSED_MS - world.nowMs, () => exchange.reply !== undefined);
    if (exchange.reply === undefined) world.fail("late: a client of a minority has no reply");
    if (isSuccess(exchange)) world.fail(`minority: it answers ${exchange.reply?.split("\r", 1)}`);
  }
  await cluster.finish();
}

/** Two of three voters lose their disks. The slot must refuse writes until an administrator accepts the data loss. */
export async function lostMajority(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  const voters = votersOfFirst(cluster);
  const left = world.pick(voters);
  const lost = voters.filter((one) => one !== left);
  cluster.sendCommandsEvery(500);
  for (const machine of lost) {
    cluster.forgotten.length = 0;
    FAULTS.lostDisk(cluster, machine, 300);
  }
  const write = users.write(nodeOn(left), 0);
  await world.pass(ELECTED_MS);
  await awaitReply(cluster, write);
  if (isSuccess(write)) world.fail("minority: it takes a write");
  cluster.checks.excuse = "an accepted loss";
  for (const { id } of lost) {
    cluster.managers.order("POST", `/v1/nodes/${id}/failover`, { acceptsDataLoss: true });
    await world.pass(500);
  }
  await cluster.finish();
}
