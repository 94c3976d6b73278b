/** Stories in which a leader fails at the worst moment, and its successor must have exactly what was committed. */

import { FAULTS } from "../faults.ts";
import type { ConsistentCluster } from "./cluster.ts";
import {
  awaitReply,
  cutLinks,
  ELECTED_MS,
  inflict,
  nodeOn,
  pickLeader,
  UNTIL_THE_END_MS,
  votersOfFirst,
} from "./story-steps.ts";

/** A leader whose clock is ahead answers that a key has expired, and then dies. The key must not reappear on the next leader. */
export async function expiry(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  const [leader, follower] = votersOfFirst(cluster);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await awaitReply(cluster, users.setExpiring(nodeOn(leader), 0, 30_000));
  await world.pass(world.random.nextBelow(600));
  users.hasClockJumped = true;
  nodeOn(leader).process.wallOffsetMs += 60_000;
  await awaitReply(cluster, users.readExpiring(nodeOn(leader)));
  FAULTS.powerCut(cluster, leader, ELECTED_MS);
  await world.pass(ELECTED_MS - 500);
  await awaitReply(cluster, users.readExpiring(nodeOn(follower)));
  await cluster.finish();
}

/** A leader is cut off from its followers and the managers, and has not noticed yet. Its clients must get no stale reads. */
export async function hiddenLeader(cluster: ConsistentCluster): Promise<void> {
  const { world, users, network } = cluster;
  const [leader, ...followers] = votersOfFirst(cluster);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await world.pass(50 + world.random.nextBelow(150));
  cutLinks(cluster, [leader, followers], 3000);
  for (const follower of followers) cutLinks(cluster, [follower, [leader]], 3000);
  FAULTS.cutFromManagers(cluster, leader, 3000);
  // In most seeds, also reset the connections, so that the followers notice the loss of their leader at once.
  const isBreaking = world.pick([true, true, false]);
  for (const socket of network.sockets)
    if (isBreaking && socket.dialledHost === leader.host && followers.some(({ host }) => host === socket.owner.host))
      socket.reset();
  for (let ms = 0; ms < 2500; ms += 50) {
    users.read(nodeOn(leader), 0);
    users.write(nodeOn(world.pick(followers)), 0);
    await world.pass(50);
  }
  await cluster.finish();
}

/** All machines lose their power right after a reply, while their disks are slow to sync. */
export async function slowSyncs(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  for (const machine of cluster.machines) machine.maxDiskMs = 200;
  await world.pass(300);
  await awaitReply(cluster, users.write(nodeOn(pickLeader(cluster)), 0));
  for (const machine of cluster.machines) {
    FAULTS.powerCut(cluster, machine, world.pick([20, 1500]));
    machine.maxDiskMs = 5;
  }
  await cluster.finish();
}

/**
 * A leader dies with entries that no follower has. The next leader, which may be the same node, dies right after its election,
 * before it has committed the first entry of its term.
 */
export async function unopenedTerm(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  const [leader, ...followers] = votersOfFirst(cluster);
  cutLinks(cluster, [leader, followers], 40);
  users.write(nodeOn(leader), 0);
  await world.pass(30);
  FAULTS.powerCut(cluster, leader, 20);
  for (const machine of followers) FAULTS.kill(cluster, machine, 60);
  await world.pass(ELECTED_MS, () => cluster.electedOf(0) !== undefined);
  await world.pass(world.random.nextFloat() * 3);
  FAULTS.powerCut(cluster, cluster.electedOf(0) ?? leader, 2500);
  await world.pass(2500);
  await cluster.finish();
}

/** A voter or the candidate dies right after the voter has cast its vote (promise). No log has an entry of the new term yet. */
export async function deathAtPromise(cluster: ConsistentCluster): Promise<void> {
  const { world, checks } = cluster;
  cluster.sendCommandsEvery(200);
  for (let count = 0; count < 2; count++) {
    const [leader, ...followers] = votersOfFirst(cluster);
    const [voter, victim] = [world.pick(followers), world.pick(followers)];
    await inflict(cluster, "kill", { machine: leader, durationMs: world.pick([300, 1500]) });
    const before = checks.promiseCounts.get(voter);
    await world.pass(ELECTED_MS, () => checks.promiseCounts.get(voter) !== before);
    const name = world.pick(["kill", "powerCut"] as const);
    world.note(`FAULT ${name} ${victim.host}`);
    FAULTS[name](cluster, victim, 20);
    await cluster.converge();
  }
  await cluster.finish();
}

/** Several leaders die in a row. Each leaves entries that have reached only some followers, and only in some slots. */
export async function tornTails(cluster: ConsistentCluster): Promise<void> {
  const { world, network } = cluster;
  network.splitsWrites = true;
  for (let count = 0; count < 5; count++) {
    const machine = pickLeader(cluster);
    await inflict(cluster, world.pick(["oneWayCut", "slowDisk", "save"]), { machine, durationMs: 500 });
    await inflict(cluster, "powerCut", { machine, durationMs: world.pick([20, 1500, 3000]) });
    const isEager = world.pick([true, false]);
    await world.pass(3000, () => isEager && cluster.electedOf(0) !== undefined);
    await world.pass(world.random.nextBelow(8));
  }
  await cluster.finish();
}

/** A leader loses power while the writes of one event-loop iteration, to several slots, are in flight to its followers. */
export async function tornTurns(cluster: ConsistentCluster): Promise<void> {
  const { world, network, users, shape } = cluster;
  network.splitsWrites = true;
  cluster.sendCommandsEvery(500);
  for (let count = 0; count < 4; count++) {
    const machine = pickLeader(cluster);
    const node = cluster.serving.find((one) => one.machine === machine);
    for (let sent = 0; node !== undefined && sent < 4; sent++)
      users[world.pick(["transact", "pipeline", "copy"] as const)](node, world.random.nextBelow(shape.slots));
    await world.pass(world.random.nextFloat() * 2);
    // Cut only the outgoing links, so that the leader can still get acknowledgements for the entries that have arrived.
    cutLinks(cluster, [machine, cluster.machines], 40);
    await world.pass(world.pick([0, 30, 30]));
    world.note(`FAULT powerCut ${machine.host}`);
    FAULTS.powerCut(cluster, machine, world.pick([20, 1500]));
    await world.pass(2200);
  }
  await cluster.finish();
}

/**
 * A leader loses power while a write to a key and a COPY of that key are in flight to its followers.
 * No later command overwrites the copy, so the final check sees if the copy has survived without the write.
 */
export async function tornCopy(cluster: ConsistentCluster): Promise<void> {
  const { world, network, users } = cluster;
  network.splitsWrites = true;
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  for (const source of cluster.slots.keys()) {
    await cluster.converge();
    const machine = pickLeader(cluster);
    // Slots are replicated in the order of their first writes.
    // Write the other slots first, so that the copy can arrive before the write to its source key.
    for (const slot of cluster.slots.keys()) if (slot !== source) users.write(nodeOn(machine), slot);
    users.write(nodeOn(machine), source);
    users.copy(nodeOn(machine), source);
    await world.pass(0.1 + world.random.nextFloat());
    cutLinks(cluster, [machine, cluster.machines], 40);
    await world.pass(30);
    world.note(`FAULT powerCut ${machine.host}`);
    FAULTS.powerCut(cluster, machine, 1500);
    await world.pass(1500);
  }
  await cluster.finish();
}
