/**
 * Tracks the suspect replicas. Their logs may lack entries that they acknowledged,
 * because the machine went down before a sync (binlog/sync-mark.ts).
 * Only tables with `minInSyncReplicas` rely on those acknowledgements, so only their replicas are tracked.
 *
 * Invariants
 * 1. A replica stays suspect until it has led, or has caught up with a leader. That must happen in the slot's current term or a
 *    later one, according to a topology that a manager has confirmed since the restart.
 * 2. The mark on disk is cleared only when no replica is suspect, so the suspicion survives another restart.
 */

import { type Clock, every, type Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { SyncMark } from "../../binlog/sync-mark.ts";
import type { NodeId, ReplicaId } from "../../meta/ids.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import { type WantedReplica, wantedReplicas } from "../core/replica-roles.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import type { ReplicationFollower } from "../streams/follower.ts";

const POLL_MS = 50;

export interface SuspectReplicasDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly source: TopologySource;
  readonly host: ReplicaFinder;
  readonly follower: Pick<ReplicationFollower, "streamOf">;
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

  constructor(deps: SuspectReplicasDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { syncMark, clock, logger } = this.#deps;
    if (!syncMark?.isSuspect) return;
    this.#timer = every(clock, POLL_MS, () => this.#poll());
    const replicas = this.#current().size;
    if (replicas === 0) return;
    logger.warn(
      { replicas },
      "the machine restarted before the log was synced: replicas do not count toward minInSyncReplicas in a failover until they have caught up",
    );
  }

  stop(): void {
    this.#timer?.cancel();
  }

  has(replica: ReplicaId): boolean {
    return this.#current().has(replica);
  }

  list(): ReplicaId[] {
    return [...this.#current().keys()];
  }

  #current(): ReadonlyMap<ReplicaId, WantedReplica> {
    const { source, self, syncMark } = this.#deps;
    const topology = source.current();
    if (syncMark?.isSuspect && topology !== undefined && topology !== this.#topology) {
      const suspects = wantedReplicas(topology, self).filter(
        ({ table, replica }) => topology.tables.get(table)?.minInSyncReplicas && !this.#cleared.has(replica),
      );
      this.#topology = topology;
      this.#suspects = new Map(suspects.map((one) => [one.replica, one]));
    }
    return this.#suspects;
  }

  #poll(): void {
    const { source, syncMark } = this.#deps;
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
  }

  #findCaughtUpTerm({ table, slot, replica }: WantedReplica): number | undefined {
    const log = this.#deps.host.find(table, slot);
    if (log?.replica !== replica) return undefined;
    if (log.role === "leader") return log.term;
    const stream = this.#deps.follower.streamOf(table, slot);
    return stream?.isFetch === false && (stream.isInSync || stream.keepsUp) ? stream.term : undefined;
  }
}
