/** The INFO fields about a node's storage and replication, by section. They are read from the node's components on demand. */

import type { InfoLines } from "../clients/admin/info.ts";
import type { DataPlane } from "../data-plane.ts";
import type { Peering } from "../member/peering.ts";
import type { NodeId } from "../meta/ids.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { FollowerLag } from "../replication/streams/leader.ts";
import type { NodeStorage } from "../storage/node-storage.ts";

/** The components that INFO reads from. */
export interface NodeInfoSources {
  readonly programVersion: string;
  readonly plane: DataPlane;
  readonly storage?: Pick<NodeStorage, "report" | "damage" | "check" | "isCompacting">;
  /** Undefined on a standalone node. */
  readonly peering: Pick<Peering, "followerLags" | "following" | "peers" | "replication"> | undefined;
  readonly topology: () => Topology | undefined;
}

export function describeNode(section: string, sources: NodeInfoSources): InfoLines {
  switch (section) {
    case "server":
      return { pika_version: sources.programVersion };
    case "clients":
      return { cluster_connections: sources.peering?.peers().filter(({ isLinked }) => isLinked).length ?? 0 };
    case "memory":
      return describeMemory(sources.plane);
    case "persistence":
      return describePersistence(sources);
    case "stats":
      return { ...describeStats(sources.plane), is_compact: sources.storage?.isCompacting ? "Yes" : "No" };
    case "replication":
      return { ...describeReplication(sources), ...describeConsensus(sources) };
    default:
      return {};
  }
}

function describeMemory({ engine }: DataPlane): InfoLines {
  const { cacheBytes, cacheEntries, dirtyBytes } = engine.stats;
  return { cache_used_bytes: cacheBytes, cache_entries: cacheEntries, cache_dirty_bytes: dirtyBytes };
}

function describePersistence({ plane, storage }: NodeInfoSources): InfoLines {
  const { log, engine, room } = plane;
  const { flushes, flushedBytes, dirtyBytes } = engine.stats;
  return {
    rdb_changes_since_last_save: countUnsaved(plane),
    rdb_saves: flushes,
    aof_current_size: log.sizeBytes(),
    aof_delayed_fsync: log.syncer.lateSyncCount,
    aof_last_write_status: room.hasRoom ? "ok" : "err",
    binlog_fsync: log.syncer.policy,
    binlog_segments: log.index.segments.length,
    binlog_bytes: log.sizeBytes(),
    binlog_late_syncs: log.syncer.lateSyncCount,
    binlog_recovered_entries: log.recovered.entryCount,
    ...(storage && {
      storage_engine: "rocksdb",
      data_damaged: Number(storage.damage.damage !== undefined),
      data_check_last_time: Math.floor(storage.check.finishedMs / 1000),
    }),
    flushes,
    flushed_bytes: flushedBytes,
    unflushed_bytes: dirtyBytes,
    write_delay_ms: plane.writeDelayMs().toFixed(1),
    ...describeIndexes(plane),
  };
}

/** Returns the INFO fields about ordered indexes, or none if the node has no replica with ordered keys. */
function describeIndexes({ replicas, engine }: DataPlane): InfoLines {
  let [count, buildingCount, shareSum] = [0, 0, 0];
  for (const { shard } of replicas.all()) {
    const share = shard.data.indexedShare;
    if (share === undefined) continue;
    count++;
    shareSum += share;
    if (share < 1) buildingCount++;
  }
  if (count === 0) return {};
  return {
    ordered_index_replicas: count,
    ordered_index_building: buildingCount,
    ordered_index_built_perc: `${(Math.floor((10_000 * shareSum) / count) / 100).toFixed(2)}%`,
    ordered_index_reads: engine.stats.indexReads,
  };
}

/** Log entries whose effects the database does not have yet. */
function countUnsaved({ replicas }: DataPlane): number {
  let count = 0;
  for (const { shard } of replicas.all()) count += Math.max(0, shard.state.index - shard.data.storedIndex);
  return count;
}

/**
 * Keyspace hits and misses count at the slot's leader, not at the client's node.
 * Their sums over all nodes match what clients saw.
 */
function describeStats({ engine, executors }: DataPlane): InfoLines {
  const { hits, misses } = engine.measureCacheUse();
  const { evictions } = engine.stats;
  return {
    expired_keys: engine.expirer.expiredCount,
    expired_subkeys: engine.expirer.expiredFieldCount,
    keyspace_hits: executors.keyspace.hits,
    keyspace_misses: executors.keyspace.misses,
    cache_hits: hits,
    cache_misses: misses,
    cache_evictions: evictions,
  };
}

function describeReplication({ plane, peering, topology }: NodeInfoSources): InfoLines {
  const led = [...plane.replicas.all()].filter(({ role }) => role === "leader");
  const lags = peering?.followerLags() ?? [];
  const following = peering?.following() ?? [];
  const byNode = new Map<NodeId, FollowerLag[]>();
  for (const lag of lags) {
    const known = byNode.get(lag.node);
    if (known) known.push(lag);
    else byNode.set(lag.node, [lag]);
  }
  const offset = led.reduce((total, { last }) => total + last.index, 0);
  const followers: string[] = [];
  for (const [id, own] of byNode) {
    if (own.every(({ mode }) => mode === "disconnected")) continue;
    const node = topology()?.nodes.get(id);
    const state = own.every(({ isInSync }) => isInSync) ? "online" : "wait_bgsave";
    const address = `ip=${node?.announceHost ?? "?"},port=${node?.announcePort ?? 0}`;
    const lagEntries = sumOfLags(own);
    // Redis's `lag` is the seconds since the follower's last message.
    // It is always 0, because a connected follower has been heard from within the last second.
    // Tools compute the backlog as `master_repl_offset - offset`. The follower's own offset covers other slots and is not
    // comparable, so report an `offset` that makes the difference equal `lagEntries`.
    followers.push(`${address},state=${state},offset=${offset - lagEntries},lag=0,lag_entries=${lagEntries}`);
  }
  return {
    connected_slaves: followers.length,
    ...Object.fromEntries(followers.map((line, i) => [`slave${i}`, line])),
    master_repl_offset: offset,
    led_replicas: led.length,
    followers: lags.length,
    followers_in_sync: lags.filter(({ isInSync }) => isInSync).length,
    followers_lag_entries: sumOfLags(lags),
    following: following.length,
    following_in_sync: following.filter(({ isInSync }) => isInSync).length,
    following_lag_entries: following.reduce((total, { lagEntries }) => total + lagEntries, 0),
  };
}

/** Returns the INFO fields about consensus, or none if the node has no replica of a consistent table. */
function describeConsensus({ peering }: NodeInfoSources): InfoLines {
  const now = peering?.replication.consensus.statistics();
  if (now === undefined || now.groupCount === 0) return {};
  return {
    consensus_groups: now.groupCount,
    consensus_groups_led: now.ledCount,
    consensus_groups_leaderless: now.leaderlessCount,
    consensus_elections: now.electionCount,
    consensus_elections_won: now.wonCount,
    consensus_step_downs: now.stepDownCount,
    consensus_uncommitted_entries: now.uncommittedEntries,
    consensus_uncommitted_bytes: now.uncommittedBytes,
    consensus_commit_lag_ms: Math.round(now.commitLagMs),
  };
}

function sumOfLags(lags: readonly FollowerLag[]): number {
  return lags.reduce((total, { lagEntries }) => total + lagEntries, 0);
}
