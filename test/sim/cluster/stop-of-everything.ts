/**
 * The whole cluster stops, and restarts without one of its leaders. The followers take over if they provably have all of that
 * leader's writes. If the leader has served again since its clean stop, its slots must wait for it.
 * No acknowledged write may be lost in either case.
 */

import { present } from "../../../node/base/assert.ts";
import { every } from "../../../node/base/clock.ts";
import { describeFinding } from "../../../operator/diagnosis/finding.ts";
import { hasSucceeded } from "./clients.ts";
import { ASYNCHRONOUS, type Cluster, type Shape } from "./cluster.ts";
import { FAULTS } from "./faults.ts";
import type { Machine } from "./machine.ts";
import { MANAGER_HOSTS } from "./managers.ts";
import { overruleDoubt } from "./synchronous/restore-stories.ts";
import { Transactions } from "./transactions.ts";

const NEVER_MS = 36_000_000;
/** The time limit for a takeover: the election of a manager, the new manager's wait for silent nodes, and a failover. */
const TAKEN_OVER_MS = 14_000;
/** The time limit for a follower that has caught up to become a member, once the manager allows it. */
const REJOINED_MS = 1000;

/** One way for the cluster to go down. `play` returns the leader that will be missing when the cluster restarts. */
interface Course {
  readonly shape: (nodes: number) => Partial<Shape>;
  /** Whether the missing leader's slots must recover without an administrator. */
  readonly isHealed: boolean;
  readonly play: (cluster: Cluster) => Promise<Machine>;
}

function killManagers({ managers }: Cluster): void {
  for (const manager of managers.running.values()) manager.kill();
  managers.running.clear();
}

function startManagers({ managers }: Cluster): void {
  for (const host of MANAGER_HOSTS) if (!managers.running.has(host)) managers.start(host);
}

function firstLeader(cluster: Cluster): Machine {
  return present(cluster.leaderOf(cluster.slots[0]), "a leader");
}

async function untilStopped({ world }: Cluster, machines: readonly Machine[]): Promise<void> {
  await world.reach(40_000, () => (machines.some(({ node }) => node) ? "a node has not stopped" : undefined));
}

/**
 * Stops all nodes cleanly. The managers are killed before the nodes stop, during their hand-overs, or last, as in `pika down`.
 */
async function stopAll(cluster: Cluster): Promise<void> {
  const { world, machines } = cluster;
  const managersEnd = world.pick(["before", "amid", "after"]);
  const skewMs = world.pick([1, 20, 250]);
  if (managersEnd === "before") killManagers(cluster);
  for (const machine of machines) {
    FAULTS.stop(cluster, machine, NEVER_MS);
    await world.pass(world.random.nextBelow(skewMs));
  }
  await world.pass(world.random.nextBelow(60));
  if (managersEnd === "amid") killManagers(cluster);
  await untilStopped(cluster, machines);
  killManagers(cluster);
}

/** Sends a write to each slot that `leader` leads, and then kills the leader. */
async function writeAndDie(cluster: Cluster, leader: Machine): Promise<void> {
  const { world, clients } = cluster;
  const led = cluster.slots.flatMap((slot, index) => (cluster.leaderOf(slot) === leader ? [index] : []));
  const writes = led.map((slot) => clients.send(present(leader.node, "its process"), slot, true));
  await world.pass(500);
  if (writes.some(hasSucceeded)) world.count("leaders that served after their stop");
  leader.crash("kill");
}

/** Saves the machine's stop records. The returned function restores them, as if the node had failed to delete them. */
function saveRecords({ data }: Machine): () => void {
  const saved = [...data.disk.files.files].filter(([path]) => path.includes("/stop-record."));
  return () => {
    for (const [path, file] of saved) data.disk.files.files.set(path, file);
  };
}

const COURSES: Readonly<Record<string, Course>> = {
  stopped: {
    shape: () => ({}),
    isHealed: true,
    play: async (cluster) => {
      await stopAll(cluster);
      if (cluster.world.pick([true, false]))
        for (const machine of cluster.machines) machine.crash({ powerCutSeed: cluster.world.random.nextUint32() });
      return firstLeader(cluster);
    },
  },
  servedWithManager: {
    shape: () => ({ minInSyncReplicas: 0 }),
    isHealed: false,
    play: async (cluster) => {
      const { world } = cluster;
      await stopAll(cluster);
      const leader = firstLeader(cluster);
      startManagers(cluster);
      leader.start();
      await overruleDoubt(cluster);
      await world.pass(1000);
      await writeAndDie(cluster, leader);
      killManagers(cluster);
      return leader;
    },
  },
  killedWithMinInSync: {
    shape: (nodes) => ({
      replication: undefined,
      nodes: Math.max(3, nodes),
      replicas: 3,
      minInSyncReplicas: 1,
      fsync: "always",
    }),
    isHealed: true,
    play: async (cluster) => {
      killManagers(cluster);
      for (const machine of cluster.machines) machine.crash("kill");
      return firstLeader(cluster);
    },
  },
  servedWithoutManager: {
    shape: (nodes) => ({ nodes: Math.max(3, nodes), replicas: 2, minInSyncReplicas: 0 }),
    isHealed: false,
    play: async (cluster) => {
      const { world, machines, slots } = cluster;
      killManagers(cluster);
      await stopAll(cluster);
      const leader = firstLeader(cluster);
      const follower = present(cluster.machineOf(slots[0]?.replicas[1 - slots[0].leader]?.node), "a follower");
      const restoreRecords = saveRecords(follower);
      for (const machine of machines) machine.start();
      await world.pass(3000);
      follower.crash("kill");
      restoreRecords();
      await writeAndDie(cluster, leader);
      return leader;
    },
  },
  followersLostPower: {
    shape: () => ({ fsync: "no" }),
    isHealed: false,
    play: async (cluster) => {
      const leader = firstLeader(cluster);
      killManagers(cluster);
      FAULTS.stop(cluster, leader, NEVER_MS);
      await untilStopped(cluster, [leader]);
      for (const machine of cluster.machines) if (machine !== leader) FAULTS.powerCut(cluster, machine, NEVER_MS);
      return leader;
    },
  },
  minInSyncRaised: {
    shape: () => ({ ...ASYNCHRONOUS, replicas: 2, fsync: "always" }),
    isHealed: false,
    play: async (cluster) => {
      const { world, machines } = cluster;
      const leader = firstLeader(cluster);
      const others = machines.filter((machine) => machine !== leader);
      for (const machine of others) machine.crash("kill");
      await world.pass(1000);
      await writeAndDie(cluster, leader);
      Object.assign(cluster.shape, { replication: undefined, minInSyncReplicas: 1 });
      cluster.putTable(2);
      await world.pass(200);
      for (const machine of others) machine.start();
      await world.pass(1000);
      for (const machine of others) machine.crash("kill");
      return leader;
    },
  },
};

function courseOf(seed: number): [name: string, course: Course] {
  const courses = Object.entries(COURSES);
  return present(courses[seed % courses.length], "a course");
}

/** Returns the cluster settings that the seed's entry of `COURSES` requires. */
export function shapeOfStop(nodes: number, seed: number): Partial<Shape> {
  return courseOf(seed)[1].shape(nodes);
}

export async function stopOfEverything(cluster: Cluster, seed: number): Promise<void> {
  const { world, machines, clients, shape } = cluster;
  const [name, { isHealed, play }] = courseOf(seed);
  const transactions = shape.leaders === "Together" ? new Transactions(world, shape.slots) : undefined;
  const load = every(world.clock, 30, () => {
    const { node } = world.pick(machines);
    if (node !== undefined && isHealed) transactions?.write(node);
  });
  world.note(name);
  await world.pass(300);
  // Stop the background load, so that a restarted leader gets only the writes that `play` sends.
  if (!isHealed) cluster.sendCommandsEvery(NEVER_MS);
  const absent = await play(cluster);
  load.cancel();
  cluster.sendCommandsEvery(NEVER_MS);
  const itsSlots = cluster.slots.flatMap((slot, index) => (cluster.leaderOf(slot) === absent ? [index] : []));
  const others = machines.filter((machine) => machine !== absent);
  startManagers(cluster);
  for (const machine of others) machine.start();
  // One node of two cannot rule out restored metadata. Every larger cluster must recover without a command.
  if (machines.length === 2) await overruleDoubt(cluster);
  const isWaiting = () => cluster.slots.some((slot) => cluster.leaderOf(slot) === absent);
  await world.pass(TAKEN_OVER_MS, () => !isWaiting());
  await world.pass(3500);
  // A new manager lets no follower rejoin an in-sync set at first. Followers that stopped before their leader are out.
  const lacksMembers = () =>
    cluster.slots.some(({ replicas }) => {
      const memberCount = replicas.filter(({ isSetMember }) => isSetMember).length;
      return memberCount > 0 && memberCount <= shape.minInSyncReplicas;
    });
  if (lacksMembers()) {
    await world.pass(TAKEN_OVER_MS, () => !cluster.managers.session?.liveness.isEarly);
    await world.pass(REJOINED_MS, () => !lacksMembers());
  }
  const { session } = cluster.managers;
  const isReported =
    session?.state && session.leadership.findings(session.state).map(describeFinding).join().includes(absent.host);
  if (isHealed && isWaiting()) world.fail(`late: the slots of ${absent.host} wait after ${name}`);
  if (isWaiting() && !isReported) world.fail("silent: nothing reports that a slot waits");
  world.count(`slots ${isWaiting() ? "that waited" : "taken over"} after ${name}`);
  const node = present(world.pick(others).node, "a running node");
  const writes = isWaiting() ? [] : cluster.slots.map((_, slot) => clients.send(node, slot, true));
  transactions?.read(node);
  await world.pass(500);
  if (isHealed && !writes.every(hasSucceeded) && shape.minInSyncReplicas < shape.replicas - 1)
    world.fail("late: a slot takes no writes");
  const lacking = transactions?.acknowledged.find((token) => !transactions.lastRead?.includes(token));
  if (lacking !== undefined) world.fail(`lost write: ${lacking}`);
  absent.start();
  await cluster.finish();
  // After a power cut, check only the missing leader's slots. The other leaders may have lost their own unsynced writes.
  const judged = clients.commands.filter(({ slot }) => name !== "followersLostPower" || itsSlots.includes(slot));
  const lastValueOf = (slot: number) => clients.commands.findLast((one) => one.slot === slot)?.reply;
  const lost = judged.find((one) => one.token && hasSucceeded(one) && !lastValueOf(one.slot)?.includes(one.token));
  if (lost) world.fail(`lost write: ${lost.token} of slot ${lost.slot} after ${name}`);
}
