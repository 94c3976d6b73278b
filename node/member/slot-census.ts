/**
 * Adds up, by table, the size and the lag of the slots that this node leads, and finds the expiry lag of all its replicas.
 * A node may hold many thousands of replicas, so the census runs in steps between commands.
 * A slot that changes its role meanwhile may be counted in either role.
 */

import type { Clock } from "../base/clock.ts";
import type { Durations } from "../base/durations.ts";
import type { Steps } from "../base/steps.ts";
import type { TableId } from "../meta/ids.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { Consensus, ConsensusStatistics } from "../replication/consensus/consensus.ts";
import type { FollowerTrack } from "../replication/core/follower-track.ts";
import { LagMarks } from "../replication/core/lag-marks.ts";
import { isLearnerIn } from "../replication/core/learners.ts";
import type { ReplicationLeader } from "../replication/streams/leader.ts";
import type { SlotReplica } from "../shard/replica/slot-replica.ts";
import { measureExpiryLagMs, type WatchedPlane } from "./expiry-watch.ts";

export const STEP_REPLICAS = 512;

/**
 * Totals for the slots of one table that this node leads.
 * The lag excludes learners, because they are expected to lag during a move.
 */
export class LedSlots {
  slotCount = 0;
  keyCount = 0;
  sizeBytes = 0;
  /** The number of entries that each slot's slowest follower lacks, summed over the slots. */
  lagEntries = 0;
  /** The longest time that a follower has lacked an entry. Its precision is the interval between censuses (see LagMarks). */
  lagMs = 0;
  outOfSyncFollowers = 0;
  uncommittedEntries = 0;
  /** The age of the oldest uncommitted entry. */
  commitLagMs = 0;
  /** `orderedSlots` counts the slots that should have an ordered index. `unindexedSlots` counts those whose index is incomplete. */
  orderedSlots = 0;
  unindexedSlots = 0;

  add(other: LedSlots): void {
    this.slotCount += other.slotCount;
    this.keyCount += other.keyCount;
    this.sizeBytes += other.sizeBytes;
    this.lagEntries += other.lagEntries;
    this.lagMs = Math.max(this.lagMs, other.lagMs);
    this.outOfSyncFollowers += other.outOfSyncFollowers;
    this.uncommittedEntries += other.uncommittedEntries;
    this.commitLagMs = Math.max(this.commitLagMs, other.commitLagMs);
    this.orderedSlots += other.orderedSlots;
    this.unindexedSlots += other.unindexedSlots;
  }
}

export class Census {
  /** Totals over the slots that this node leads, by table. A table is absent if the node leads none of its slots. */
  readonly tables = new Map<TableId, LedSlots>();
  /** The longest expiry lag of each table's replicas. A table is absent if nothing is due. */
  readonly expiryLagsMs = new Map<TableId, number>();
  replicaCount = 0;
  leadingCount = 0;
  /** The lag of all followers, including learners. */
  followersLagEntries = 0;
  /** Statistics of the consistent tables' consensus groups. Undefined on a standalone node. */
  consensus: ConsensusStatistics | undefined;

  ledOf(table: TableId): LedSlots {
    const led = this.tables.getOrInsertComputed(table, () => new LedSlots());
    return led;
  }
}

export interface SlotCensusDeps extends WatchedPlane {
  readonly clock: Clock;
  /** The source of follower lag and consensus statistics. Undefined on a standalone node. */
  readonly replication:
    | {
        readonly leader: Pick<ReplicationLeader, "followersOf">;
        readonly consensus: Pick<Consensus, "measure">;
        commitDurationsOf(table: TableId): Durations | undefined;
      }
    | undefined;
  readonly topology: () => Topology | undefined;
}

export class SlotCensus {
  readonly #deps: SlotCensusDeps;
  /** The lag history of each follower that lagged at the last census. */
  readonly #marks = new WeakMap<FollowerTrack, LagMarks>();

  constructor(deps: SlotCensusDeps) {
    this.#deps = deps;
  }

  *take(): Steps<Census> {
    const { clock, replicas, engine, replication } = this.#deps;
    const census = new Census();
    let nowMs = clock.monotonicMs();
    for (const replica of replicas.all()) {
      if (replica.role === "leader") this.#countLeader(census, replica, nowMs);
      const lagMs = measureExpiryLagMs(engine, replica);
      if (lagMs > (census.expiryLagsMs.get(replica.table) ?? 0)) census.expiryLagsMs.set(replica.table, lagMs);
      if (++census.replicaCount % STEP_REPLICAS !== 0) continue;
      yield;
      nowMs = clock.monotonicMs();
    }
    if (replication === undefined) return census;
    census.consensus = yield* replication.consensus.measure((table, entryCount, lagMs) => {
      const led = census.ledOf(table);
      led.uncommittedEntries += entryCount;
      led.commitLagMs = Math.max(led.commitLagMs, lagMs);
    });
    return census;
  }

  #countLeader(census: Census, leader: SlotReplica, nowMs: number): void {
    const { table, slot, shard } = leader;
    const led = census.ledOf(table);
    census.leadingCount++;
    led.slotCount++;
    led.keyCount += shard.recordCount;
    led.sizeBytes += shard.data.usedBytes;
    const { indexedShare } = shard.data;
    if (indexedShare !== undefined) led.orderedSlots++;
    if (indexedShare !== undefined && indexedShare < 1) led.unindexedSlots++;
    const lastIndex = leader.last.index;
    let mostEntries = 0;
    for (const { replica, track } of this.#deps.replication?.leader.followersOf(leader)?.values() ?? []) {
      const lagEntries = Math.max(0, lastIndex - track.appendedIndex);
      census.followersLagEntries += lagEntries;
      if (lagEntries === 0) this.#marks.delete(track);
      if (lagEntries === 0 && track.isInSync) continue;
      if (isLearnerIn(this.#deps.topology(), { table, slot, replica })) continue;
      if (!track.isInSync) led.outOfSyncFollowers++;
      if (lagEntries === 0) continue;
      const marks = this.#marks.getOrInsertComputed(track, () => new LagMarks());
      led.lagMs = Math.max(led.lagMs, marks.measure(lastIndex, track.appendedIndex, nowMs));
      mostEntries = Math.max(mostEntries, lagEntries);
    }
    led.lagEntries += mostEntries;
  }
}
