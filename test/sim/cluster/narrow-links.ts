/**
 * Stories in which a leader's link has low bandwidth (narrow) or high latency (long).
 * The stories check waiting times and round trips, which are exact in virtual time.
 */

import { Argv } from "../../../node/base/argv.ts";
import { present } from "../../../node/base/assert.ts";
import { every } from "../../../node/base/clock.ts";
import { batchCall, commandCall, type SlotCall } from "../../../node/calls/slot-call.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import type { TableSpec } from "../../../node/meta/api/manager-api.ts";
import { tableSpec } from "../../support/managers/cluster-states.ts";
import { type Cluster, CONVERGE_MS, type Shape } from "./cluster.ts";
import type { NodeProcess } from "./machine.ts";
import { findSlotKeys } from "./slot-keys.ts";

const TEN_MEGABITS = 1_250_000;
const UNTIL_THE_END_MS = 3_600_000;
const SLOTS = 8;
const KEYS = findSlotKeys(SLOTS);
const TRIP_MS = 60;
const BULK_BYTES = 20_000_000;
/** A real link may need 30 round trips. About ten of those are for TCP's slow start, which the simulation does not model. */
const MAX_TRIPS = 20;
/**
 * The longest allowed wait for a quiet table's write: while the links are still adapting to the low bandwidth, and afterwards.
 */
const MAX_WAIT_MS = { learning: 2500, later: 400 };
const LEARNING_MS = 4000;

export function shapeOfNarrowLinks(): Partial<Shape> {
  return {
    featureLevel: undefined,
    nodes: 3,
    slots: 2,
    leaders: "Together",
    fsync: "no",
    planeOptions: { segmentBytes: 8 * 1024 * 1024 },
  };
}

/** A busy table writes 2 MB/s over a 10 Mbit/s link. Writes to quiet tables of each kind must succeed after only a brief wait. */
export async function crowdedLink(cluster: Cluster, seed: number): Promise<void> {
  const { world } = cluster;
  const quiet = {
    consistent: { consistency: "Consistent" },
    waiting: { minInSyncReplicas: 1 },
    plain: {},
    cache: { replication: "Asynchronous" },
  } as const;
  const leader = await createTables(
    cluster,
    { leaders: "Together", ...world.pick([{ priority: "Low" }, {}, { priority: "High" }] as const) },
    quiet,
  );
  cluster.repairAfter(UNTIL_THE_END_MS, cluster.network.limit(leader.machine.host, TEN_MEGABITS));
  const startMs = world.nowMs;
  // The busy table writes small values, transactions over all its slots, or values that take seconds to send.
  const writeBusy = present(
    [
      () => KEYS.map((_, slot) => setOf(leader, slot, 25_000)),
      () => [transactionOf(leader, 25_000)],
      (tick: number) => (tick % 30 === 0 ? [setOf(leader, 0, 6_000_000)] : []),
    ][seed % 3],
    "a kind of load",
  );
  let tick = 0;
  const load = every(world.clock, 100, () => {
    void send(cluster, leader, writeBusy(tick++));
    for (const name of Object.keys(quiet)) void writeQuiet(cluster, leader, { name, startMs });
    const isTorn = cluster.machines.some(({ node }) => node?.peering?.following().some((status) => status.isTorn));
    if (isTorn) world.fail("torn: a follower has appended a part of a transaction");
  });
  await world.pass(7000);
  load.cancel();
  await finishWithoutFailover(cluster);
}

/**
 * Checks that 20 MB take few round trips on links with a round-trip time of 60 ms.
 * The bandwidth then drops while the links' send windows are full, which must not cause a failover.
 */
export async function longLink(cluster: Cluster, seed: number): Promise<void> {
  const { world, network } = cluster;
  const isForwarded = seed % 2 === 0;
  // A failover happens only if both peers report the leader as silent, so the leader must be sending data to both of them.
  const leader = await createTables(cluster, { leaders: "Together", replicas: isForwarded ? 1 : 3 });
  const other = cluster.machines.find(({ node }) => node !== leader)?.node;
  const client = isForwarded ? present(other, "another node") : leader;
  const { valueBytes, slotCount } = present(
    [
      { valueBytes: BULK_BYTES, slotCount: 1 },
      { valueBytes: 400_000, slotCount: SLOTS },
      { valueBytes: 20_000, slotCount: 1 },
    ][seed % 3],
    "a kind of load",
  );
  network.minDelayMs = TRIP_MS / 2;
  network.socketBufferBytes = 8 * 1024 * 1024;
  await world.pass(500);
  const startMs = world.nowMs;
  let isAnswered = false;
  const calls = Array.from({ length: BULK_BYTES / valueBytes }, (_, at) => setOf(client, at % slotCount, valueBytes));
  void send(cluster, client, calls).then(() => {
    isAnswered = true;
  });
  await world.pass(CONVERGE_MS, () => isAnswered && (isForwarded || isReplicated(leader)));
  const tripCount = Math.round((world.nowMs - startMs) / TRIP_MS);
  world.note(`${calls.length} values took ${tripCount} round trips`);
  if (tripCount > MAX_TRIPS) world.fail(`slow link: ${calls.length} values took ${tripCount} round trips`);

  cluster.repairAfter(8000, network.limit(client.machine.host, TEN_MEGABITS));
  void send(cluster, client, [setOf(client, 0, 5_000_000)]);
  await world.pass(6000);
  network.minDelayMs = 0.1;
  await finishWithoutFailover(cluster);
}

/** Creates the table `busy` and the tables in `others`, stops the default load, and returns the leader of `busy`. */
async function createTables(
  cluster: Cluster,
  busy: Partial<TableSpec>,
  others: Record<string, Partial<TableSpec>> = {},
): Promise<NodeProcess> {
  const { world } = cluster;
  const findTable = (name: string) => cluster.newest?.tables.values().find((table) => table.name === name)?.id;
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  for (const [name, spec] of Object.entries({ busy, ...others })) {
    cluster.put(
      `/v1/tables/${name}`,
      tableSpec({
        slots: SLOTS,
        replicas: 3,
        ...(name === "busy" && { replication: cluster.shape.replication }),
        ...spec,
      }),
    );
    await world.reach(CONVERGE_MS, () => (findTable(name) ? undefined : `there is no table ${name}`));
  }
  await cluster.converge();
  await world.pass(2000);
  const slots = cluster.newest?.assignments.get(present(findTable("busy"), "the busy table"));
  return present(cluster.leaderOf(slots?.[0])?.node, "its leader");
}

function placeOf({ calls }: NodeProcess, name: string, slot: number) {
  return { table: present(calls?.tables.named(name), "a table"), slot, protocol: 2 as const };
}

function setOf(node: NodeProcess, slot: number, valueBytes: number): SlotCall {
  const argv = Argv.of("set", KEYS[slot] as string, Buffer.alloc(valueBytes, "x"));
  return commandCall(placeOf(node, "busy", slot), commandNamed("set"), argv);
}

function transactionOf(node: NodeProcess, valueBytes: number): SlotCall {
  const value = Buffer.alloc(valueBytes, "x");
  const steps = KEYS.map((key) => ({ command: commandNamed("set"), argv: Argv.of("set", key, value) }));
  return batchCall(placeOf(node, "busy", 0), steps, undefined);
}

/** Sends the calls as one client's pipeline. Any error fails the run. */
async function send({ world }: Cluster, node: NodeProcess, calls: readonly SlotCall[]): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<Buffer[]>();
  node.openCount++;
  node.process.soon(async () => {
    const lane = present(node.calls, "the calls of the node").newLane();
    resolve(await Promise.all(calls.map((call) => lane.enqueue(call).whole())));
  });
  for (const reply of await promise) if (!reply.includes("+OK")) world.fail(`error reply: ${String(reply).trim()}`);
  node.openCount--;
}

/** Writes to a slot of a quiet table that the node leads. Fails the run unless both followers get the write in time. */
async function writeQuiet(
  cluster: Cluster,
  node: NodeProcess,
  { name, startMs }: { name: string; startMs: number },
): Promise<void> {
  const { world } = cluster;
  const table = placeOf(node, name, 0).table.id;
  // A leader whose lease has lapsed on the crowded link counts too, because its clients wait.
  const led = KEYS.flatMap((_, slot) => node.plane?.replicas.find(table, slot) ?? []).filter(
    ({ role }) => role === "leader",
  );
  const log = world.pick(led);
  const limitMs = world.nowMs - startMs < LEARNING_MS ? MAX_WAIT_MS.learning : MAX_WAIT_MS.later;
  const target = { table, slot: log.slot, index: log.last.index + 1 };
  let isAnswered = false;
  world.clock.after(limitMs, () => {
    if (isAnswered && node.peering?.replication.leader.countFollowersAt(target) === 2) world.count("quiet writes");
    else world.fail(`slow link: a write to ${name} waited for over ${limitMs} ms`);
  });
  const argv = Argv.of("set", KEYS[log.slot] as string, "x");
  await send(cluster, node, [commandCall(placeOf(node, name, log.slot), commandNamed("set"), argv)]);
  isAnswered = true;
}

function isReplicated({ peering }: NodeProcess): boolean {
  return peering?.followerLags().every(({ lagEntries }) => lagEntries === 0) === true;
}

async function finishWithoutFailover(cluster: Cluster): Promise<void> {
  await cluster.finish();
  cluster.expectNoDrops();
  if (Object.keys(cluster.newest?.leases?.bars ?? {}).length > 0)
    cluster.world.fail("needless failover: a lease was revoked");
}
