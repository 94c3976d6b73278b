/**
 * The stories (scenarios) that a seed chooses from. A storm mixes faults of all kinds.
 * The other stories inject few faults, so they can check stricter guarantees.
 */

import { present } from "../../../node/base/assert.ts";
import { every } from "../../../node/base/clock.ts";
import { GRANT_MS } from "../../../node/meta/lease-rules.ts";
import { describeFinding } from "../../../operator/diagnosis/finding.ts";
import { nodeOf, replicaOn } from "../../../operator/manager/core/together.ts";
import { LOSS_WINDOW_MS } from "../../../operator/manager/failover/core/loss-window.ts";
import { stageOf } from "../../../operator/manager/moves/core/move-marks.ts";
import { withMinInSyncOnly } from "../../support/managers/cluster-states.ts";
import { hasSucceeded } from "./clients.ts";
import {
  ASYNCHRONOUS,
  type Cluster,
  DETECTION_MS,
  isSynchronous,
  ONE_NODE,
  PREVIOUS_LEVEL,
  type Shape,
} from "./cluster.ts";
import { FAULTS } from "./faults.ts";
import type { Machine } from "./machine.ts";
import { crowdedLink, longLink, shapeOfNarrowLinks } from "./narrow-links.ts";
import { replacedNode } from "./node-replacement.ts";
import { slowFollower, slowReturn, slowSuccessor } from "./replay-backlogs.ts";
import { shapeOfSlowMachines, slowMachines } from "./slow-machines.ts";
import { shapeOfStop, stopOfEverything } from "./stop-of-everything.ts";
import { Transactions } from "./transactions.ts";
import { fullDisk, slowDisk, stalledDisk, wrongClock } from "./unfit-leaders.ts";
import type { SimulatedWorld } from "./world.ts";

type FaultName = keyof typeof FAULTS;
type Story = (cluster: Cluster, seed: number) => Promise<void>;

/** The time limit for a failover: failure detection, the expiry of the last lease vote, and two heartbeats to the manager. */
const REPLACED_MS = DETECTION_MS + GRANT_MS + 1000;
/** The grace period after a node registers, during which its silence does not count as a failure. */
const EXCUSED_MS = 3000;
const HOUR_MS = 3_600_000;
const UNTIL_THE_END_MS = 10 * HOUR_MS;

function pickLeader(cluster: Cluster): Machine {
  return cluster.leaderOf(cluster.world.pick(cluster.slots)) ?? cluster.world.pick(cluster.machines);
}

async function inflict(
  cluster: Cluster,
  name: FaultName,
  { machine = pickLeader(cluster), durationMs = UNTIL_THE_END_MS } = {},
): Promise<void> {
  cluster.world.note(`FAULT ${name} ${machine.host} for ${durationMs} ms`);
  cluster.world.count(`fault ${name}`);
  await FAULTS[name](cluster, machine, durationMs);
}

async function finishUnnoticed(cluster: Cluster): Promise<void> {
  const lostCount = await cluster.finish();
  const failed = cluster.clients.commands.find((command) => !hasSucceeded(command));
  if (lostCount > 0) cluster.world.fail("lost write: no node has failed");
  if (failed) cluster.world.fail(`error reply: ${failed.reply?.trim()} at ${failed.repliedMs.toFixed(2)}`);
}

/**
 * Injects ten overlapping faults, some of them right after the topology changes.
 * Each storm draws from only a few kinds of fault, so that those kinds often coincide.
 */
async function storm(cluster: Cluster): Promise<void> {
  const { world, invariants } = cluster;
  const kinds = Array.from({ length: 5 }, () => world.pick(Object.keys(FAULTS) as FaultName[]));
  kinds.push("killAtReply", world.pick(["failOver", "stop", "partition"]));
  for (let count = 0; count < 10; count++) {
    const machine = world.pick([pickLeader(cluster), world.pick(cluster.machines)]);
    await inflict(cluster, world.pick(kinds), { machine, durationMs: world.pick([20, 300, 1000, 2500, 4000]) });
    const { newest } = invariants;
    const isEager = world.random.nextBelow(3) === 0;
    await world.pass(world.random.nextBelow(1400), () => isEager && invariants.newest !== newest);
    await world.pass(world.random.nextBelow(30));
  }
  await cluster.finish();
}

async function plannedChanges(cluster: Cluster): Promise<void> {
  for (let count = 0; count < 3; count++) {
    await inflict(cluster, cluster.world.pick(["stop", "handOver", "failOver"]), { durationMs: 200 });
    await cluster.world.pass(325);
    await cluster.converge();
  }
  await finishUnnoticed(cluster);
}

function managersDown(cluster: Cluster): Promise<void> {
  return serveWithoutManagers(cluster);
}

async function serveWithoutManagers(cluster: Cluster, durationMs?: number): Promise<void> {
  const { world, clients } = cluster;
  const before = JSON.stringify(cluster.slots);
  await inflict(cluster, world.pick(["killManagers", "storeDown", "pauseManager"]));
  await world.pass(durationMs ?? world.pick([4000, 4000, 8000, 20_000]));
  await finishUnnoticed(cluster);
  if (JSON.stringify(cluster.slots) !== before) world.fail("managers down: the slots have changed");
  if (clients.commands.some(({ sentMs, repliedMs }) => repliedMs - sentMs > 100))
    world.fail("managers down: a client waited");
}

async function managersDownForHours(cluster: Cluster): Promise<void> {
  cluster.sendCommandsEvery(5000);
  await inflict(cluster, "storeDown");
  await inflict(cluster, "killManagers");
  await serveWithoutManagers(cluster, 2 * HOUR_MS);
}

/**
 * Changes the desired number of nodes at random times, as an autoscaler would.
 * Like the operator, the story drains the highest-numbered nodes to scale in, and cancels drains to scale out again.
 */
async function autoscaler(cluster: Cluster): Promise<void> {
  const { world, machines, invariants } = cluster;
  let wanted = machines.length;
  const declare = () => {
    cluster.grow(Math.max(wanted, machines.length));
    for (const [at, { id }] of machines.entries()) {
      const state = cluster.managers.session?.state?.nodes.get(id)?.node.state;
      if (state !== undefined && (state === "draining") !== at >= wanted) cluster.drain(id, at >= wanted);
    }
  };
  for (let count = 0; count < 12; count++) {
    wanted = Math.max(cluster.shape.replicas, world.pick([2, 3, 4, 5]));
    declare();
    const { newest } = invariants;
    await world.pass(world.pick([50, 600, 1500]));
    if (world.pick([true, false])) await world.pass(1000, () => invariants.newest !== newest);
  }
  every(world.clock, 100, declare);
  await world.pass(1000);
  await finishUnnoticed(cluster);
  if (machines.slice(wanted).some(({ id }) => cluster.slots.some((slot) => replicaOn(slot, id))))
    world.fail("late: a node above the wanted number holds a replica");
}

/**
 * Leaders lose their unsynced log in a power cut, one after the other, and restart at once. Sometimes the managers are down.
 * The next leader must first fetch every entry that the other nodes have.
 */
async function quickRestarts(cluster: Cluster): Promise<void> {
  const { world, machines } = cluster;
  for (let count = 0; count < 4; count++) {
    const machine = pickLeader(cluster);
    const others = machines.filter((other) => other !== machine);
    if (world.pick([true, false])) await inflict(cluster, "killManagers", { durationMs: 4000 });
    await inflict(cluster, world.pick(["dropLog", "resetLinks"]), { machine: world.pick(others) });
    await world.pass(world.pick([10, 200]));
    await inflict(cluster, "powerCut", { machine, durationMs: 20 });
    const had = others.flatMap(({ data }) =>
      [...data.host.all()].map(({ table, slot, last }) => ({ table, slot, last })),
    );
    await world.pass(100);
    await cluster.converge();
    for (const { table, slot, last } of had) {
      const led = present(cluster.leaderOf(cluster.slots[slot])?.data.host.find(table, slot), "a leader");
      if (last.index >= led.firstIndex && led.positionAt(last.index)?.crc !== last.crc)
        world.fail(`not fetched: the leader of slot ${slot} lacks index ${last.index}, which a follower had`);
    }
  }
  await cluster.finish();
}

async function oneDeath(cluster: Cluster): Promise<void> {
  const { world, clients } = cluster;
  const name = world.pick(["kill", "powerCut", "pause", "suspend", "isolate", "cutFromPeers"] as const);
  if (name !== "kill") await world.pass(EXCUSED_MS - DETECTION_MS);
  const machine = pickLeader(cluster);
  await inflict(cluster, name, { machine });
  await world.reach(REPLACED_MS, () =>
    cluster.slots.some((slot) => cluster.leaderOf(slot) === machine) ? `${machine.host} is not replaced` : undefined,
  );
  await world.pass(50);
  const node = present(world.pick(cluster.machines.filter((other) => other !== machine)).node, "a living node");
  const writes = cluster.slots.map((_, slot) => clients.send(node, slot, true));
  await world.reach(500, () => (writes.every(hasSucceeded) ? undefined : "a slot takes no writes"));
  await cluster.finish();
}

/** A leader is partitioned or firewalled, but keeps running. Its lease must have expired before another node replaces it. */
async function hiddenLeader(cluster: Cluster): Promise<void> {
  await inflict(cluster, cluster.world.pick(["firewall", "partition"]), { durationMs: 4000 });
  await cluster.world.pass(3500);
  await cluster.finish();
}

/**
 * A leader is cut off from its only follower, and dies later.
 * The follower may take over only if the writes that it lacks are within the loss window.
 */
async function cutThenDeath(cluster: Cluster): Promise<void> {
  const { world, clients, network } = cluster;
  await world.pass(EXCUSED_MS);
  const slot = present(cluster.slots[0], "a slot");
  const leader = present(cluster.leaderOf(slot), "a leader");
  const follower = present(cluster.machineOf(slot.replicas[1 - slot.leader]?.node), "a follower");
  const [cutMs, isIdle] = [world.pick([200, 1500, 3000, 5500, 12_000]), world.pick([false, false, true])];
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await world.pass(100);
  cluster.repairAfter(UNTIL_THE_END_MS, network.cut(leader.host, follower.host));
  cluster.repairAfter(UNTIL_THE_END_MS, network.cut(follower.host, leader.host));
  for (let ms = 0; ms < cutMs; ms += 100) {
    if (!isIdle && leader.node) clients.send(leader.node, 0, true);
    await world.pass(100);
  }
  await inflict(cluster, world.pick(["kill", "kill", "powerCut", "isolate"]), { machine: leader });
  await world.pass(REPLACED_MS + 1000);
  const isReplaced = cluster.leaderOf(cluster.slots[0]) !== leader;
  const { session } = cluster.managers;
  const notes = session?.state ? session.leadership.findings(session.state).map(describeFinding).join() : "";
  if (!isReplaced && (isIdle || cutMs < LOSS_WINDOW_MS)) world.fail("late: a follower that lacks little does not lead");
  if (!isReplaced && !notes.includes("--accept-data-loss")) world.fail("silent: nothing reports that a slot waits");
  world.count(isReplaced ? "followers promoted after a cut" : "slots that waited for their leader");
  await cluster.finish();
}

/**
 * Two of three replicas have a write, in a table with `minInSyncReplicas` and no in-sync sets yet.
 * One of the two dies, and the other loses power and restarts, sometimes twice.
 */
async function powerCutBesideDeath(cluster: Cluster): Promise<void> {
  const { world, clients, network } = cluster;
  void cluster.managers.session?.change((state) => withMinInSyncOnly(state, 1));
  Object.assign(cluster.shape, { minInSyncReplicas: 1 });
  await world.pass(EXCUSED_MS);
  const slot = present(cluster.slots[0], "a slot");
  const leader = present(cluster.leaderOf(slot), "a leader");
  const followers = cluster.machines.filter((one) => one !== leader && replicaOn(slot, one.id));
  const [holder, lagging] = followers as [Machine, Machine];
  const heal = network.cut(leader.host, lagging.host);
  for (let count = 0; count < 5; count++) {
    clients.send(present(leader.node, "its process"), 0, true);
    await world.pass(10);
  }
  const [dead, dark] = world.pick([[leader, holder] as const, [holder, leader] as const]);
  await inflict(cluster, "resetLinks", { machine: leader });
  await inflict(cluster, "kill", { machine: dead });
  await inflict(cluster, "powerCut", { machine: dark, durationMs: 20 });
  heal();
  await world.pass(world.pick([100, 1000]));
  if (world.pick([true, false]))
    await inflict(cluster, world.pick(["kill", "stop"]), { machine: dark, durationMs: 20 });
  await world.pass(8000);
  const { session } = cluster.managers;
  const notes = session?.state ? session.leadership.findings(session.state).map(describeFinding).join() : "";
  const read = clients.send(present(lagging.node, "its process"), 0, false);
  await world.pass(500);
  if (cluster.shape.fsync === "always" && !hasSucceeded(read)) world.fail("late: a synced log was not trusted");
  const isSilent = !hasSucceeded(read) && !notes.includes("--accept-data-loss");
  if (!hasSucceeded(read)) world.count("slots that waited after a power cut");
  await cluster.finish();
  if (isSilent) world.fail("silent: nothing reports that a slot waits");
}

async function deathDuringCopy(cluster: Cluster): Promise<void> {
  const { world, machines, clients } = cluster;
  const machine = present(cluster.leaderOf(cluster.slots[0]), "a leader");
  for (let count = 0; count < 60; count++) {
    clients.send(present(machine.node, "its process"), 0, true);
    await world.pass(2);
  }
  await inflict(cluster, "dropLog", { machine });
  await world.pass(100);
  for (const other of machines) if (other !== machine) await inflict(cluster, "slowDisk", { machine: other });
  cluster.putTable(2);
  await world.pass(4000, () =>
    machines.some(({ node }) => node?.peering?.following().some(({ state }) => state === "copying")),
  );
  await inflict(cluster, "kill", { machine });
  await world.pass(2500);
  await cluster.finish();
}

/**
 * A node is drained. At a random stage of a slot's move, the source, the target, another node or the managers die.
 * The move must lose no more writes than a failover is allowed to lose.
 */
async function deathDuringMove(cluster: Cluster): Promise<void> {
  const { world, machines, shape } = cluster;
  const source = present(cluster.leaderOf(cluster.slots[0]), "a leader");
  if (world.pick([true, false])) await inflict(cluster, "dropLog", { machine: source });
  const early = cluster.clients.commands.filter(
    (command) => command.slot === 0 && command.token && hasSucceeded(command),
  );
  cluster.drain(source.id, true);
  const stage = world.pick(["copying", "handingOver", "removing", "removed"]);
  let target: Machine | undefined;
  const isReached = () => {
    const slot = present(cluster.slots[0], "a slot");
    target ??= cluster.machineOf(nodeOf(slot, slot.move?.to));
    return target !== undefined && stage === (slot.move ? stageOf(slot) : "removed");
  };
  await world.pass(8000, isReached);
  const party = isReached() ? world.pick(["source", "target", "another", "manager", "nobody"] as const) : "nobody";
  world.count(`${party} killed while ${stage}`);
  await world.pass(world.random.nextBelow(25));
  const machine = { source, target, another: world.pick(machines) }[party as string];
  const durationMs = world.pick([20, 2500]);
  const death = world.pick(["kill", "kill", "powerCut", shape.minInSyncReplicas > 0 ? "lostDisk" : "kill"] as const);
  if (machine !== undefined) await inflict(cluster, death, { machine, durationMs });
  if (party === "manager") await inflict(cluster, "killManagers", { durationMs: 20 });
  await world.pass(durationMs);
  if (party === "nobody") await finishUnnoticed(cluster);
  else if ((await cluster.finish()) > 0 && shape.replicas === 1 && death === "kill")
    world.fail("lost write: a slot with one replica");
  const value = cluster.clients.commands.findLast(({ slot }) => slot === 0)?.reply;
  if (stage === "removed" && early.some(({ token = "" }) => !value?.includes(token)))
    world.fail("lost write: it was older than the move");
  if (cluster.slots.some((slot) => replicaOn(slot, source.id))) world.fail("late: the drained node holds a replica");
}

/**
 * Runs multi-slot transactions while leaders die in the middle of sending them.
 * Snapshots of single slots, hand-overs and moves happen at the same time.
 */
async function transactions(cluster: Cluster): Promise<void> {
  const { world, shape, network } = cluster;
  const clients = new Transactions(world, shape.slots);
  const load = every(world.clock, 30, () => {
    const { node } = world.pick(cluster.machines);
    if (node !== undefined) clients[world.random.nextBelow(8) === 0 ? "read" : "write"](node);
  });
  network.splitsWrites = true;
  for (let count = 0; count < 4; count++) {
    const [machine, durationMs] = [world.pick(cluster.machines), world.pick([20, 300, 1500])];
    await inflict(cluster, world.pick(["isolate", "kill", "badNetwork", "handOver", "drain"]), { machine, durationMs });
    await world.pass(world.random.nextBelow(durationMs));
    if (world.pick([true, false])) await inflict(cluster, "dropLog");
    await world.pass(world.random.nextBelow(durationMs));
    const { node } = pickLeader(cluster);
    for (let burst = 0; node !== undefined && burst < 3; burst++) clients.write(node);
    await world.pass(world.random.nextFloat() * 3);
    const leader = pickLeader(cluster);
    await inflict(cluster, world.pick(["kill", "powerCut", "isolate"]), {
      machine: leader,
      durationMs: world.pick([20, 3000]),
    });
    await inflict(cluster, "resetLinks", { machine: leader });
    await world.pass(world.random.nextBelow(3500));
  }
  load.cancel();
  await finishTransactions(cluster, clients);
}

/**
 * A follower catches up by one snapshot per slot, and the leader dies when only the first snapshot is installed.
 * That snapshot contains transactions that no other follower has.
 */
async function deathAmidSnapshots(cluster: Cluster): Promise<void> {
  const { world, network, shape } = cluster;
  const clients = new Transactions(world, shape.slots);
  const leader = pickLeader(cluster);
  const [copier, other] = cluster.machines.filter(
    (one) => one !== leader && replicaOn(present(cluster.slots[0], "a slot"), one.id),
  );
  const write = async (count: number) => {
    for (let done = 0; done < count; done++) {
      clients.write(present(leader.node, "its process"));
      await world.pass(2);
    }
  };
  const heal = network.cut(leader.host, present(copier, "a follower").host);
  await write(20);
  if (other) cluster.repairAfter(3000, network.cut(leader.host, other.host));
  await write(10);
  await inflict(cluster, "dropLog", { machine: leader });
  await world.pass(100);
  await inflict(cluster, "resetLinks", { machine: copier });
  heal();
  await world.pass(1000, () => copier?.node?.peering?.following().some(({ isTorn }) => isTorn) === true);
  await inflict(cluster, "kill", { machine: leader, durationMs: 3000 });
  await world.pass(3000);
  await finishTransactions(cluster, clients);
}

/** A table changes from `Together` to `Spread` and back while transactions run. A leader dies at a random step of the change. */
async function deathAmidSpreading(cluster: Cluster): Promise<void> {
  const { world, network, shape, invariants } = cluster;
  const clients = new Transactions(world, shape.slots);
  const write = () => {
    const { node } = pickLeader(cluster);
    if (node !== undefined) clients.write(node);
  };
  const passEpoch = async () => {
    const { newest } = invariants;
    await world.pass(1500, () => invariants.newest !== newest);
  };
  clients.mayBeSpread = true;
  network.splitsWrites = true;
  const load = every(world.clock, 50, write);
  for (const leaders of (["Spread", "Together"] as const).slice(0, world.pick([1, 2]))) {
    cluster.putTable(shape.replicas, leaders);
    for (let count = world.pick([0, 0, 1, 3, 6]); count >= 0; count--) await passEpoch();
  }
  for (let count = 0; count < 5; count++) write();
  await world.pass(world.random.nextFloat() * 3);
  const machine = pickLeader(cluster);
  await inflict(cluster, world.pick(["kill", "powerCut"]), { machine, durationMs: world.pick([20, 3000]) });
  await inflict(cluster, "resetLinks", { machine });
  await world.pass(3000);
  load.cancel();
  cluster.putTable(shape.replicas);
  await finishTransactions(cluster, clients);
}

async function finishTransactions(cluster: Cluster, clients: Transactions): Promise<void> {
  const { world, shape } = cluster;
  await cluster.finish();
  clients.lastRead = undefined;
  clients.read(present(pickLeader(cluster).node, "a leader"));
  await world.reach(10_000, () => (clients.lastRead ? undefined : "the table cannot be read"));
  const lost = clients.acknowledged.find((token) => !clients.lastRead?.includes(token));
  const isProtected = isSynchronous(shape) && !cluster.mayHaveLost(0);
  if (lost && (isProtected || (shape.minInSyncReplicas > 0 && shape.fsync === "always")))
    world.fail(`lost write: ${lost}`);
  const vanished = [...clients.shown].find((token) => !clients.lastRead?.includes(token));
  if (vanished && isProtected) world.fail(`vanished read: ${vanished}`);
}

/**
 * A leader dies during a hand-over, and restarts while the managers are down. Its stored topology still shows it as the leader.
 */
async function restartAfterHandOver(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  const machine = present(cluster.leaderOf(cluster.slots[0]), "a leader");
  await inflict(cluster, "handOver", { machine, durationMs: 4000 });
  await world.pass(2000, () => cluster.leaderOf(cluster.slots[0]) !== machine);
  await inflict(cluster, "kill", { machine, durationMs: world.pick([20, 100, 300]) });
  await world.pass(world.random.nextBelow(20));
  await inflict(cluster, "killManagers", { durationMs: 4000 });
  await world.pass(4000);
  await cluster.finish();
}

const STORIES = [
  storm,
  plannedChanges,
  storm,
  oneDeath,
  storm,
  hiddenLeader,
  storm,
  managersDown,
  storm,
  deathDuringCopy,
  deathDuringMove,
];

/** These stories take longer than the others, so they run only when requested by name. */
const TRANSACTION_STORIES: readonly Story[] = [transactions, deathAmidSnapshots, deathAmidSpreading];
export const OTHER_STORIES = [
  wrongClock,
  fullDisk,
  stalledDisk,
  slowDisk,
  managersDownForHours,
  autoscaler,
  cutThenDeath,
  powerCutBesideDeath,
  restartAfterHandOver,
  quickRestarts,
  stopOfEverything,
  replacedNode,
  slowMachines,
  slowFollower,
  slowReturn,
  slowSuccessor,
  crowdedLink,
  longLink,
  ...TRANSACTION_STORIES,
];

/** The cluster settings that particular stories require. The seed chooses all other settings. */
const NEEDED_SHAPES = new Map<unknown, (nodes: number, seed: number) => Partial<Shape>>([
  [crowdedLink, shapeOfNarrowLinks],
  [longLink, shapeOfNarrowLinks],
  [stopOfEverything, shapeOfStop],
  [slowMachines, shapeOfSlowMachines],
  [managersDown, (_, seed) => (seed % 4 === 3 ? ONE_NODE : {})],
  // Use one shared clock. Simulated clocks drift by up to 1 %, and after hours that skew would trigger hand-overs.
  [managersDownForHours, () => ({ clocks: 1 })],
  [wrongClock, (nodes) => ({ nodes: Math.max(3, nodes) })],
  [fullDisk, (nodes) => ({ nodes: Math.max(3, nodes), replicas: 3 })],
  // Some seeds have only three nodes, and therefore no spare node for the replacement.
  [replacedNode, (_, seed) => ({ nodes: 3 + (seed % 3), replicas: 3 })],
  [quickRestarts, () => ({ ...ASYNCHRONOUS, nodes: 3, replicas: 3, fsync: "no", leaders: "Spread" })],
  [slowFollower, () => ({ nodes: 3, replicas: 3 })],
  [slowReturn, () => ({ nodes: 3, replicas: 3, slots: 4, leaders: "Spread" })],
  [slowSuccessor, () => ({ replicas: 2, minInSyncReplicas: 0 })],
  [cutThenDeath, () => ({ ...ASYNCHRONOUS, replicas: 2 })],
  [powerCutBesideDeath, (nodes) => ({ ...ASYNCHRONOUS, nodes: Math.max(3, nodes), replicas: 3 })],
]);

/** Chooses a seed's story. `slowMachines` costs several times the CPU of a storm, so it replaces only one storm in twenty. */
function drawStory(seed: number): Story | undefined {
  return seed % (4 * STORIES.length) === 8 ? slowMachines : STORIES[seed % STORIES.length];
}

/** Most seeds have a synchronous table, one in eleven of those at the previous feature level. The others have an asynchronous one. */
function chooseMode(seed: number): Partial<Shape> {
  // Shift the pattern every six seeds, because some stories choose their course by the seed's remainder.
  if ((seed + Math.floor(seed / 6)) % 3 !== 0) return {};
  return seed % 5 === 0 ? PREVIOUS_LEVEL : ASYNCHRONOUS;
}

/** @param story the name of the story to run. If absent, the seed chooses one. */
export function chooseScenario(
  world: SimulatedWorld,
  seed: number,
  story?: string,
): { readonly shape: Shape; readonly play: Story } {
  const play = present(
    story ? [...STORIES, ...OTHER_STORIES].find(({ name }) => name === story) : drawStory(seed),
    "a story of scenarios.ts",
  );
  const nodes = world.pick(play === oneDeath || play === hiddenLeader ? [3, 3, 4, 5] : [2, 3, 3, 3, 4, 5]);
  const usual =
    play === deathDuringMove ? Math.min(nodes - 1, world.pick([1, 2, 3, 3])) : Math.min(nodes, world.pick([2, 3]));
  const replicas = play === deathDuringCopy ? 1 : usual;
  const minInSyncReplicas = replicas === 3 ? world.pick([0, 1]) : 0;
  return {
    play,
    shape: {
      nodes,
      replicas,
      minInSyncReplicas,
      ...chooseMode(seed),
      leaders: TRANSACTION_STORIES.includes(play) ? "Together" : world.pick(["Spread", "Spread", "Together"] as const),
      slots: world.pick([2, 4]),
      fsync: world.pick(["always", "no"] as const),
      ...NEEDED_SHAPES.get(play)?.(nodes, seed),
    },
  };
}
