/**
 * Creates, opens, finds and drops the replicas of this node (the port ReplicaHost).
 * Invariants:
 * - A new replica is durably recorded in the log before the database knows it.
 * - A replica's removal is recorded in the log before its data is dropped.
 * So after a crash, the log decides which replicas exist.
 */

import { assert } from "../../base/assert.ts";
import type { HashKey } from "../../base/bytes/hash.ts";
import { nextTurn } from "../../base/clock.ts";
import { OperatingError } from "../../base/errors.ts";
import type { SlotPositionRecord } from "../../binlog/local-record.ts";
import type { SlotLog } from "../../binlog/log-index.ts";
import type { RetentionSlot } from "../../binlog/retention.ts";
import type { Engine } from "../../engine/engine.ts";
import type { SlotSpace } from "../../engine/slot-space.ts";
import type { ReplicaId, TableId } from "../../meta/ids.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Shards } from "../shards.ts";
import { SlotData } from "../slot-data.ts";
import { SlotShard } from "../slot-shard.ts";
import type { Leaderships } from "./leaderships.ts";
import type { Lease } from "./lease.ts";
import type { LogHistory } from "./log-history.ts";
import type { IndexedTables, LogSync, ReplicaHost, ReplicaPlacement } from "./replica-host.ts";
import { ReplicaWarming } from "./replica-warming.ts";
import { SlotReplica, type SlotReplicaDeps } from "./slot-replica.ts";

const START = { term: 0, index: 0, crc: 0 };
const NO_REPLICA = 0 as ReplicaId;

export interface SlotHostDeps extends SlotReplicaDeps {
  readonly engine: Engine;
  readonly history: LogHistory;
  readonly node: ShardNode;
  readonly shards: Shards;
  /** The hash key of a table; undefined where the node does not know the table. */
  readonly hashKeyOf: (table: TableId) => HashKey | undefined;
  /** Whether a table has an ordered index, as known at startup. `switchIndexes` overrides this later. */
  readonly hasOrderedKeys?: ((table: TableId) => boolean) | undefined;
  /** Whether a table has `keyCount: Approximate`. */
  readonly isApproximate?: ((table: TableId) => boolean) | undefined;
}

export class SlotHost implements ReplicaHost {
  readonly warming: ReplicaWarming;
  readonly logSync: LogSync;
  readonly #deps: SlotHostDeps;
  readonly #replicas = new Map<SlotShard, SlotReplica>();
  /** The recovered logs of slots whose table is unknown. They stay untouched until the table is known. */
  #closed: readonly SlotLog[] = [];
  #indexedTables: IndexedTables | undefined;

  constructor(deps: SlotHostDeps) {
    this.#deps = deps;
    this.warming = new ReplicaWarming(deps);
    this.logSync = {
      requestEnd: () => deps.shards.requestEnd(),
      sync: () => deps.node.log.syncer.syncForReply(),
      syncLate: () => deps.node.log.syncer.syncLate(),
    };
  }

  get lease(): Lease {
    return this.#deps.node.lease;
  }

  get leaderships(): Leaderships {
    return this.#deps.node.leaderships;
  }

  get history(): LogHistory {
    return this.#deps.history;
  }

  find(table: TableId, slot: number): SlotReplica | undefined {
    const shard = this.#deps.shards.find(table, slot);
    return shard && this.#replicas.get(shard);
  }

  all(): Iterable<SlotReplica> {
    return this.#replicas.values();
  }

  /** The number of recovered replicas that are not open yet, because the node does not know their table. */
  get closedCount(): number {
    return this.#closed.length;
  }

  /** Opens the replicas that recovery found. Their roles are not known yet. */
  openRecovered(): void {
    this.#closed = [...this.#deps.node.log.index.slots()];
    this.openKnown();
  }

  openKnown(): void {
    this.#closed = this.#closed.filter((log) => {
      const hashKey = this.#deps.hashKeyOf(log.table);
      if (hashKey !== undefined) this.#open(log, hashKey);
      return hashKey === undefined;
    });
  }

  switchIndexes(tables: IndexedTables): void {
    this.#indexedTables = tables;
    const { engine } = this.#deps;
    for (const { table, slot } of this.#replicas.keys()) {
      const space = engine.slot(table, slot);
      if (space !== undefined) this.#switchIndex(table, space);
    }
  }

  /**
   * Enables or removes a slot's ordered index. Until `switchIndexes` has given the table's current setting, no index is removed,
   * because the topology that was read at startup may be outdated.
   */
  #switchIndex(id: TableId, space: SlotSpace): void {
    const { engine, hasOrderedKeys } = this.#deps;
    const table = this.#indexedTables?.get(id);
    if (table !== undefined) engine.indexes.set(space, table.orderedKeys === true);
    else if (hasOrderedKeys?.(id)) engine.indexes.set(space, true);
  }

  /** Finishes drops that a crash interrupted: deletes the data of slots that have no replica in the log. */
  async dropLeftovers(): Promise<void> {
    const { engine, node } = this.#deps;
    for (const { table, slot } of [...engine.storedSlots(), ...engine.incoming.owners()]) {
      if (node.log.index.find(table, slot) === undefined) await engine.dropSlot(table, slot);
    }
  }

  async create(placements: readonly ReplicaPlacement[]): Promise<void> {
    const { node, shards } = this.#deps;
    const { failedTurnCount } = shards;
    const created: SlotReplica[] = [];
    for (const { table, slot, replica } of placements) {
      assert(node.log.index.find(table, slot) === undefined, "a slot has at most one replica on a node");
      const hashKey = this.#deps.hashKeyOf(table);
      assert(hashKey !== undefined, "a replica is made of a table that the node knows");
      const log = node.log.slot(table, slot, replica);
      node.log.writer.appendPosition(log, replica, START);
      const made = this.#open(log, hashKey);
      made.becomeFollower(0);
      created.push(made);
    }
    shards.requestEnd();
    await this.#written();
    if (shards.failedTurnCount !== failedTurnCount) {
      for (const { shard } of created) this.#forget(shard);
      throw new OperatingError("ReplicaNotMade", "cannot record the new replicas in the binlog; retrying");
    }
    await node.log.syncer.sync();
  }

  async drop(placements: readonly ReplicaPlacement[]): Promise<void> {
    const { engine, shards } = this.#deps;
    const dropped = placements.filter(({ table, slot, replica }) => this.find(table, slot)?.replica === replica);
    const closed = dropped.map(({ table, slot }) => {
      const shard = shards.find(table, slot) as SlotShard;
      shard.close();
      return shard.log;
    });
    await this.#logDropped(closed);
    for (const { table, slot } of dropped) {
      const shard = shards.find(table, slot);
      if (shard === undefined) continue;
      // If this fails, the replica stays registered, so the drop is retried.
      await engine.dropSlot(table, slot);
      this.#forget(shard);
    }
  }

  async dropUnknown(isDeleted: (table: TableId) => boolean): Promise<number> {
    const { engine, node } = this.#deps;
    const gone = this.#closed.filter(({ table }) => isDeleted(table));
    if (gone.length === 0) return 0;
    await this.#logDropped(gone);
    for (const log of gone) {
      // If this fails, the log stays in `#closed`, so the drop is retried.
      await engine.dropSlot(log.table, log.slot);
      node.log.index.remove(log);
      this.#closed = this.#closed.filter((other) => other !== log);
    }
    return gone.length;
  }

  /** Logs, durably, that these replicas are dropped. */
  async #logDropped(logs: readonly SlotLog[]): Promise<void> {
    const { node, shards } = this.#deps;
    const { failedTurnCount } = shards;
    for (const log of logs) {
      node.log.writer.appendPosition(log, NO_REPLICA, START);
      node.log.raftStates.remove(log.table, log.slot);
    }
    shards.requestEnd();
    await this.#written();
    if (shards.failedTurnCount !== failedTurnCount) {
      throw new OperatingError("ReplicaNotDropped", "cannot record the dropped replicas in the binlog; retrying");
    }
    await node.log.syncer.sync();
  }

  /**
   * Yields the log positions of replicas that have no record in the database yet, or are not open.
   * Each new binlog segment repeats these positions, so that they survive the deletion of older segments.
   */
  *unstoredPositions(): Iterable<SlotPositionRecord> {
    const { engine, shards } = this.#deps;
    for (const { log } of shards.all()) {
      const space = engine.slot(log.table, log.slot);
      if (space === undefined || log.replica === NO_REPLICA || engine.durableIndex(space) > 0) continue;
      const { table, slot, replica, term, index, crc } = log;
      yield { table, slot, replica, term, index, crc };
    }
    for (const { table, slot, replica, term, index, crc } of this.#closed) {
      yield { table, slot, replica, term, index, crc };
    }
  }

  /** Yields, for each slot, the indexes from which the log must be retained. */
  *retention(isArchived?: (table: TableId) => boolean): Iterable<RetentionSlot> {
    const { engine, shards } = this.#deps;
    for (const shard of shards.all()) {
      const space = engine.slot(shard.table, shard.slot);
      const durableIndex = space ? engine.durableIndex(space) : 0;
      const { log, followersNeedFrom, copiesNeedFrom } = shard;
      const archiveNeedsFrom = isArchived?.(shard.table) ? shard.archiveNeedsFrom : undefined;
      yield { log, durableIndex, followersNeedFrom, copiesNeedFrom, archiveNeedsFrom };
    }
    const none = { followersNeedFrom: Number.POSITIVE_INFINITY, copiesNeedFrom: Number.POSITIVE_INFINITY };
    for (const log of this.#closed) yield { log, durableIndex: 0, ...none };
  }

  #open(log: SlotLog, hashKey: HashKey): SlotReplica {
    const { engine, node, shards } = this.#deps;
    const isApproximate = this.#deps.isApproximate?.(log.table);
    const space = engine.openSlot({ table: log.table, slot: log.slot, hashKey, isApproximate }, log.replica);
    this.#switchIndex(log.table, space);
    const data = new SlotData(engine, space);
    const shard = new SlotShard(node, log, { data, state: data.state });
    const replica = new SlotReplica(shard, this.#deps);
    this.#replicas.set(shard, replica);
    shards.add(shard);
    return replica;
  }

  #forget(shard: SlotShard): void {
    const { shards, node, engine } = this.#deps;
    shard.close();
    this.#replicas.get(shard)?.standby.interrupt();
    shards.remove(shard);
    this.#replicas.delete(shard);
    node.log.index.remove(shard.log);
    engine.closeSlot(shard.table, shard.slot);
  }

  /** Resolves when the current turn has ended. */
  async #written(): Promise<void> {
    const { log } = this.#deps.node;
    while (log.writer.hasUnwritten) await nextTurn();
  }
}
