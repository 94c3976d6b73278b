/**
 * Tracks which followers of tables with `minInSyncReplicas` are intact. An intact follower may replace a leader that is down,
 * even if the follower has restarted since it last followed. In these cases a replica is not intact until it has caught up again:
 * - Its table's `minInSyncReplicas` rises or begins to apply. Earlier writes may have reached fewer followers. The same holds
 *   for the writes of a leader that does not know of the change yet, so catching up with such a leader does not count.
 * - It begins to receive a snapshot.
 * - Its table is `Together`, and one slot may lack its part of a transaction (group-gate.ts).
 *
 * Invariant: in the first and the last case, the sync mark says "suspect" on disk, so a restart forgets neither.
 */

import { type Clock, every, type Timer } from "../../base/clock.ts";
import type { SyncMark } from "../../binlog/sync-mark.ts";
import type { NodeId, ReplicaId, TableId } from "../../meta/ids.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Topology, TopologyTable } from "../../meta/topology/topology.ts";
import type { ReplicaHost } from "../../shard/replica/replica-host.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { ReplicationFollower } from "../streams/follower.ts";

const POLL_MS = 50;

export interface IntactReplicasDeps {
  readonly clock: Clock;
  readonly source: TopologySource;
  readonly host: Pick<ReplicaHost, "all" | "find">;
  readonly follower: Pick<ReplicationFollower, "streamOf" | "leaderOf" | "gate">;
  /** The newest epoch that a peer is known to have. */
  readonly epochOf: (node: NodeId) => number;
  /** Stores on disk that replicas are not intact. If absent, a restart forgets that. */
  readonly syncMark?: Pick<SyncMark, "isSuspect" | "setIncomplete"> | undefined;
}

export class IntactReplicas {
  readonly #deps: IntactReplicasDeps;
  /** The replicas that are not intact, and whether a restart must remember that. */
  readonly #doubted = new Map<ReplicaLog, boolean>();
  /** The tables whose local replicas are all in `#doubted`, with a mark that survives a restart. */
  readonly #doubtedTables = new Set<TableId>();
  /** For each table whose `minInSyncReplicas` has risen, an epoch that has the new value. */
  readonly #raisedEpochs = new Map<TableId, number>();
  #tables: Topology["tables"] | undefined;
  #unsubscribe: (() => void) | undefined;
  #timer: Timer | undefined;

  /** Call this while `deps.source` still has the topology with which the node started. */
  constructor(deps: IntactReplicasDeps) {
    this.#deps = deps;
    // The sync mark does not record why a log is suspect, so assume that `minInSyncReplicas` has risen in every table.
    this.#tables = deps.syncMark?.isSuspect ? undefined : deps.source.current()?.tables;
  }

  start(): void {
    this.#unsubscribe ??= this.#deps.source.onChange(() => this.#compareTables());
    this.#compareTables();
  }

  stop(): void {
    if (this.#timer !== undefined) this.#poll();
    this.#unsubscribe?.();
    this.#timer?.cancel();
  }

  /** Called before the replica receives a snapshot. */
  noteCopy(log: ReplicaLog): void {
    if (this.#isRelevant(log) && !this.#doubted.has(log)) this.#doubt([log], false);
    if (this.#deps.source.current()?.tables.get(log.table)?.leaders === "Together") this.noteTear(log);
  }

  /** Called before the replica becomes torn, which means that the table's local slots may have only part of a transaction. */
  noteTear(log: ReplicaLog): void {
    if (this.#isRelevant(log)) this.#doubtTable(log.table);
  }

  /** The intact followers that have no link to their leader. */
  list(): ReplicaId[] {
    const { host, follower } = this.#deps;
    if (this.#unsubscribe === undefined || !this.#tables?.values().some((table) => table.minInSyncReplicas)) return [];
    const isListed = (log: ReplicaLog) =>
      this.#isRelevant(log) &&
      follower.streamOf(log.table, log.slot)?.state === "disconnected" &&
      !this.#doubted.has(log) &&
      !follower.gate.isTorn(log);
    return [...host.all()].filter(isListed).map(({ replica }) => replica);
  }

  #isRelevant({ table, replica }: ReplicaLog): boolean {
    return replica !== 0 && countAwaitedFollowers(this.#tables?.get(table)) > 0;
  }

  #compareTables(): void {
    const before = this.#tables;
    const { tables, epoch = 0 } = this.#deps.source.current() ?? {};
    this.#tables = tables;
    if (before === tables) return;
    for (const [id, table] of this.#tables ?? []) {
      // If `before` is unknown, any `minInSyncReplicas` counts as raised, because the local replicas may predate the setting.
      if (countAwaitedFollowers(table) <= countAwaitedFollowers(before?.get(id))) continue;
      this.#raisedEpochs.set(id, epoch);
      this.#doubtTable(id);
    }
  }

  #doubtTable(table: TableId): void {
    if (this.#doubtedTables.has(table)) return;
    const logs = [...this.#deps.host.all()].filter((log) => log.table === table && this.#isRelevant(log));
    if (logs.length === 0) return;
    this.#doubtedTables.add(table);
    this.#doubt(logs, true);
  }

  #doubt(logs: readonly ReplicaLog[], isDurable: boolean): void {
    if (isDurable) this.#deps.syncMark?.setIncomplete(true);
    for (const log of logs) this.#doubted.set(log, isDurable);
    this.#timer ??= every(this.#deps.clock, POLL_MS, () => this.#poll());
  }

  #poll(): void {
    for (const log of this.#doubted.keys()) {
      if (!this.#isCleared(log)) continue;
      this.#doubted.delete(log);
      this.#doubtedTables.delete(log.table);
    }
    if (!this.#doubted.values().some((isDurable) => isDurable)) this.#deps.syncMark?.setIncomplete(false);
    if (this.#doubted.size > 0) return;
    this.#raisedEpochs.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #isCleared(log: ReplicaLog): boolean {
    const { host, follower, epochOf } = this.#deps;
    if (host.find(log.table, log.slot) !== log || !this.#isRelevant(log) || log.role === "leader") return true;
    const leader = follower.leaderOf(log.table, log.slot);
    if (leader === undefined || epochOf(leader) < (this.#raisedEpochs.get(log.table) ?? 0)) return false;
    const stream = follower.streamOf(log.table, log.slot);
    return stream?.isFetch === false && (stream.isInSync || stream.keepsUp) && !follower.gate.isTorn(log);
  }
}

function countAwaitedFollowers(table: TopologyTable | undefined): number {
  return table?.consistency === "Consistent" ? 0 : (table?.minInSyncReplicas ?? 0);
}
