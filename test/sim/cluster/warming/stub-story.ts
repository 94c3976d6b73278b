/**
 * Runs the warming story with stubs in every slot, so that they meet its evictions, flushes, full disks, rollbacks, copies,
 * FLUSHDB and SWAPDB. used-stubs.ts compares each of them with the store.
 * The nodes also flush in bulk, and keep the expiry entries of refreshed sessions. Every stored record must stay listed.
 */

import { every } from "../../../../node/base/clock.ts";
import { findUnlisted } from "../../../support/storage/stored-expiries.ts";
import { forceStubs } from "../../../support/storage/stub-watch.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import type { OrderedCluster } from "../ordered/cluster.ts";
import { Connection } from "../ordered/connection.ts";
import { USED_STUBS } from "../used-stubs.ts";
import type { SimulatedWorld } from "../world.ts";
import { setWarmingStage } from "./story.ts";

const POLL_MS = 100;
const CHECK_MS = 1000;
const MEMTABLE_BYTES = 32 * 1024;
/** A session is refreshed about every two seconds, so its entry moves several times in a story. */
const SESSIONS = { count: 20, lifeMs: "8000" };
const BULK_JOBS = "bulk jobs";
const KEPT_ENTRIES = "polls with kept expiry entries";
const LEAST_COUNTS = { [USED_STUBS]: 500, [BULK_JOBS]: 10, [KEPT_ENTRIES]: 10 };

export function setStubStage(world: SimulatedWorld, seed: number) {
  const { cluster, play } = setWarmingStage(world, seed);
  const connections = new Map<NodeProcess, Connection>();
  const playWithStubs = async () => {
    const timers = [
      every(world.clock, POLL_MS, () => {
        for (const machine of cluster.machines) prepare(machine, world);
        refreshSession(cluster, connections);
      }),
      every(world.clock, CHECK_MS, () => {
        for (const machine of cluster.machines) void checkListed(machine, world);
      }),
    ];
    await play();
    for (const timer of timers) timer.cancel();
    for (const [name, leastCount] of Object.entries(LEAST_COUNTS)) {
      const count = world.counts[name] ?? 0;
      if (count < leastCount) world.fail(`too little exercise: only ${count} ${name}`);
    }
  };
  return { cluster, name: "stubs", play: playWithStubs };
}

function prepare({ node, data }: Machine, world: SimulatedWorld): void {
  Object.assign(data.disk.store.faults, {
    memtableBytes: MEMTABLE_BYTES,
    beforeBulkEnd: async () => world.count(BULK_JOBS),
  });
  if (node?.plane === undefined) return;
  const { engine, executors } = node.plane;
  forceStubs(engine);
  // Compare more stubs than a node would, to test that this check raises no false alarm.
  engine.stubCheck.checkEvery = 10;
  for (const { space } of [...executors.all()].map((shard) => shard.data)) {
    // The story's other keys often shorten their TTLs, which would keep the slot from keeping entries.
    space.refreshBalance = 100;
    if (space.dirty?.hasKeptEntries) world.count(KEPT_ENTRIES);
  }
}

function refreshSession({ world, serving }: OrderedCluster, connections: Map<NodeProcess, Connection>): void {
  if (serving.length === 0) return;
  const connection = connections.getOrInsertComputed(world.pick(serving), (node) => new Connection(node));
  const key = `session:${world.random.nextBelow(SESSIONS.count)}`;
  if (!connection.isWaiting) connection.send([["SET", key, "v", "PX", SESSIONS.lifeMs]]);
}

/** Checks the database as a crash would leave it now. */
async function checkListed({ node, data, host }: Machine, world: SimulatedWorld): Promise<void> {
  const generations = [...(node?.plane?.executors.all() ?? [])].map((shard) => shard.data.space.flushed.generation);
  const store = data.disk.store.copy();
  await store.open();
  for (const generation of generations) {
    const unlisted = await findUnlisted(store, generation);
    if (unlisted.length > 0) world.fail(`unlisted: the expiry index of ${host} lacks ${unlisted.join(", ")}`);
  }
}
