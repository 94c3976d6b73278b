/** Stories in which several faults meet, so that a wrong rule of the in-sync set would lose a write. */

import { present } from "../../../../node/base/assert.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { hasSucceeded } from "../clients.ts";
import { type Cluster, CONVERGE_MS } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import { MANAGER_HOSTS } from "../managers.ts";
import { Transactions } from "../transactions.ts";
import { snapshotVolume } from "../volume-snapshot.ts";
import { copyMetadata, overruleDoubt } from "./restore-stories.ts";
import {
  awaitMark,
  cutLink,
  expectWait,
  expectWrites,
  finishWithoutLoss,
  markOf,
  RESUMED_MS,
  replicasOfFirst,
  retire,
  UNTIL_THE_END_MS,
  WARM_UP_MS,
} from "./story-steps.ts";

/** Makes `to` lead the first slot, and waits until the cluster has converged. */
async function handOverFirst(cluster: Cluster, to: Machine): Promise<void> {
  await cluster.world.reach(CONVERGE_MS, () => {
    if (cluster.leaderOf(cluster.slots[0]) === to) return undefined;
    cluster.managers.order("POST", "/v1/tables/default/slots/0/failover", { to: to.id });
    return `${to.host} does not lead`;
  });
  await cluster.converge();
}

/** Restores the link to a follower that is out. As soon as it is awaited, hides that from the leader, and writes without it. */
async function writeBesideAwaited(cluster: Cluster, heal: () => void): Promise<void> {
  const { world, clients } = cluster;
  const [leader, follower] = replicasOfFirst(cluster);
  heal();
  await awaitMark(cluster, follower, "awaited");
  cutLink(cluster, leader.host, follower.host);
  const repairs = MANAGER_HOSTS.map((host) => cutLink(cluster, leader.host, host));
  const write = clients.send(present(leader.node, "a running node"), 0, true);
  await world.pass(20);
  if (hasSucceeded(write)) world.count("writes beside an awaited follower");
  world.clock.after(100, () => repairs.map((repair) => repair()));
}

/** The only follower is out or awaited, and then the leader dies or loses its disk. The slot must wait. */
export async function outThenDeath(cluster: Cluster, course: number): Promise<void> {
  const { world } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, follower] = replicasOfFirst(cluster);
  const heal = cutLink(cluster, leader.host, follower.host);
  await expectWrites(cluster, RESUMED_MS, [0]);
  if (course % 2 === 0) await writeBesideAwaited(cluster, heal);
  const isRetired = course % 4 >= 2;
  if (isRetired) await retire(cluster, leader);
  else FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  await expectWait(cluster, leader);
  await (isRetired ? cluster.finish() : finishWithoutLoss(cluster));
}

/** The only follower dies and is dropped. It returns after the leader has died too. The slot must wait, also with two nodes. */
export async function deathAfterDeath(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, follower] = replicasOfFirst(cluster);
  FAULTS.kill(cluster, follower, UNTIL_THE_END_MS);
  await expectWrites(cluster, RESUMED_MS, [0]);
  FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  follower.start();
  await world.pass(WARM_UP_MS);
  await expectWait(cluster, leader);
  await finishWithoutLoss(cluster);
}

/**
 * The only member gets an old volume, and the administrator fails over before starting it, as the manual advises.
 * The slot must keep every write that the follower has, also those of terms after the snapshot.
 */
export async function restoredLastMember(cluster: Cluster): Promise<void> {
  const { world, clients } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, follower] = replicasOfFirst(cluster);
  const restoreVolume = await snapshotVolume(leader);
  for (const to of [follower, leader]) await handOverFirst(cluster, to);
  await expectWrites(cluster, 100, [0]);
  const replicated = clients.commands.filter((one) => one.slot === 0 && hasSucceeded(one));
  cutLink(cluster, leader.host, follower.host);
  await expectWrites(cluster, RESUMED_MS, [0]);
  FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  restoreVolume(true);
  cluster.forgotten.push({ machine: leader, atMs: world.nowMs });
  await expectWait(cluster, leader);
  cluster.orderWithLoss(`/v1/nodes/${leader.id}/failover`);
  await expectWrites(cluster, RESUMED_MS, [0]);
  await cluster.finish();
  const read = clients.send(present(leader.node, "a running node"), 0, false);
  await world.reach(CONVERGE_MS, () => (hasSucceeded(read) ? undefined : "slot 0 cannot be read"));
  for (const { token = "" } of replicated)
    if (!read.reply?.includes(token)) world.fail(`lost write: ${follower.host} had ${token}`);
}

/** Everything loses power, and the leader returns late. Its followers have lost their unsynced logs, so the slot must wait. */
export async function lateLeader(cluster: Cluster): Promise<void> {
  const [leader] = replicasOfFirst(cluster);
  await cluster.world.pass(WARM_UP_MS);
  for (const machine of cluster.machines) FAULTS.powerCut(cluster, machine, machine === leader ? UNTIL_THE_END_MS : 20);
  await cluster.world.pass(WARM_UP_MS);
  await expectWait(cluster, leader);
  await finishWithoutLoss(cluster);
}

/** The leader dies, and its successor loses power before it has synced the log that it inherited. The slot must wait. */
export async function unsyncedSuccessor(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, follower] = replicasOfFirst(cluster);
  const release = follower.data.holdDisk();
  await expectWrites(cluster, 100, [0]);
  FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  await world.reach(RESUMED_MS, () => (cluster.leaderOf(cluster.slots[0]) === follower ? undefined : "no failover"));
  await world.pass(500);
  follower.crash("powerCut");
  release();
  await world.pass(20);
  follower.start();
  await expectWait(cluster, leader);
  await finishWithoutLoss(cluster);
}

/**
 * An idle slot fails over. Before the successor shows anything, its log must end in its own term.
 * Otherwise the former leader's longer log could later replace it.
 */
export async function idleFailover(cluster: Cluster): Promise<void> {
  const { world, clients } = cluster;
  const [leader, follower] = replicasOfFirst(cluster);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await world.pass(WARM_UP_MS);
  FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  const read = clients.send(present(follower.node, "a running node"), 0, false);
  await world.reach(RESUMED_MS, () => (hasSucceeded(read) ? undefined : "slot 0 cannot be read"));
  const log = [...follower.data.host.all()].find(({ slot }) => slot === 0);
  if (log?.last.term !== log?.term)
    world.fail(`unopened term: ${follower.host} has served without an entry of its term`);
  await finishWithoutLoss(cluster);
}

/** While no follower can acknowledge a transaction, no client may learn of it, whichever slot its call goes to. */
export async function transactionBehindCut(cluster: Cluster): Promise<void> {
  const { world, shape } = cluster;
  const [leader, ...followers] = replicasOfFirst(cluster);
  const node = present(leader.node, "a running node");
  const clients = new Transactions(world, shape.slots);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await world.pass(100);
  for (const { host } of followers) cutLink(cluster, leader.host, host);
  clients.write(node);
  for (let count = 0; count < 8; count++) clients.read(node);
  await world.pass(100);
  if (clients.acknowledged.length + clients.shown.size > 0) world.fail("early transaction: no follower has it");
  await finishWithoutLoss(cluster);
}

/** A leader's requests reach the manager again much later: a drop after two hand-overs, and a join after the next drop. */
export async function staleRequests(cluster: Cluster): Promise<void> {
  const { world, managers } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, follower] = replicasOfFirst(cluster);
  const path = "/v1/nodes/in-sync-sets";
  const requests: { drops: unknown[]; joins: unknown[] }[] = [];
  const dropAndRejoin = async (rejoin: (heal: () => void) => Promise<void>) => {
    managers.onRequest = (request) => request.path === path && requests.push(JSON.parse(request.body ?? ""));
    const heal = cutLink(cluster, leader.host, follower.host);
    await awaitMark(cluster, follower, "out");
    await rejoin(heal);
    managers.onRequest = undefined;
  };
  const rejoin = (heal: () => void) => {
    heal();
    return cluster.converge();
  };
  const repeat = async (without: "drops" | "joins") => {
    for (const request of requests.splice(0)) managers.order("POST", path, { ...request, [without]: [] });
    await world.pass(300, () => markOf(cluster, follower) === "out");
  };
  await dropAndRejoin(rejoin);
  for (const to of [follower, leader]) await handOverFirst(cluster, to);
  await repeat("joins");
  if (markOf(cluster, follower) !== "member") world.fail("needless drop: a request of an old term has caused it");
  await dropAndRejoin(rejoin);
  await dropAndRejoin((heal) => writeBesideAwaited(cluster, heal));
  await repeat("drops");
  await finishWithoutLoss(cluster);
}

/** Cuts all links of a machine, until the returned function is called. */
function isolate(cluster: Cluster, { host }: Machine): () => void {
  const others = [...MANAGER_HOSTS, ...cluster.machines.map((one) => one.host)].filter((other) => other !== host);
  const repairs = others.map((other) => cutLink(cluster, host, other));
  return () => {
    for (const repair of repairs) repair();
  };
}

/** The metadata is restored from a copy in which a follower that has since been dropped is a member, and the leader is dead. */
export async function restoredMetadata(cluster: Cluster): Promise<void> {
  const { world, sets } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, follower] = replicasOfFirst(cluster);
  const restore = copyMetadata(cluster);
  cutLink(cluster, leader.host, follower.host);
  await expectWrites(cluster, RESUMED_MS, [0]);
  await world.pass(world.pick([100, 1000]));
  FAULTS.killManagers(cluster, leader, 5000);
  FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  await world.pass(4000);
  sets.isSuspended = true;
  restore();
  await world.pass(10_000);
  sets.isSuspended = false;
  await expectWait(cluster, leader);
  await finishWithoutLoss(cluster);
}

/**
 * Only one node stores a failover before the metadata is restored: the successor, or another follower.
 * That node returns late, after the former leader has dropped it and has acknowledged more writes.
 */
export async function lateAfterRestore(cluster: Cluster, course: number): Promise<void> {
  const { world, sets, managers } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, ...followers] = replicasOfFirst(cluster);
  const restore = copyMetadata(cluster);
  const findSuccessor = (topology: Pick<Topology, "assignments"> | undefined) =>
    followers.find((one) => one === cluster.leaderOf(topology?.assignments.values().next().value?.[0]));
  const reconnectLeader = isolate(cluster, leader);
  await world.pass(RESUMED_MS, () => findSuccessor(managers.session?.state) !== undefined);
  const successor = present(findSuccessor(managers.session?.state), "a successor");
  const other = present(
    followers.find((one) => one !== successor),
    "another follower",
  );
  const [late, early] = course % 2 === 0 ? [successor, other] : [other, successor];
  FAULTS.kill(cluster, early, UNTIL_THE_END_MS);
  await world.pass(RESUMED_MS, () => findSuccessor(late.kept) !== undefined);
  // A follower that was only cut off is not suspect. A successor would still lead, until the manager has merged its topology.
  const restarts = late === successor || course % 4 === 1;
  if (restarts) FAULTS.kill(cluster, late, UNTIL_THE_END_MS);
  const bringBack = restarts ? () => late.start() : isolate(cluster, late);
  FAULTS.killManagers(cluster, leader, 5000);
  await world.pass(4000);
  sets.isSuspended = true;
  restore();
  cluster.invariants.forgetTerms();
  reconnectLeader();
  early.start();
  // The manager sees an unfinished failover, and waits for the late node until the administrator overrules it.
  await overruleDoubt(cluster);
  await expectWrites(cluster, 30_000);
  sets.isSuspended = false;
  await world.pass(WARM_UP_MS);
  bringBack();
  await world.pass(WARM_UP_MS);
  await finishWithoutLoss(cluster);
}
