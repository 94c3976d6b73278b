/**
 * Tracks the suspect replicas. Their logs may lack entries that they acknowledged,
 * because the node did not stop cleanly (binlog/sync-mark.ts).
 * Only synchronous tables and those with `minInSyncReplicas` rely on those acknowledgements, so only their replicas are tracked.
 * On a volume that was restored from a snapshot, they may lack synced entries too. They are then also *restored*, and those of all
 * tables are tracked, except consistent ones (consensus/abstentions.ts).
 *
 * Invariants
 * 1. A replica stays suspect until it has led, or has caught up with a leader. That must happen in the slot's current term or a
 *    later one, according to a topology that a manager has confirmed since the restart.
 * 2. The mark on disk is cleared only when no replica is suspect, so the suspicion survives another restart.
 * 3. The file `restored` stays until no replica is suspect, and the entries that they have fetched are synced.
 */

import { type Clock, every, type Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { SyncMark } from "../../binlog/sync-mark.ts";
import type { NodeId, ReplicaId } from "../../meta/ids.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { ReplicaHost } from "../../shard/replica/replica-host.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { type WantedReplica, wantedReplicas } from "../core/replica-roles.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import type { ReplicationFollower } from "../streams/follower.ts";

const POLL_MS = 50;

export interface SuspectReplicasDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly source: TopologySource;
  readonly host: ReplicaFinder & Pick<ReplicaHost, "history" | "logSync">;
  readonly follower: Pick<ReplicationFollower, "streamOf">;
  readonly manager: Pick<ManagerPort, "keptAtStart">;
  /** The mark on disk that shows whether logs may have lost unsynced entries. If absent, no log is suspect. */
  readonly syncMark?: Pick<SyncMark, "isSuspect" | "clearSuspicion"> | undefined;
}

export class SuspectReplicas {
  readonly #deps: SuspectReplicasDeps;
  /** The last term in which a replica had all of its leader's log. */
  readonly #caughtUpTerms = new Map<ReplicaId, number>();
  readonly #cleared = new Set<ReplicaId>();
  #suspects = new Map<ReplicaId, WantedReplica>();
  #topology: Topology | undefined;
  #timer: Timer | undefined;
  #isRestored: boolean;

  constructor(deps: SuspectReplicasDeps) {
    this.#deps = deps;
    this.#isRestored = deps.host.history.isRestored;
  }

  start(): void {
    const { clock, logger } = this.#deps;
    if (!this.#hasDoubts) return;
    this.#timer = every(clock, POLL_MS, () => this.#poll());
    const replicas = this.#current().size;
    if (replicas === 0) return;
    logger.warn(
      { replicas },
      this.#isRestored
        ? "the volume was restored: its replicas lead only after they have fetched the later writes from the other replicas"
        : "the node did not stop cleanly, so its log may lack unsynced entries: its followers cannot take over until they have caught up",
    );
  }

  stop(): void {
    this.#timer?.cancel();
  }

  has(replica: ReplicaId): boolean {
    return this.#current().has(replica);
  }

  /** @param replica undefined for a replica that this node has not created yet. The volume may have had it after the snapshot. */
  isRestored(replica: ReplicaId | undefined): boolean {
    return this.#isRestored && (replica === undefined || this.has(replica));
  }

  /**
   * Like `has`, for a replica that is about to lead. A synchronous leader syncs each write before it acknowledges it.
   * So its log is whole if it has an entry of its own term as leader, and the managers have named no other leader since.
   */
  hasCandidate({ table, slot, replica, term }: WantedReplica, { last }: ReplicaLog): boolean {
    if (!this.has(replica)) return false;
    const before = this.#deps.manager.keptAtStart?.assignments.get(table)?.[slot];
    const leader = before?.replicas[before.leader];
    const hasLed = leader?.id === replica && leader.isSetMember && before?.term === last.term;
    return !(hasLed && term <= last.term + 1 && this.#deps.source.isConfirmed && !this.#isRestored);
  }

  list(): ReplicaId[] {
    return [...this.#current().keys()];
  }

  get #hasDoubts(): boolean {
    return this.#isRestored || this.#deps.syncMark?.isSuspect === true;
  }

  #current(): ReadonlyMap<ReplicaId, WantedReplica> {
    const { source, self } = this.#deps;
    const topology = source.current();
    if (this.#hasDoubts && topology !== undefined && topology !== this.#topology) {
      const suspects = wantedReplicas(topology, self).filter(
        ({ replica, isConfirming, minInSyncReplicas, isConsistent }) =>
          (isConfirming || minInSyncReplicas > 0 || (this.#isRestored && !isConsistent)) && !this.#cleared.has(replica),
      );
      this.#topology = topology;
      this.#suspects = new Map(suspects.map((one) => [one.replica, one]));
    }
    return this.#suspects;
  }

  #poll(): void {
    const { source, syncMark, host, logger } = this.#deps;
    for (const [replica, wanted] of this.#current()) {
      const term = this.#findCaughtUpTerm(wanted);
      if (term !== undefined) this.#caughtUpTerms.set(replica, term);
      // Only a confirmed topology clears a replica. The stored topology may name a leader that was replaced, and that itself
      // lacks the later writes.
      if (!source.isConfirmed || (this.#caughtUpTerms.get(replica) ?? 0) < wanted.term) continue;
      this.#cleared.add(replica);
      this.#suspects.delete(replica);
    }
    if (!source.isConfirmed || this.#suspects.size > 0) return;
    syncMark?.clearSuspicion();
    this.stop();
    if (!this.#isRestored) return;
    this.#isRestored = false;
    // The rejection can be ignored, because a failed sync stops the node anyway.
    host.logSync.sync().then(
      () => host.history.setLoss("entries", false, logger),
      () => undefined,
    );
  }

  #findCaughtUpTerm({ table, slot, replica }: WantedReplica): number | undefined {
    const log = this.#deps.host.find(table, slot);
    if (log?.replica !== replica) return undefined;
    if (log.role === "leader") return log.term;
    const stream = this.#deps.follower.streamOf(table, slot);
    return stream?.isFetch === false && (stream.isInSync || stream.keepsUp) ? stream.term : undefined;
  }
}
