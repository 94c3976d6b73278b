/** The stories of consistent tables, as a ladder: no faults, one kind of fault, stories with an aim, and all faults at once. */

import { present } from "../../../../node/base/assert.ts";
import { votersOf } from "../../../../node/meta/voters.ts";
import { LOSS_WINDOW_MS } from "../../../../operator/manager/core/loss-window.ts";
import { DETECTION_MS } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import { MANAGER_HOSTS } from "../managers.ts";
import { fullDisk, wrongClock } from "../unfit-leaders.ts";
import type { SimulatedWorld } from "../world.ts";
import { acceptedLoss } from "./accepted-loss.ts";
import { BESIDE, type Exchange, isSuccess } from "./clients.ts";
import type { ConsistentCluster, ConsistentShape } from "./cluster.ts";
import { CONSISTENT_FAULTS } from "./faults.ts";

type FaultName = keyof typeof CONSISTENT_FAULTS;
type Story = (cluster: ConsistentCluster) => Promise<void>;

/** As a story, it lets the seed choose among all. `consistent/kill` names one. */
export const FAMILY = "consistent";
const UNTIL_THE_END_MS = 36_000_000;
/** Detection, the last lease vote, and an election that has to be repeated. */
const ELECTED_MS = DETECTION_MS + 4000;
/** The election of a manager, its wait for all nodes, a failover, and an election. */
const FAILED_OVER_MS = 10_000 + ELECTED_MS;
/** Detection, and a call's wait for a leader, which may begin again at the node that it is forwarded to. */
const REFUSED_MS = 2 * DETECTION_MS + 10_000;

const NODE_FAULTS: readonly FaultName[] = ["kill", "killAtReply", "stop", "pause", "suspend", "clockJump", "slowDisk"];
const LINK_FAULTS: readonly FaultName[] = [
  "isolate",
  "cutFromPeers",
  "cutFromManagers",
  "oneWayCut",
  "partition",
  "swizzle",
  "resetLinks",
  "badNetwork",
];
const MANAGER_FAULTS: readonly FaultName[] = [
  "killManagers",
  "stopManager",
  "pauseManager",
  "lateRequests",
  "badStore",
  "storeAway",
];
const DISK_FAULTS: readonly FaultName[] = ["powerCut", "blackout", "save", "dropLog", "lostDisk", "restore"];
const CHANGES: readonly FaultName[] = ["handOver", "failOver", "drain", "join", "changeReplicas", "cancelMoves"];

function pickLeader(cluster: ConsistentCluster): Machine {
  return cluster.electedOf(cluster.world.random.nextBelow(cluster.shape.slots)) ?? cluster.world.pick(cluster.machines);
}

/** The voters of slot 0, its leader first. */
function votersOfFirst(cluster: ConsistentCluster): [Machine, Machine, Machine] {
  const leader = present(cluster.electedOf(0), "a leader");
  const voters = votersOf(present(cluster.slots[0], "a slot")).map(({ node }) => cluster.machineOf(node));
  return [leader, ...voters.filter((one) => one !== leader)] as [Machine, Machine, Machine];
}

function nodeOn({ node }: Machine): NodeProcess {
  return present(node, "a running node");
}

/** Cuts only the direction from the one machine to the others. */
function cutLinks(cluster: ConsistentCluster, [from, others]: [Machine, Machine[]], durationMs: number): void {
  for (const { host } of others) cluster.repairAfter(durationMs, cluster.network.cut(from.host, host));
}

async function inflict(
  cluster: ConsistentCluster,
  name: FaultName,
  { machine = pickLeader(cluster), durationMs = UNTIL_THE_END_MS } = {},
): Promise<void> {
  cluster.world.note(`FAULT ${name} ${machine.host} for ${durationMs} ms`);
  cluster.world.count(`fault ${name}`);
  await CONSISTENT_FAULTS[name](cluster, machine, durationMs);
}

/** Faults of these kinds overlap each other. Some come right at a new epoch or a new leader. */
async function inflictSome(cluster: ConsistentCluster, kinds: readonly FaultName[], count: number): Promise<void> {
  const { world } = cluster;
  for (let done = 0; done < count; done++) {
    const machine = world.pick([pickLeader(cluster), world.pick(cluster.machines)]);
    await inflict(cluster, world.pick(kinds), { machine, durationMs: world.pick([20, 300, 1000, 2500, 4000]) });
    const [newest, leader, isEager] = [cluster.newest, cluster.electedOf(0), world.random.nextBelow(3) === 0];
    const hasChanged = () => cluster.newest !== newest || (cluster.electedOf(0) ?? leader) !== leader;
    await world.pass(world.random.nextBelow(2000), () => isEager && hasChanged());
    await world.pass(world.random.nextBelow(30));
  }
}

function only(...kinds: FaultName[]): Story {
  return async (cluster) => {
    await inflictSome(cluster, kinds, 4);
    await cluster.finish();
  };
}

async function finishUnnoticed(cluster: ConsistentCluster): Promise<void> {
  await cluster.finish();
  const failed = cluster.users.exchanges.find((exchange) => !isSuccess(exchange));
  if (failed) cluster.world.fail(`error reply: ${failed.reply?.trim()} at ${failed.repliedMs?.toFixed(2)}`);
  if (cluster.checks.excuse) cluster.world.fail(`needless failover: ${cluster.checks.excuse}`);
}

/** Changes that a person orders, one after the other. No client may get an error. */
function planned(...kinds: FaultName[]): Story {
  return async (cluster) => {
    for (let count = 0; count < 2; count++) {
      const name = cluster.world.pick(kinds);
      await inflict(cluster, name, { durationMs: name === "drain" ? 3000 : 200 });
      await cluster.world.pass(name === "drain" ? 3500 : 1000);
    }
    await finishUnnoticed(cluster);
  };
}

async function awaitReply(cluster: ConsistentCluster, exchange: Exchange | undefined): Promise<void> {
  await cluster.world.pass(REFUSED_MS, () => exchange?.reply !== undefined);
}

/** Each of the nodes takes a write to each slot within the time of an election. */
async function expectWrites(
  cluster: ConsistentCluster,
  nodes: readonly NodeProcess[],
  limitMs = ELECTED_MS,
): Promise<void> {
  const send = (node: NodeProcess, slot: number) => ({ node, slot, exchange: cluster.users.write(node, slot) });
  let open = nodes.flatMap((node) => cluster.slots.map((_, slot) => send(node, slot)));
  await cluster.world.reach(limitMs, () => {
    open = open
      .filter(({ exchange }) => !isSuccess(exchange))
      .map((one) => (one.exchange.reply ? send(one.node, one.slot) : one));
    return open[0] && `${open[0].node.machine.host} takes no write to slot ${open[0].slot}`;
  });
}

async function calm(cluster: ConsistentCluster): Promise<void> {
  await cluster.world.pass(2000);
  await finishUnnoticed(cluster);
}

/** The replicas replace their leader by themselves, and every node finds the new one. */
async function noManagers(cluster: ConsistentCluster): Promise<void> {
  const { world } = cluster;
  await inflict(cluster, world.pick(["killManagers", "storeAway"]));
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

/** A write blocks its leader, and then the followers that replay it. Nobody is replaced, and no client gets an error. */
async function longCommand(cluster: ConsistentCluster): Promise<void> {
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

/** A leader hangs in a sync, or in a command for too long, and is replaced. The asynchronous table waits for it without an error. */
async function stalledLeader(cluster: ConsistentCluster): Promise<void> {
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

/** One voter of three is left. It answers in time, and never with a success. */
async function noMajority(cluster: ConsistentCluster): Promise<void> {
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

/** Two voters of three lose their disks. The slot waits until a person accepts the loss. */
async function lostMajority(cluster: ConsistentCluster): Promise<void> {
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

/** A leader whose clock is ahead says that a key has expired, and dies. The key must stay gone. */
async function expiry(cluster: ConsistentCluster): Promise<void> {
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

/** A leader is cut off from its followers and the managers, and does not know it yet. Its clients go on reading. */
async function hiddenLeader(cluster: ConsistentCluster): Promise<void> {
  const { world, users, network } = cluster;
  const [leader, ...followers] = votersOfFirst(cluster);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  await world.pass(50 + world.random.nextBelow(150));
  cutLinks(cluster, [leader, followers], 3000);
  for (const follower of followers) cutLinks(cluster, [follower, [leader]], 3000);
  FAULTS.cutFromManagers(cluster, leader, 3000);
  // A follower whose link breaks has lost its leader at once.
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
async function slowSyncs(cluster: ConsistentCluster): Promise<void> {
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

/** A leader dies with entries that only it has, wins again, and dies before its new term is open. */
async function unopenedTerm(cluster: ConsistentCluster): Promise<void> {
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

/** Right after a voter has promised a term, it or its candidate dies. No log has an entry of that term yet. */
async function deathAtPromise(cluster: ConsistentCluster): Promise<void> {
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

/** Leaders die one after the other with entries that only some followers have, in some slots. */
async function tornTails(cluster: ConsistentCluster): Promise<void> {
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

/** A leader's power fails while a turn that wrote several slots is on its way to the followers. */
async function tornTurns(cluster: ConsistentCluster): Promise<void> {
  const { world, network, users, shape } = cluster;
  network.splitsWrites = true;
  cluster.sendCommandsEvery(500);
  for (let count = 0; count < 4; count++) {
    const machine = pickLeader(cluster);
    const node = cluster.serving.find((one) => one.machine === machine);
    for (let sent = 0; node !== undefined && sent < 4; sent++)
      users[world.pick(["transact", "pipeline", "copy"] as const)](node, world.random.nextBelow(shape.slots));
    await world.pass(world.random.nextFloat() * 2);
    // The leader may still hear that a part of the turn has arrived.
    cutLinks(cluster, [machine, cluster.machines], 40);
    await world.pass(world.pick([0, 30, 30]));
    world.note(`FAULT powerCut ${machine.host}`);
    FAULTS.powerCut(cluster, machine, world.pick([20, 1500]));
    await world.pass(2200);
  }
  await cluster.finish();
}

/** A leader's power fails while a write and a copy of its key are in flight. Nothing overwrites the copy later. */
async function tornCopy(cluster: ConsistentCluster): Promise<void> {
  const { world, network, users } = cluster;
  network.splitsWrites = true;
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  for (const source of cluster.slots.keys()) {
    await cluster.converge();
    const machine = pickLeader(cluster);
    // Slots are sent in the order of their first writes, so the copy can arrive without its source.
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

/** A leader reaches only a learner, and dies. What only these two have was never committed. */
async function onlyLearner(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  cluster.putTable(4);
  await world.pass(10_000, () => cluster.slots[0]?.replicas.length === 4);
  await world.pass(3);
  await inflict(cluster, "killManagers", { durationMs: 4000 });
  await world.pass(500);
  const [leader, ...followers] = votersOfFirst(cluster);
  cutLinks(cluster, [leader, followers], 3000);
  users.write(nodeOn(leader), 0);
  await world.pass(50);
  await inflict(cluster, "powerCut", { machine: leader, durationMs: 3000 });
  await world.pass(3000);
  await cluster.finish();
}

/** Until the faults stop, these machines reach only each other. */
function cutOff(cluster: ConsistentCluster, machines: readonly Machine[]): void {
  const others = cluster.machines.filter((one) => !machines.includes(one)).map(({ host }) => host);
  for (const { host } of machines)
    for (const other of [...others, ...MANAGER_HOSTS])
      for (const heal of [cluster.network.cut(host, other), cluster.network.cut(other, host)])
        cluster.repairAfter(UNTIL_THE_END_MS, heal);
}

function areAllVoters({ slots, machines }: ConsistentCluster): boolean {
  return votersOf(present(slots[0], "a slot")).length === machines.length;
}

/**
 * Two of three voters never hear that there are to be five, and are then cut off. They can elect a leader, so the other three
 * nodes must not commit.
 */
async function unawareVoters(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  const [leader, ...followers] = votersOfFirst(cluster);
  cluster.sendCommandsEvery(200);
  cluster.putTable(5);
  await world.pass(10_000, () => cluster.slots[0]?.replicas.length !== 3);
  for (const machine of followers) await inflict(cluster, "cutFromManagers", { machine });
  await world.pass(3000, () => areAllVoters(cluster));
  await world.pass(world.random.nextBelow(200));
  cutOff(cluster, followers);
  users.write(nodeOn(leader), 0);
  await world.pass(ELECTED_MS);
  await cluster.finish();
}

/** Two voters are cut off one after the other and replaced. Together they are a majority of voters that are long outdated. */
async function outdatedVoters(cluster: ConsistentCluster): Promise<void> {
  const { world } = cluster;
  const [, first, second] = votersOfFirst(cluster);
  cluster.sendCommandsEvery(200);
  cluster.putTable(5);
  await world.pass(world.pick([0, 200]));
  await inflict(cluster, "cutFromManagers", { machine: first });
  await world.pass(10_000, () => areAllVoters(cluster));
  await world.pass(500);
  cutOff(cluster, [first, second]);
  await world.pass(ELECTED_MS);
  await cluster.finish();
}

async function movesAmidFaults(cluster: ConsistentCluster): Promise<void> {
  for (let count = 0; count < 3; count++) {
    await inflict(cluster, cluster.world.pick(["drain", "drain", "changeReplicas", "join"]), { durationMs: 6000 });
    await inflictSome(
      cluster,
      ["kill", "powerCut", "cutFromManagers", "partition", "cutFromPeers", "dropLog", "slowDisk"],
      3,
    );
  }
  await cluster.finish();
}

/** @param kinds one of these faults comes at each change of the table's mark. */
function changingModes(kinds: readonly FaultName[]): Story {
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

/** Orders the other mode, and returns soon after the manager has taken so many steps of the change. */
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

/** The table serves again without those that have just died, and loses at most what an asynchronous table may lose. */
async function finishWithoutTheDead(cluster: ConsistentCluster, dead: Machine | undefined): Promise<void> {
  const { world, users, shape } = cluster;
  const keptUntilMs = shape.minInSyncReplicas > 0 ? Number.POSITIVE_INFINITY : world.nowMs - LOSS_WINDOW_MS;
  await world.pass(100);
  await expectWrites(
    cluster,
    cluster.serving.filter(({ machine }) => machine !== dead),
    FAILED_OVER_MS,
  );
  await cluster.finish();
  if (users.firstLossMs < keptUntilMs) world.fail(`lost write: one that was acknowledged at ${users.firstLossMs}`);
}

/** A leader dies before the first election of its table, which needs its promise. */
async function joiningWithoutLeader(cluster: ConsistentCluster): Promise<void> {
  const [leader] = votersOfFirst(cluster);
  await reachStepOfChange(cluster, 1);
  cluster.world.note(`FAULT ${leader.host} dies`);
  FAULTS[cluster.world.pick(["kill", "powerCut", "isolate"] as const)](cluster, leader, UNTIL_THE_END_MS);
  await finishWithoutTheDead(cluster, leader);
}

/** In any step of a change of mode, a leader, a follower, the leading manager, or a node and that manager die. */
async function modesAmidDeaths(cluster: ConsistentCluster): Promise<void> {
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

/** Each storm has only some kinds of faults, so that these meet each other often. */
async function storm(cluster: ConsistentCluster): Promise<void> {
  const { world } = cluster;
  const kinds = [NODE_FAULTS, LINK_FAULTS, LINK_FAULTS, MANAGER_FAULTS, DISK_FAULTS, DISK_FAULTS, CHANGES, CHANGES];
  cluster.network.splitsWrites = world.pick([true, false]);
  await inflictSome(
    cluster,
    kinds.map((some) => world.pick(some)),
    10,
  );
  await cluster.finish();
}

const STORIES: Readonly<Record<string, Story>> = {
  calm,
  kill: only("kill", "killAtReply"),
  powerCut: only("powerCut", "blackout"),
  hang: only("pause", "suspend"),
  cut: only("isolate", "cutFromPeers", "partition"),
  oneWayCut: only("oneWayCut", "swizzle"),
  badNetwork: only("badNetwork", "resetLinks"),
  clock: only("clockJump", "killAtReply"),
  flush: only("save", "dropLog", "slowDisk", "isolate"),
  stall: only("block", "stalledSync", "killAtReply", "oneWayCut"),
  longCommand,
  stalledLeader,
  noManagers,
  noMajority,
  expiry,
  wrongClock,
  fullDisk: (cluster) => {
    cluster.users.hasFullDisk = true;
    return fullDisk(cluster);
  },
  hiddenLeader,
  slowSyncs,
  unopenedTerm,
  deathAtPromise,
  tornTails,
  tornTurns,
  tornCopy,
  handOver: planned("handOver", "failOver", "stop"),
  move: planned("drain", "join", "changeReplicas"),
  wipe: only("lostDisk"),
  restore: only("restore"),
  restoreUndeclared: only("restoreUndeclared"),
  lostMajority,
  acceptedLoss: (cluster) => acceptedLoss(cluster, votersOfFirst(cluster)),
  modes: changingModes([]),
  onlyLearner,
  outdatedVoters,
  unawareVoters,
  movesAmidFaults,
  modesAmidFaults: changingModes([...NODE_FAULTS, ...LINK_FAULTS, ...MANAGER_FAULTS]),
  joiningWithoutLeader,
  modesAmidDeaths,
  storm,
};

/** What a story needs of its cluster. The seed chooses the rest. */
const NEEDED_SHAPES: Readonly<Record<string, Partial<ConsistentShape>>> = {
  tornTurns: { leaders: "Together", slots: 4 },
  tornCopy: { leaders: "Together", slots: 2 },
  // With three clocks or more, a node whose clock is far off uses the median time.
  expiry: { clocks: 2 },
  hiddenLeader: { nodes: 5 },
  // Each node then leads a slot of the asynchronous table.
  stalledLeader: { nodes: 3, slots: 4 },
  joiningWithoutLeader: { consistency: "Asynchronous" },
  onlyLearner: { nodes: 4 },
  outdatedVoters: { nodes: 5, leaders: "Together" },
  unawareVoters: { nodes: 5, leaders: "Together" },
};

export const LADDER: readonly string[] = Object.keys(STORIES).map((name) => `${FAMILY}/${name}`);

export function chooseConsistentScenario(
  world: SimulatedWorld,
  seed: number,
  story: string,
): { readonly shape: ConsistentShape; readonly name: string; readonly play: Story } {
  // Every second seed is a storm.
  const chosen = story === FAMILY ? (seed % 2 === 0 ? LADDER.at(-1) : LADDER[(seed >> 1) % LADDER.length]) : story;
  const name = chosen?.slice(FAMILY.length + 1) ?? "";
  const play = present(STORIES[name], `one of the stories ${LADDER.join(", ")}`);
  const isAlone = ["calm", "kill", "powerCut"].includes(name) && seed % 10 === 9;
  return {
    name,
    play,
    shape: {
      nodes: world.pick(name.startsWith("move") ? [4, 4, 5] : [3, 3, 4, 5]),
      replicas: isAlone ? 1 : 3,
      minInSyncReplicas: [joiningWithoutLeader, modesAmidDeaths].includes(play) ? world.pick([0, 1]) : 0,
      leaders: world.pick(["Spread", "Together"] as const),
      slots: world.pick([2, 2, 4]),
      fsync: world.pick(["always", "everysec", "no"] as const),
      consistency: name.startsWith("modes") ? world.pick(["Asynchronous", "Consistent"] as const) : "Consistent",
      ...NEEDED_SHAPES[name],
    },
  };
}
