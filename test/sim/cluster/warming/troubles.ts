/** Faults and bulk changes of the data that happen while caches are being warmed. Each fault ends before the next one starts. */

import { present } from "../../../../node/base/assert.ts";
import { allowUncommitted, FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import type { OrderedCluster } from "../ordered/cluster.ts";
import { findCache } from "./accepted-records.ts";
import type { WarmingLoad } from "./load.ts";

export interface Scene {
  readonly cluster: OrderedCluster;
  readonly load: WarmingLoad;
  /** The leader of a slot, and one of its followers. */
  readonly leader: Machine;
  readonly follower: Machine;
}

const FAULT_MS = 1500;
const FAILOVER_MS = 4500;
const NARROW_BYTES_PER_SECOND = 60_000;

/** Flushes the node's cache to its database, and then evicts it, as heavy use of another table would. */
function flushAndEvict({ node }: Machine): void {
  node?.process.soon(async () => {
    const { plane } = node;
    if (plane === undefined || !node.takesClients || node.isStopping) return;
    await plane.save().catch(allowUncommitted);
    for (const { shard } of plane.replicas.all()) findCache(shard.data.space)?.evictClean(shard.data.space);
  });
}

/** Returns a trouble that runs a command such as FLUSHDB or SWAPDB twice under load, and then writes all keys again. */
function remap(...command: string[]): (scene: Scene) => Promise<void> {
  return async ({ cluster, load }) => {
    for (let count = 0; count < 2; count++) {
      await cluster.world.pass(cluster.world.random.nextBelow(600));
      await cluster.request([["SELECT", cluster.world.pick(["0", "1"])], command]);
    }
    await cluster.world.pass(500);
    await load.fill();
    await cluster.world.pass(500);
    await load.readOldest();
    await cluster.world.pass(500);
  };
}

export const TROUBLES = {
  flushes: async ({ cluster }) => {
    for (let count = 0; count < 6; count++) {
      cluster.machines.filter(() => cluster.world.pick([true, false])).forEach(flushAndEvict);
      await cluster.world.pass(300);
    }
  },
  /** The leader keeps its expired records, while the followers remove theirs and flush the removals to disk. */
  expiry: async ({ cluster, load, leader }) => {
    const { plane } = present(leader.node, "a running leader");
    plane?.setActiveExpiry(false);
    for (const prefix of ["expiring", "fields"]) await load.fill(prefix);
    await cluster.world.pass(600);
    load.isWriting = false;
    for (let count = 0; count < 3; count++) {
      await cluster.world.pass(400);
      cluster.machines.filter((machine) => machine !== leader).forEach(flushAndEvict);
    }
    await cluster.world.pass(400);
    load.isWriting = true;
    plane?.setActiveExpiry(true);
  },
  /**
   * Isolates the leader until it is replaced. In an asynchronous table it keeps writing, and must later truncate those entries.
   */
  truncatedTail: async ({ cluster, leader }) => {
    FAULTS.isolate(cluster, leader, FAILOVER_MS);
    await cluster.world.pass(FAILOVER_MS + 500);
  },
  /**
   * A follower catches up from a snapshot that was taken after the newest large values (B+trees) were deleted.
   * The follower therefore gives later trees other ids than the leader does.
   */
  snapshot: async ({ cluster, load, follower }) => {
    const { world, machines } = cluster;
    FAULTS.stop(cluster, follower, 2 * FAULT_MS);
    await world.reach(FAILOVER_MS, () => (follower.node === undefined ? undefined : "the follower does not stop"));
    load.isWriting = false;
    await load.fill("tree");
    await load.remove("tree");
    machines.forEach(flushAndEvict);
    await world.pass(FAULT_MS);
    for (const machine of machines) FAULTS.dropLog(cluster, machine);
    await cluster.converge();
    await load.fill("tree");
    load.isWriting = true;
    await world.pass(300);
    flushAndEvict(follower);
    await world.pass(FAULT_MS);
  },
  slowReplay: async ({ cluster, follower }) => {
    follower.replay.entriesPerSecond = 5;
    flushAndEvict(follower);
    await cluster.world.pass(FAULT_MS);
    follower.replay.entriesPerSecond = Number.POSITIVE_INFINITY;
  },
  swapDb: remap("SWAPDB", "0", "1"),
  flushDb: remap("FLUSHDB"),
  flushAll: remap("FLUSHALL"),
  failedLogWrites: async ({ cluster, leader, follower }) => {
    const { disk } = cluster.world.pick([leader, follower]).data;
    disk.files.freeBytes = 0;
    await cluster.world.pass(FAULT_MS);
    disk.files.freeBytes = Number.POSITIVE_INFINITY;
  },
  /** The follower's database reports a batch as failed, but has that batch after it is reopened. Binlog writes may fail too. */
  fullDisk: async ({ cluster, follower }) => {
    const { disk } = follower.data;
    Object.assign(disk.store.faults, { capacityBytes: 0, keepsRefused: true });
    await cluster.world.pass(FAULT_MS);
    if (cluster.world.pick([true, false])) disk.files.freeBytes = 0;
    await cluster.world.pass(FAULT_MS);
    disk.files.freeBytes = Number.POSITIVE_INFINITY;
    delete disk.store.faults.capacityBytes;
  },
  narrowLink: async ({ cluster, leader }) => {
    cluster.repairAfter(2 * FAULT_MS, cluster.network.limit(leader.host, NARROW_BYTES_PER_SECOND));
    await cluster.world.pass(2 * FAULT_MS);
  },
  /** Crashes the sender or the receiver of a warming as soon as the first batch has been sent. */
  crash: (scene) =>
    interrupt(scene, () => {
      const { cluster, leader, follower } = scene;
      const { world } = cluster;
      FAULTS[world.pick(["kill", "powerCut"] as const)](
        cluster,
        world.pick([leader, follower]),
        world.pick([20, 1000]),
      );
    }),
  cancellation: (scene) =>
    interrupt(scene, () =>
      scene.cluster.managers.order("POST", `/v1/nodes/${scene.leader.id}/hand-over`, { isRelieved: false }),
    ),
} satisfies Record<string, (scene: Scene) => Promise<void>>;

async function interrupt({ cluster, leader }: Scene, act: () => void): Promise<void> {
  const { world, network } = cluster;
  const { totals } = present(leader.node?.peering, "a running leader").replication.warmings;
  const { sent } = totals;
  cluster.repairAfter(FAULT_MS, network.limit(leader.host, NARROW_BYTES_PER_SECOND));
  await world.pass(FAULT_MS, () => totals.sent > sent);
  if (totals.sent > sent) world.count("warmings interrupted");
  await world.pass(world.random.nextBelow(50));
  act();
  await world.pass(FAULT_MS);
}
