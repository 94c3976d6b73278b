/** The story of ordered keys: a table of any kind, and a client that compares it with a model before, during and after faults. */

import { chooseSplitKeys, type Pattern } from "../../../support/ordered-model/keys.ts";
import { ModelClient, type Wrapping } from "../../../support/ordered-model/model-client.ts";
import { listKeys, readPage, Walk } from "../../../support/ordered-model/reads.ts";
import type { Step } from "../../../support/ordered-model/step.ts";
import { setKeys } from "../../../support/ordered-model/writes.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import type { SimulatedWorld } from "../world.ts";
import { OrderedCluster, type OrderedShape } from "./cluster.ts";

type FaultName = keyof typeof FAULTS;

const EPISODES = 5;
const CALM_REQUESTS = 30;
const FAULTY_REQUESTS = 40;
/** Long enough for a failover. */
const LONG_MS = 4000;
/** One of these at a time loses no acknowledged write, even in an asynchronous table. */
const GENTLE_FAULTS: readonly FaultName[] = ["kill", "kill", "stop", "failOver", "handOver", "drain", "resetLinks"];
const HARSH_FAULTS: readonly FaultName[] = ["powerCut", "isolate"];
/** A node keeps what a scan has read for a few seconds. */
const KEPT_READS_MS = 3500;
const BALLAST = "ballast";
const BALLAST_KEYS = 600;

/** Eight consecutive seeds have all combinations of distribution, leaders and consistency. */
function chooseShape(world: SimulatedWorld, seed: number): OrderedShape {
  const splitKeys = seed & 1 ? chooseSplitKeys(world) : undefined;
  const isConsistent = (seed & 4) > 0;
  const replicas = isConsistent ? 3 : world.pick([1, 2, 2, 2]);
  return {
    ...{ nodes: replicas + 1, replicas, minInSyncReplicas: 0, fsync: "always", splitKeys },
    slots: splitKeys ? splitKeys.length + 1 : world.pick([1, 2, 4, 8]),
    leaders: seed & 2 ? "Together" : "Spread",
    consistency: isConsistent ? "Consistent" : "Asynchronous",
    beginsOrdered: splitKeys !== undefined || world.random.nextBelow(2) === 0,
    cacheBytes: world.pick([32, 128, 4096]) * 1024,
    hasActiveExpiry: world.random.nextBelow(3) > 0,
  };
}

export function setOrderedStage(world: SimulatedWorld, seed: number) {
  const cluster = new OrderedCluster(world, chooseShape(world, seed));
  return { cluster, name: "ordered", play: () => play(cluster) };
}

async function play(cluster: OrderedCluster): Promise<void> {
  const { world } = cluster;
  const client = new ModelClient(cluster);
  await client.settle();
  // A few runs have more keys than one step of a build or of a scan takes.
  if (world.random.nextBelow(8) === 0) await fill(client, client.scope().pickPrefix(), 5000);
  for (let episode = 0; episode < EPISODES; episode++) {
    for (let count = 0; count < CALM_REQUESTS; count++) await client.act();
    const durationMs = disturb(cluster, client);
    for (let count = 0; count < FAULTY_REQUESTS; count++) {
      await client.act();
      if (world.random.nextBelow(8) === 0) await world.pass(world.random.nextBelow(durationMs / 2));
    }
    await client.settle();
  }
  await client.checkAll();
  await checkCost(cluster, client);
  // The followers have kept indexes of their own.
  client.expectFaults();
  cluster.faultsEndMs = world.nowMs + 1100;
  await FAULTS.handOver(cluster, pickLeader(cluster), 1000);
  await world.pass(700);
  await client.checkAll();
  await client.settle();
  await cluster.finish();
}

function pickLeader(cluster: OrderedCluster): Machine {
  return cluster.leaderOf(cluster.world.pick(cluster.slots)) ?? cluster.world.pick(cluster.machines);
}

/** Arranges faults that come while the client goes on, and gives their duration. */
function disturb(cluster: OrderedCluster, client: ModelClient): number {
  const { world, shape } = cluster;
  const inflict = (name: FaultName, machine: Machine, when: { afterMs: number; durationMs: number }) => {
    client.expectFaults();
    cluster.faultsEndMs = Math.max(cluster.faultsEndMs, world.nowMs + when.afterMs + when.durationMs + 100);
    world.clock.after(when.afterMs, () => {
      world.note(`FAULT ${name} ${machine.host} for ${when.durationMs} ms`);
      world.count(`fault ${name}`);
      void FAULTS[name](cluster, machine, when.durationMs);
    });
  };
  const afterMs = 60 * world.random.nextFloat();
  const machine = world.pick([pickLeader(cluster), pickLeader(cluster), world.pick(cluster.machines)]);
  if (shape.splitKeys === undefined && world.random.nextBelow(cluster.isOrdered ? 4 : 2) === 0) {
    client.expectFaults({ changesSpec: true });
    cluster.faultsEndMs = world.nowMs + 400;
    cluster.switchIndex();
    // The build or the removal is under way when it is reversed, or meets a kill or a move.
    const next = world.pick(["nothing", "switch", "kill", "kill", "drain"] as const);
    if (next === "switch") world.clock.after(world.pick([10, 300]) + afterMs, () => cluster.switchIndex());
    else if (next !== "nothing") inflict(next, machine, { afterMs: world.pick([1, 10]) * afterMs, durationMs: 500 });
    return 1000;
  }
  const name = world.pick([...GENTLE_FAULTS, ...(shape.consistency === "Consistent" ? HARSH_FAULTS : [])]);
  const durationMs = name === "drain" ? LONG_MS : world.pick([20, 500, LONG_MS]);
  inflict(name, machine, { afterMs, durationMs });
  // A replica that returns or is new then needs a snapshot.
  for (const other of world.random.nextBelow(2) ? cluster.machines : [])
    inflict("dropLog", other, { afterMs: name === "drain" ? 0 : 0.8 * durationMs, durationMs: 0 });
  return durationMs;
}

async function fill(client: ModelClient, prefix: string, count: number): Promise<void> {
  const scope = client.scope({ database: 0 });
  const keys = Array.from({ length: count }, (_, i) => prefix + i);
  await client.run(scope, [setKeys(scope, keys)]);
}

/** A few keys lie between many others, and all are on disk. No command for those few may read the others from the store. */
async function checkCost(cluster: OrderedCluster, client: ModelClient): Promise<void> {
  const { world } = cluster;
  await fill(client, `m:a:${BALLAST}`, BALLAST_KEYS / 2);
  await fill(client, "m:b:", 5);
  await fill(client, `m:c:${BALLAST}`, BALLAST_KEYS / 2);
  if (!cluster.isOrdered) {
    client.expectFaults({ changesSpec: true });
    cluster.switchIndex();
  }
  await client.settle();
  let savingCount = cluster.machines.length;
  for (const { node, data } of cluster.machines) node?.process.soon(() => data.plane.save().then(() => savingCount--));
  await world.reach(10_000, () => (savingCount > 0 ? "a node has not flushed" : undefined));
  await world.pass(KEPT_READS_MS);

  const countReads = async (work: () => Promise<void>) => {
    let count = 0;
    cluster.onStoreRead = (key) => {
      if (key.includes(BALLAST)) count++;
    };
    await work();
    cluster.onStoreRead = undefined;
    return count;
  };
  const scope = client.scope({ database: 0 });
  const pattern: Pattern = { glob: "m:b:*", prefix: "m:b:", matches: (key) => key.startsWith("m:b:") };
  const page = { type: "string", limit: 3 };
  const steps: Step[] = [
    listKeys(scope, pattern),
    readPage(scope, { ...page, name: "SCANX", start: "m:b:", end: "", pattern }),
    readPage(scope, { ...page, name: "PKSCANRANGE", start: "m:b:", end: "m:b:9" }),
    readPage(scope, { ...page, name: "PKRSCANRANGE", start: "m:b:9", end: "m:b:" }),
  ];
  const wrappings: Wrapping[] = cluster.shape.leaders === "Together" ? ["alone", "MULTI", "script"] : ["alone"];
  const requests = steps.flatMap((step) =>
    wrappings.map((wrapping) => [`${step.command[0]} ${wrapping}`, () => client.run(scope, [step], wrapping)] as const),
  );
  const walk = new Walk(scope, true, pattern);
  const scan = async () => {
    while (!walk.isOver) await client.advance(walk, 2);
  };
  for (const [what, work] of [...requests, ["SCAN", scan] as const]) {
    const count = await countReads(work);
    if (count > 0) throw new Error(`index unused: ${what} has read ${count} keys outside its range`);
  }
  const suffix: Pattern = { glob: "*:b:0", prefix: "", matches: (key) => key.endsWith(":b:0") };
  const count = await countReads(() => client.run(scope, [listKeys(scope, suffix)]));
  if (count < BALLAST_KEYS) throw new Error(`blind count: KEYS without a prefix has read only ${count} keys`);
  world.count("costs checked");
}
