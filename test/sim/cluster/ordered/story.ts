/** The story that tests ordered keys. A client compares a table of a random kind with a model before, during and after faults. */

import { isIndexKind } from "../../../../node/engine/format/key-codec.ts";
import { TURN } from "../../../../node/engine/ordered/index-builder.ts";
import { MERGE_TURN } from "../../../../node/engine/ordered/index-merger.ts";
import { BLOCK } from "../../../../node/engine/ordered/run-format.ts";
import { chooseSplitKeys, type Pattern } from "../../../support/ordered-model/keys.ts";
import { ModelClient, type Wrapping } from "../../../support/ordered-model/model-client.ts";
import { listKeys, readPage, Walk } from "../../../support/ordered-model/reads.ts";
import type { Step } from "../../../support/ordered-model/step.ts";
import { setKeys } from "../../../support/ordered-model/writes.ts";
import { FAULTS } from "../faults.ts";
import type { SimulatedWorld } from "../world.ts";
import { OrderedCluster, type OrderedShape } from "./cluster.ts";
import { Disturbances, LONG_MS, pickLeader } from "./disturbances.ts";

const EPISODES = 5;
const CALM_REQUESTS = 30;
const FAULTY_REQUESTS = 40;
/** Longer than the few seconds for which a node keeps the data that a scan has read. */
const KEPT_READS_MS = 3500;
const BALLAST = "ballast";
const BALLAST_KEYS = 600;

/** Draws the cluster's settings. Any eight consecutive seeds cover all combinations of distribution, leaders and consistency. */
function chooseShape(world: SimulatedWorld, seed: number): OrderedShape {
  const splitKeys = seed & 1 ? chooseSplitKeys(world) : undefined;
  const isConsistent = (seed & 4) > 0;
  const replicas = isConsistent ? 3 : world.pick(seed & 8 ? [1, 2] : [2]);
  return {
    nodes: replicas + 1,
    replicas,
    minInSyncReplicas: 0,
    fsync: "always",
    splitKeys,
    slots: splitKeys ? splitKeys.length + 1 : world.pick([1, 2, 4, 8]),
    leaders: seed & 2 ? "Together" : "Spread",
    consistency: isConsistent ? "Consistent" : "Asynchronous",
    replication: !isConsistent && seed % 3 === 0 ? "Asynchronous" : undefined,
    beginsOrdered: splitKeys !== undefined || (seed & 8) === 0,
    cacheBytes: world.pick([32, 128, 4096]) * 1024,
    hasActiveExpiry: world.random.nextBelow(3) > 0,
  };
}

export function setOrderedStage(world: SimulatedWorld, seed: number) {
  const cluster = new OrderedCluster(world, chooseShape(world, seed));
  return { cluster, name: "ordered", play: () => play(cluster, seed) };
}

async function play(cluster: OrderedCluster, seed: number): Promise<void> {
  const { world } = cluster;
  const client = new ModelClient(cluster);
  await client.settle();
  // Use tiny batch sizes, so that index builds and merges take many steps even with few keys.
  TURN.entryCount = 8;
  BLOCK.entryCount = 4;
  MERGE_TURN.blockCount = 4;
  for (let episode = 0; episode < EPISODES; episode++) {
    for (let count = 0; count < CALM_REQUESTS; count++) await client.act();
    const durationMs =
      episode === 0 ? await disturbFirst(cluster, client, seed) : new Disturbances(cluster, client).any();
    for (let count = 0; count < FAULTY_REQUESTS; count++) {
      await client.act();
      if (world.random.nextBelow(8) === 0) await world.pass(world.random.nextBelow(durationMs / 2));
    }
    await client.settle();
    // In one run of eight, add more keys than a scan reads in one step.
    if (episode > 0 || world.random.nextBelow(8) > 0) continue;
    TURN.entryCount = MERGE_TURN.blockCount = 256;
    await fill(client, client.scope().pickPrefix(), 5000);
  }
  await client.checkAll();
  await checkCost(cluster, client);
  // Hand the slots over and check again, to verify the indexes that the followers have maintained.
  client.expectFaults();
  cluster.faultsEndMs = world.nowMs + 1100;
  await FAULTS.handOver(cluster, pickLeader(cluster), 1000);
  await world.pass(700);
  await client.checkAll();
  await client.settle();
  await cluster.finish();
}

/**
 * Starts the first disturbance, chosen so that any 16 consecutive seeds include a failover, a move
 * and an interrupted index build.
 */
async function disturbFirst(cluster: OrderedCluster, client: ModelClient, seed: number): Promise<number> {
  const disturbances = new Disturbances(cluster, client);
  await fill(client, "user:", 250);
  if (cluster.isOrdered)
    return disturbances.fault(seed & 8 ? "drain" : "kill", pickLeader(cluster), {
      durationMs: LONG_MS,
      dropsLogs: true,
    });
  const durationMs = disturbances.switchIndex(cluster.machines, "kill");
  await cluster.world.pass(durationMs, () => cluster.machines.some(({ node }) => node === undefined));
  return durationMs;
}

async function fill(client: ModelClient, prefix: string, count: number): Promise<void> {
  const scope = client.scope({ database: 0 });
  const keys = Array.from({ length: count }, (_, i) => prefix + i);
  await client.run(scope, [setKeys(scope, keys)]);
}

/**
 * Checks that range commands use the index. A few keys lie between many ballast keys, and all are flushed to disk.
 * A command that asks for those few keys must not read any ballast record.
 */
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
      if (key.includes(BALLAST) && !isIndexKind(key[8] as number)) count++;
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
  const scan = async (walk: Walk, count: number) => {
    while (!walk.isOver) await client.advance(walk, count);
  };
  for (const [what, work] of [...requests, ["SCAN", () => scan(new Walk(scope, true, pattern), 2)] as const]) {
    const count = await countReads(work);
    if (count > 0) throw new Error(`index unused: ${what} has read ${count} keys outside its range`);
  }
  const suffix: Pattern = { glob: "*:b:0", prefix: "", matches: (key) => key.endsWith(":b:0") };
  const count = await countReads(() => scan(new Walk(scope, false, suffix), 1000));
  if (count < BALLAST_KEYS) throw new Error(`blind count: SCAN without a prefix has read only ${count} keys`);
  world.count("costs checked");
}
