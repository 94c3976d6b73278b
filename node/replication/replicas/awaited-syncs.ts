/**
 * Syncs the logs that the manager waits for, whatever the fsync policy, and lists those that are not on disk yet. It waits for:
 * - the replicas that stay in a moving slot, before it removes the old one;
 * - the leaders of a table that becomes synchronous or stops being consistent, before it reports the new mode.
 *
 * Invariant: a change of mode lists a leader only for writes from before it knew of the change. It acknowledges later ones only
 * after its sync, so steady writes cannot delay the change.
 */

import type { ReplicaId } from "../../meta/ids.ts";
import { joiningOf } from "../../meta/topology/slot-moves.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { SyncLeaders } from "../in-sync/sync-leaders.ts";

export interface AwaitedSyncsDeps {
  readonly topology: Topology;
  readonly syncLeaders: Pick<SyncLeaders, "hasSyncedInheritance">;
  /** Called after a sync for a change of mode. A move lingers anyway, so the next regular heartbeat is early enough for it. */
  readonly onModeSynced: () => void;
}

/** Starts the syncs. Returns each replica that needs one, with the index up to which its log is synced. */
export function startAwaitedSyncs(logs: Iterable<ReplicaLog>, deps: AwaitedSyncsDeps): [ReplicaId, number][] {
  const unsynced = [...logs].filter((log) => log.replica !== 0 && log.durableIndex < log.last.index);
  const changing = unsynced.filter((log) => delaysModeChange(log, deps));
  const awaited = [...new Set([...changing, ...unsynced.filter((log) => staysInMove(log, deps.topology))])];
  // All slots share one binlog, so one sync covers them all. Its rejection can be ignored, because a failed sync stops the node.
  awaited[0]?.whenDurable().then(
    () => changing.length > 0 && deps.onModeSynced(),
    () => undefined,
  );
  return awaited.map(({ replica, durableIndex }) => [replica, durableIndex]);
}

function staysInMove(log: ReplicaLog, { assignments }: Topology): boolean {
  const slot = assignments.get(log.table)?.[log.slot];
  return slot?.move !== undefined && joiningOf(slot) === undefined && slot.move.from !== log.replica;
}

function delaysModeChange(log: ReplicaLog, { topology, syncLeaders }: AwaitedSyncsDeps): boolean {
  if (log.role !== "leader") return false;
  const { consensus } = topology.assignments.get(log.table)?.[log.slot] ?? {};
  if (consensus !== undefined) return consensus === "leaving" && log.durableIndex < log.commitIndex;
  return topology.tables.get(log.table)?.synchrony === "joining" && !syncLeaders.hasSyncedInheritance(log);
}
