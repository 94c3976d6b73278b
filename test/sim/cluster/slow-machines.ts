/**
 * A busy table and a quiet table share a leader, with random link and follower speeds. Then that leader fails or hands over.
 * The story checks those guarantees of the manual that only slow links and disks put at risk:
 * - A read at a follower is at most one second stale, and a follower that is not slowed does serve reads.
 * - A follower that lacks seconds of writes does not report that it is in sync.
 * - A failover loses at most the loss window. It loses no write that a reachable follower has, which WAIT relies on.
 * - Unless a follower is slow, the quiet table gets a new leader. So does the busy table, if its writes wait for followers.
 * - No follower leaves an in-sync set because it is slow.
 * - A hand-over or a clean stop loses no write. A table whose writes wait for followers never loses one.
 */

import { present } from "../../../node/base/assert.ts";
import { every, type Timer } from "../../../node/base/clock.ts";
import { REPLICA_IN_SYNC } from "../../../node/meta/api/manager-api.ts";
import { tableSpec } from "../../support/managers/cluster-states.ts";
import {
  type Cluster,
  CONVERGE_MS,
  CUT_OFF_WINDOW_MS,
  DETECTION_MS,
  DOWN_WINDOW_MS,
  type Shape,
  UNWATCHED_WINDOW_MS,
} from "./cluster.ts";
import { Counter } from "./counters.ts";
import { FAULTS } from "./faults.ts";
import type { Machine } from "./machine.ts";
import { findSlotKeys } from "./slot-keys.ts";

const UNLIMITED = Number.POSITIVE_INFINITY;
const UNTIL_THE_END_MS = 3_600_000;
const TEN_MEGABITS = 1_250_000;
const SLOTS = 8;
const WRITE_EVERY_MS = 100;
/** How long the load continues after the leader's fault or hand-over. This is long enough for a failover. */
const LAST_LOAD_MS = 3000;
const MAX_READ_AGE_MS = 1000;
/**
 * The largest lag at which a follower may still be shown as in sync.
 * It covers the follower's own lag limit, the delay until the follower learns of its lag, and the wait for its next report.
 */
const MAX_IN_SYNC_LAG_MS = 4000;

/** The span of writes that an asynchronous table may lose, for each way in which its leader goes. Undefined allows no loss. */
const WINDOWS_MS = {
  cutFromPeers: DETECTION_MS + CUT_OFF_WINDOW_MS,
  kill: DOWN_WINDOW_MS,
  powerCut: DOWN_WINDOW_MS,
  isolate: DOWN_WINDOW_MS,
  stop: undefined,
  handOver: undefined,
};
type Ending = keyof typeof WINDOWS_MS;

const KINDS = {
  asynchronous: { replication: "Asynchronous" },
  synchronous: {},
  waiting: { minInSyncReplicas: 1 },
  consistent: { consistency: "Consistent" },
} as const;
type Kind = keyof typeof KINDS;

export function shapeOfSlowMachines(): Partial<Shape> {
  return {
    featureLevel: undefined,
    nodes: 3,
    slots: 2,
    fsync: "always",
    auditEvery: 64,
    planeOptions: { segmentBytes: 64 * 1024 },
  };
}

export async function slowMachines(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  const drawKind = () =>
    world.pick<Kind>([
      "asynchronous",
      "asynchronous",
      "asynchronous",
      "synchronous",
      "synchronous",
      "waiting",
      "consistent",
    ]);
  const kinds = new Map([
    ["busy", drawKind()],
    ["quiet", drawKind()],
  ]);
  const plan = {
    linkBytesPerSecond: world.pick([TEN_MEGABITS, TEN_MEGABITS, TEN_MEGABITS, UNLIMITED]),
    replayPerSecond: world.pick([UNLIMITED, UNLIMITED, 200, 20]),
    isThrottled: world.pick([false, false, true]),
    busyBytesPerSecond: world.pick([200_000, 2_000_000, 2_000_000]),
    loadMs: world.pick([3000, 10_000, 10_000]),
    ending: world.pick<Ending>([
      "cutFromPeers",
      "cutFromPeers",
      "cutFromPeers",
      ...(Object.keys(WINDOWS_MS) as Ending[]),
    ]),
    hasNewManager: world.pick([false, false, true]),
  };
  world.note("slow machines", { ...plan, ...Object.fromEntries(kinds) });
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  const { leader, counters } = await createCounters(cluster, kinds, plan.busyBytesPerSecond);
  const slow = world.pick(cluster.machines.filter((one) => one !== leader));
  if (plan.linkBytesPerSecond < UNLIMITED)
    cluster.repairAfter(UNTIL_THE_END_MS, cluster.network.limit(leader.host, plan.linkBytesPerSecond));
  slowDown(cluster, { leader, slow, ...plan });

  const load = every(world.clock, WRITE_EVERY_MS, () => counters.map((counter) => counter.write()));
  const prompt = cluster.machines.filter(
    (one) => plan.linkBytesPerSecond === UNLIMITED && ![leader, slow].includes(one),
  );
  const faults: string[] = [];
  const checks = watchFollowers(cluster, counters, { prompt, faults });
  await world.pass(plan.loadMs);
  prompt.length = 0;
  cluster.expectNoDrops();

  world.count(`slow machines, then ${plan.ending}`);
  if (plan.hasNewManager) FAULTS.killManagers(cluster, leader, 20);
  if (plan.hasNewManager) await world.pass(world.pick([0, 2500]));
  // An order for a hand-over is dropped while no manager leads.
  if (plan.ending === "handOver")
    await world.reach(CONVERGE_MS, () => (cluster.managers.session ? undefined : "no manager leads"));
  const held = counters.map((counter) => findHeldIndex(cluster, counter));
  FAULTS[plan.ending](cluster, leader, UNTIL_THE_END_MS);
  if (plan.ending === "stop") await world.reach(CONVERGE_MS, () => (leader.node ? "the leader still runs" : undefined));
  world.clock.after(LAST_LOAD_MS, () => load.cancel());
  await world.pass(12_000, () => counters.every((one) => isReplaced(cluster, one)));
  for (const counter of counters) {
    const { tableName } = counter.place;
    const isMoved = isReplaced(cluster, counter);
    world.count(`${tableName} slots that ${isMoved ? "moved" : "waited"}`);
    const isSafe =
      tableName === "quiet" || (kinds.get(tableName) !== "asynchronous" && WINDOWS_MS[plan.ending] !== undefined);
    if (!isMoved && isSafe && plan.replayPerSecond === UNLIMITED && !plan.isThrottled)
      faults.push(`late: ${counter.name} has no new leader after ${plan.ending}`);
  }
  load.cancel();
  checks.cancel();
  await cluster.finish();

  for (const [at, counter] of counters.entries()) {
    const windowMs = kinds.get(counter.place.tableName) === "asynchronous" ? WINDOWS_MS[plan.ending] : undefined;
    const limitMs = windowMs && plan.hasNewManager ? DETECTION_MS + UNWATCHED_WINDOW_MS : windowMs;
    const lostMs = await counter.measureLossMs(present(slow.node, "its process"));
    if (lostMs !== undefined && lostMs > (limitMs ?? -1))
      world.fail(`lost write: ${counter.name} lost ${Math.round(lostMs)} ms of writes after ${plan.ending}`);
    const { index = 0, crc } = held[at] ?? {};
    const kept = cluster.machines.flatMap(({ node }) => counter.replicaOn(node)?.positionAt(index) ?? []);
    if (windowMs !== undefined && kept.some((position) => position.crc !== crc))
      world.fail(`not fetched: ${counter.name} lacks index ${index}, which a follower had`);
  }
  // Report the collected violations last, so that a run first shows any lost writes that they have caused.
  if (faults[0] !== undefined) world.fail(faults[0]);
}

/** Creates the tables, picks a machine, and creates a `Counter` for each slot that this machine leads. */
async function createCounters(
  cluster: Cluster,
  kinds: ReadonlyMap<string, Kind>,
  busyBytesPerSecond: number,
): Promise<{ leader: Machine; counters: Counter[] }> {
  const { world } = cluster;
  const findTable = (name: string) => cluster.newest?.tables.values().find((table) => table.name === name)?.id;
  for (const [name, kind] of kinds) {
    const replicas = kind === "asynchronous" || kind === "synchronous" ? world.pick([2, 3]) : 3;
    cluster.put(`/v1/tables/${name}`, tableSpec({ slots: SLOTS, replicas, ...KINDS[kind] }));
    await world.reach(CONVERGE_MS, () => (findTable(name) ? undefined : `there is no table ${name}`));
  }
  await cluster.converge();
  await world.pass(2000);
  const machine = world.pick(cluster.machines);
  const leader = present(machine.node, "its process");
  const counters = [...kinds.keys()].flatMap((tableName) => {
    const table = present(findTable(tableName), "a table");
    const led = [...findSlotKeys(SLOTS).entries()].filter(([slot]) => machine.data.host.find(table, slot)?.isServing);
    const valueBytes = tableName === "busy" ? (busyBytesPerSecond * WRITE_EVERY_MS) / 1000 / led.length : 0;
    return led.map(([slot, key]) => new Counter(world, { leader, table, tableName, slot, key, valueBytes }));
  });
  return { leader: machine, counters };
}

/**
 * Limits the replay speed of the follower `slow`. With `isThrottled`, its process also runs for only 5 ms in every 100 ms, like a
 * pod with a CPU limit of 50m, and therefore reads its sockets slowly.
 */
function slowDown(
  cluster: Cluster,
  { leader, slow, ...plan }: { leader: Machine; slow: Machine; replayPerSecond: number; isThrottled: boolean },
): void {
  const { clock } = cluster.world;
  slow.replay.entriesPerSecond = plan.replayPerSecond;
  cluster.repairAfter(UNTIL_THE_END_MS, () => Object.assign(slow.replay, { entriesPerSecond: UNLIMITED }));
  if (!plan.isThrottled) return;
  const { process } = present(slow.node, "its process");
  const periods = every(clock, 100, () => {
    process.pause(false);
    clock.after(95, () => process.resume());
  });
  cluster.repairAfter(UNTIL_THE_END_MS, () => periods.cancel());
  cluster.repairAfter(UNTIL_THE_END_MS, cluster.network.limit(leader.host, TEN_MEGABITS / 2, slow.host));
}

/**
 * Polls the followers, and appends violations to `faults`. Followers on the `prompt` machines must serve reads and be in sync.
 */
function watchFollowers(
  cluster: Cluster,
  counters: readonly Counter[],
  { prompt, faults }: { prompt: readonly Machine[]; faults: string[] },
): Timer {
  const { world, machines, managers } = cluster;
  /** Samples of the leader's last log index over time, by counter. */
  const ends = new Map<Counter, { readonly index: number; readonly atMs: number }[]>();
  const check = (counter: Counter, machine: Machine): void => {
    const { node, host } = machine;
    const replica = counter.replicaOn(node);
    if (node === undefined || replica?.role !== "follower" || isReplaced(cluster, counter)) return;
    const text = `${counter.name} on ${host}`;
    const ageMs = counter.readAgeMs(node);
    world.count(ageMs === undefined ? "reads left to the leader" : "reads of followers");
    if ((ageMs ?? 0) > MAX_READ_AGE_MS) faults.push(`old read: ${text} was ${Math.round(ageMs ?? 0)} ms old`);
    const { session } = managers;
    const isInSync = session?.observed.positionOf(replica.replica)?.state === REPLICA_IN_SYNC;
    const isLed = counter.replicaOn(counter.place.leader)?.isServing;
    if (isLed && prompt.includes(machine) && (ageMs === undefined || !isInSync))
      faults.push(`needless doubt: ${text} at ${world.nowMs.toFixed(2)}`);
    const lackedMs = ends.get(counter)?.find(({ index }) => index > replica.last.index)?.atMs ?? world.nowMs;
    const isHeard = world.nowMs - lackedMs > MAX_IN_SYNC_LAG_MS && hearsLeader(machine, counter);
    if (isInSync && isHeard) faults.push(`false sync: ${text} lacks ${Math.round(world.nowMs - lackedMs)} ms`);
  };
  return every(world.clock, 170, () => {
    for (const counter of counters) {
      const { leader } = counter.place;
      const index = leader.process.isAlive ? counter.replicaOn(leader)?.last.index : undefined;
      if (index !== undefined) ends.getOrInsert(counter, []).push({ index, atMs: world.nowMs });
    }
    for (const machine of machines) machine.node?.process.soon(() => counters.map((one) => check(one, machine)));
  });
}

/**
 * Whether the follower has heard from its leader in the last 500 ms.
 * A follower that is cut off cannot know that it lags, so the manager relies on the silence between the two instead.
 */
function hearsLeader({ node }: Machine, { place }: Counter): boolean {
  const heardMs = node?.peering?.replication.grants.heardMs(place.leader.machine.id) ?? Number.NEGATIVE_INFINITY;
  return (node?.process.monotonicMs() ?? 0) - heardMs < 500;
}

/** Returns the last position of the longest log among the slot's followers. */
function findHeldIndex({ machines }: Cluster, counter: Counter) {
  const others = machines.filter(({ node }) => node !== counter.place.leader);
  return others.flatMap(({ node }) => counter.replicaOn(node)?.last ?? []).sort((a, b) => b.index - a.index)[0];
}

function isReplaced({ machines }: Cluster, counter: Counter): boolean {
  return machines.some(({ node }) => {
    const replica = counter.replicaOn(node);
    return replica?.role === "leader" && replica.term !== counter.term;
  });
}
