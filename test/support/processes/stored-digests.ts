/**
 * Computes a digest of each replica in a stopped node's data directory. Replicas with the same data have the same digest.
 * The directory is opened as by a node without peers, so its whole log is applied first.
 */

import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Prng } from "../../../node/base/prng.ts";
import { NodeFileSystem } from "../../../node/binlog/file-system.ts";
import { CommandRegistry, loggedCommands } from "../../../node/commands/registry.ts";
import { DataPlane } from "../../../node/data-plane.ts";
import { DataDirectory } from "../../../node/engine/data-directory.ts";
import { readTopologyFile } from "../../../node/member/topology-file.ts";
import type { ClusterId, TableId } from "../../../node/meta/ids.ts";
import { testMemory } from "../limits/test-memory.ts";
import { createDiskStore } from "../storage/disk-stores.ts";

/** Maps each `table/slot` to the replica's applied index and digest. */
async function digestsOf(path: string): Promise<Map<string, string>> {
  const directory = DataDirectory.open({ path, cluster: undefined });
  const cluster = directory.identity.cluster as ClusterId;
  const topology = await readTopologyFile(path, cluster);
  const registry = new CommandRegistry<never>(loggedCommands);
  const hashKeyOf = (table: TableId) => {
    const seed = topology?.tables.get(table)?.hashSeed ?? "";
    return { k0: Number.parseInt(seed.slice(0, 8), 16) | 0, k1: Number.parseInt(seed.slice(8), 16) | 0 };
  };
  const plane = new DataPlane(
    {
      paths: { root: path, binlog: directory.binlogPath, lostWrites: directory.lostWritesPath },
      identity: { cluster, node: directory.identity.node },
      fsync: "no",
      cacheBytes: 16 * 1024 * 1024,
      watermarkBytes: 0,
      hashKeyOf,
      hasPeers: () => false,
      level: () => 1,
    },
    {
      clock: new SystemClock(),
      store: createDiskStore(directory.databasePath),
      files: new NodeFileSystem(),
      memory: testMemory,
      seeds: new Prng(1),
      resolve: (argv) => registry.resolve(argv),
      logger: silentLogger,
      fatal: (error) => {
        throw error;
      },
    },
  );
  await plane.start();
  try {
    const digests = new Map<string, string>();
    for (const replica of plane.replicas.all()) {
      digests.set(`${replica.table}/${replica.slot}`, `${replica.applied.index} ${await replica.digest()}`);
    }
    return digests;
  } finally {
    await plane.stop();
    directory.release();
  }
}

/** Compares the replicas of several stopped nodes. Returns how many slots have several, and those whose replicas differ. */
export async function compareReplicas(paths: readonly string[]): Promise<{ slotCount: number; differing: string[] }> {
  const all = await Promise.all(paths.map(digestsOf));
  const slots = new Set(all.flatMap((digests) => [...digests.keys()]));
  const differing: string[] = [];
  let slotCount = 0;
  for (const slot of slots) {
    const found = all.flatMap((digests) => digests.get(slot) ?? []);
    if (found.length > 1) slotCount++;
    if (new Set(found).size > 1) differing.push(`${slot}: ${found.join(" | ")}`);
  }
  return { slotCount, differing };
}
