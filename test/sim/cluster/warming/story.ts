/**
 * The story that tests cache warming before hand-overs. accepted-records.ts checks each transferred record.
 * The story begins with a planned change of leaders without faults, which clients must not notice.
 * Further hand-overs then run during the faults of troubles.ts.
 */

import { present } from "../../../../node/base/assert.ts";
import { STOP_WARMING_LIMIT_MS } from "../../../../node/meta/api/warming-api.ts";
import type { StoredKeyCount } from "../../../../node/meta/tables/key-count.ts";
import { replicaOn } from "../../../../operator/manager/core/together.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { CONVERGE_MS } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import { OrderedCluster, type OrderedShape } from "../ordered/cluster.ts";
import { pickLeader } from "../ordered/disturbances.ts";
import type { SimulatedWorld } from "../world.ts";
import { ACCEPTED } from "./accepted-records.ts";
import { WarmingLoad } from "./load.ts";
import { StrayBatches } from "./stray-batches.ts";
import { TROUBLES } from "./troubles.ts";

const TROUBLES_PER_SEED = 3;
/**
 * The minimum number of records that followers must accept during all of a seed's faults together.
 * A planned change of leaders must reach this number too, scaled by the fraction of the slots that it moves.
 */
const MIN_ACCEPTED = 20;
/** The time limit for a hand-over. The small caches here warm up quickly, so a slower hand-over has waited needlessly. */
const HAND_OVER_MS = STOP_WARMING_LIMIT_MS / 2;
const SNAPSHOT_RETRY = "cannot write the snapshot's position to the binlog";

class WarmingCluster extends OrderedCluster {
  /** Called when the product's own warming offers a slot's records to a node. Not called for the batches of `StrayBatches`. */
  onWarming: ((slot: number, machine: Machine) => void) | undefined;
  keyCount: StoredKeyCount | undefined;

  override putTable(): void {
    const { slots, replicas, leaders, consistency, replication } = this.shape;
    const spec = tableSpec({ slots, replicas, leaders, consistency, replication, redisVersion: "7.4" });
    this.put("/v1/tables/default", { ...spec, keyCount: this.keyCount });
  }

  override watch(node: NodeProcess): void {
    super.watch(node);
    const { process, machine } = node;
    const { violations } = machine.data.watch;
    const { afterEvent } = process;
    process.afterEvent = () => {
      // Ignore this logged error while the disk is full.
      // A snapshot that ends on a full disk is expected to log it and wait for space.
      while (Number.isFinite(machine.data.disk.files.freeBytes) && violations[0]?.startsWith(SNAPSHOT_RETRY))
        violations.shift();
      afterEvent();
    };
    const { engine, replicas } = machine.data.plane;
    // Make the node compare warmed records with its database more often, to test that this check raises no false alarm.
    engine.warmIntake.checkEvery = 10;
    const offer = replicas.warming.offer.bind(replicas.warming);
    replicas.warming.offer = (offered) => {
      this.onWarming?.(offered.slot, machine);
      return offer(offered);
    };
  }

  relieve({ id }: Machine, isRelieved: boolean): void {
    this.managers.order("POST", `/v1/nodes/${id}/hand-over`, { isRelieved });
  }

  leads(machine: Machine): boolean {
    return this.slots.some((slot) => this.leaderOf(slot) === machine);
  }

  awaitRelief(machine: Machine, limitMs: number): Promise<void> {
    return this.world.reach(limitMs, () => (this.leads(machine) ? `${machine.host} still leads` : undefined));
  }
}

const PLANNED_CHANGES = {
  handOver: async (cluster, leader) => {
    cluster.relieve(leader, true);
    await cluster.awaitRelief(leader, HAND_OVER_MS);
  },
  /**
   * Restarts the leader cleanly. The node must hand over its slots, and get some back afterwards unless the table is `Together`.
   */
  restart: async (cluster, leader) => {
    const { world, shape } = cluster;
    FAULTS.stop(cluster, leader, 200);
    await world.reach(HAND_OVER_MS, () => (leader.node === undefined ? undefined : `${leader.host} does not stop`));
    if (cluster.leads(leader)) world.fail(`failed hand-over: ${leader.host} has stopped as a leader`);
    if (shape.leaders === "Together") return;
    await world.reach(2 * STEADY_MS, () => (cluster.leads(leader) ? undefined : `${leader.host} gets no slot back`));
  },
  move: async (cluster, leader) => {
    cluster.grow(cluster.machines.length + 1);
    await cluster.world.pass(500);
    cluster.drain(leader.id, true);
    await cluster.awaitRelief(leader, CONVERGE_MS);
  },
} satisfies Record<string, (cluster: WarmingCluster, leader: Machine) => Promise<void>>;

/** Sets up the warming story. Any twelve consecutive seeds cover each planned change with each kind of table. */
export function setWarmingStage(world: SimulatedWorld, seed: number, keyCount?: StoredKeyCount) {
  const shape: OrderedShape = {
    nodes: 3,
    replicas: 3,
    minInSyncReplicas: 0,
    fsync: "always",
    splitKeys: undefined,
    slots: seed & 1 ? 2 : 4,
    leaders: seed & 1 ? "Together" : "Spread",
    consistency: seed & 2 ? "Consistent" : "Asynchronous",
    replication: seed % 8 < 2 ? "Asynchronous" : undefined,
    beginsOrdered: false,
    cacheBytes: world.pick([160, 192]) * 1024,
    hasActiveExpiry: true,
  };
  const cluster = new WarmingCluster(world, shape);
  cluster.keyCount = keyCount;
  return { cluster, name: "warming", play: () => play(cluster, seed) };
}

async function play(cluster: WarmingCluster, seed: number): Promise<void> {
  const { world } = cluster;
  const load = new WarmingLoad(cluster);
  await load.fill();
  const stopLoad = load.start();
  await world.pass(1500);
  await load.readOldest();
  await changeLeaders(cluster, load, seed);

  const strays = new StrayBatches(cluster);
  const names = Object.keys(TROUBLES) as (keyof typeof TROUBLES)[];
  // Any five consecutive seeds cover all `TROUBLES`. Their number is odd, so each of them also occurs with every kind of table.
  const first = TROUBLES_PER_SEED * seed;
  for (let count = 0; count < TROUBLES_PER_SEED; count++) {
    const stopStrays = strays.start();
    await meet(cluster, load, present(names[(first + count) % names.length], "a trouble"));
    stopStrays();
  }
  if (strays.acceptedCount < MIN_ACCEPTED) world.fail(`no warming: ${strays.acceptedCount} stray records accepted`);
  stopLoad();
  await cluster.finish();
}

/**
 * Makes a planned change of leaders. Clients must see no error, no slot may fail over, and each warmed replica must lead next.
 */
async function changeLeaders(cluster: WarmingCluster, load: WarmingLoad, seed: number): Promise<void> {
  const { world } = cluster;
  const changes = Object.entries(PLANNED_CHANGES);
  const [name, change] = present(changes[seed % changes.length], "a planned change");
  const leader = pickLeader(cluster);
  const warmed = new Map<number, { readonly machine: Machine; readonly from: Machine | undefined }>();
  const judge = (slot: number) => {
    const { machine, from } = present(warmed.get(slot), "a warming");
    const next = cluster.leaderOf(cluster.slots[slot]);
    if (next === machine) world.count("warm hand-overs");
    else world.fail(`wasted warming: ${from?.host} warmed ${machine.host}, but ${next?.host} leads slot ${slot}`);
  };
  cluster.onWarming = (slot, machine) => {
    if ((warmed.get(slot)?.machine ?? machine) !== machine) judge(slot);
    warmed.set(slot, { machine, from: cluster.leaderOf(cluster.slots[slot]) });
  };
  world.note(`CHANGE ${name} ${leader.host}`);
  world.count(`change ${name}`);
  await change(cluster, leader);
  await cluster.converge();
  await world.pass(HAND_OVER_MS, () =>
    warmed.entries().every(([slot, { from }]) => cluster.leaderOf(cluster.slots[slot]) !== from),
  );
  cluster.onWarming = undefined;
  for (const slot of warmed.keys()) judge(slot);
  const acceptedCount = world.counts[ACCEPTED] ?? 0;
  const movedShare = Math.max(1, warmed.size) / cluster.slots.length;
  if (acceptedCount < MIN_ACCEPTED * movedShare)
    world.fail(`no warming: ${acceptedCount} records accepted in a ${name}`);
  if (world.counts.failovers) world.fail(`failed hand-over: a ${name} has caused a failover`);
  if (load.errors.length > 0) world.fail(`error reply: ${load.errors[0]}`);
  if (name === "handOver") cluster.relieve(leader, false);
  if (name === "move") cluster.drain(leader.id, false);
  await cluster.converge();
}

/**
 * Requests a hand-over during one of the `TROUBLES`.
 * Unless it is cancelled, the hand-over must finish soon after the trouble ends.
 */
async function meet(cluster: WarmingCluster, load: WarmingLoad, name: keyof typeof TROUBLES): Promise<void> {
  const { world, machines } = cluster;
  const slot = world.pick(cluster.slots);
  const leader = present(cluster.leaderOf(slot), "a leader");
  const follower = world.pick(machines.filter((machine) => machine !== leader && replicaOn(slot, machine.id)));
  const isInterrupted = name === "crash" || name === "cancellation";
  const delayMs = isInterrupted ? 0 : world.random.nextBelow(name === "expiry" ? 3000 : 1500);
  world.note(`TROUBLE ${name} at ${leader.host} and ${follower.host}`);
  world.count(`trouble ${name}`);
  const timer = world.clock.after(delayMs, () => cluster.relieve(leader, true));
  await TROUBLES[name]({ cluster, load, leader, follower });
  timer.cancel();
  if (name !== "cancellation") {
    cluster.relieve(leader, true);
    await cluster.awaitRelief(leader, 4 * STOP_WARMING_LIMIT_MS);
  }
  cluster.relieve(leader, false);
  await world.pass(100);
  await cluster.converge();
}
