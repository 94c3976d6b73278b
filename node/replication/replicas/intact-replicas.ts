/**
 * Tracks which followers are intact, in tables with `minInSyncReplicas`.
 * An intact follower may replace a leader that is down, even if the follower has restarted since it last heard from that leader.
 *
 * After any of these events, a replica is not intact until it has caught up again:
 * - The table's `minInSyncReplicas` rises or begins to apply. Earlier writes may have reached too few followers.
 *   The replica must catch up with a leader that knows the new value, because any other leader still uses the old one.
 * - The replica begins to receive a snapshot.
 * - In a `Together` table, one local slot may have missed its part of a transaction (streams/group-gate.ts).
 *
 * In a synchronous table, only the third event matters. The in-sync set proves the rest.
 *
 * Invariant: the first and the third event mark the log as suspect on disk (binlog/sync-mark.ts),
 * so they are remembered after a restart.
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
  /** The replicas that must catch up before they count as intact again. The value is true if this state must survive a restart. */
  readonly #doubted = new Map<ReplicaLog, boolean>();
  /**
   * The tables for which `#doubtTable` has nothing to do,
   * because all their local replicas are already durably marked in `#doubted`.
   */
  readonly #doubtedTables = new Set<TableId>();
  /**
   * For each table whose `minInSyncReplicas` has risen, the epoch in which this node saw the rise.
   * Catching up with a leader counts only if that leader knows this epoch.
   */
  readonly #raisedEpochs = new Map<TableId, number>();
  #tables: Topology["tables"] | undefined;
  #unsubscribe: (() => void) | undefined;
  #timer: Timer | undefined;

  /**
   * `deps.source` must still have the topology with which the node started.
   * It is the baseline for detecting a rise of `minInSyncReplicas`.
   */
  constructor(deps: IntactReplicasDeps) {
    this.#deps = deps;
    // The mark on disk does not say why the log is suspect, so assume the worst.
    // With `#tables` undefined, `#compareTables` treats `minInSyncReplicas` as having risen in every table.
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

  /** Returns the followers that are disconnected from their leader, but are intact and so may replace it. */
  list(): ReplicaId[] {
    const { host, follower } = this.#deps;
    if (this.#unsubscribe === undefined || !this.#tables?.values().some((table) => table.minInSyncReplicas)) return [];
    const isListed = (log: ReplicaLog) =>
      this.#isRelevant(log) &&
      !log.hasSetMembers &&
      follower.streamOf(log.table, log.slot)?.state === "disconnected" &&
      !this.#doubted.has(log) &&
      !follower.gate.isTorn(log);
    return [...host.all()].filter(isListed).map(({ replica }) => replica);
  }

  #isRelevant({ table, replica }: ReplicaLog): boolean {
    const settings = this.#tables?.get(table);
    return replica !== 0 && (settings?.synchrony !== undefined || countAwaitedFollowers(settings) > 0);
  }

  #compareTables(): void {
    const before = this.#tables;
    const { tables, epoch = 0 } = this.#deps.source.current() ?? {};
    this.#tables = tables;
    if (before === tables) return;
    for (const [id, table] of this.#tables ?? []) {
      // Skip tables whose `minInSyncReplicas` has not risen. An unknown previous value counts as 0, because the local replicas
      // may be older than the setting.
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
