/**
 * The latest reports of all nodes (liveness, load, log positions and peer links), and the leases granted to them.
 * They are kept in memory only, so the next leading manager asks for full reports. Times are monotonic milliseconds.
 */

import {
  type HeartbeatRequest,
  type NodeLoad,
  REPLICA_IN_SYNC,
  type ReplicaPosition,
} from "../../node/meta/api/manager-api.ts";
import type { WarmingReport } from "../../node/meta/api/warming-api.ts";
import type { NodeId, ReplicaId } from "../../node/meta/ids.ts";
import { DISK_RECOVERY_MS, type DiskSpeed } from "../../node/meta/reports/disk-speed.ts";
import type { ObservedBacklog, ObservedPosition } from "./core/cluster-state.ts";
import type { NodeReport } from "./failover/core/leases.ts";
import { ReplicaHistories } from "./failover/replica-histories.ts";

export interface NodeObservation extends NodeReport {
  readonly knownEpoch: number;
  /** Whether the node's process has reported a restored volume, even if its replicas have caught up since. */
  readonly wasRestored?: boolean | undefined;
  readonly isReady: boolean;
  readonly load: NodeLoad | undefined;
  readonly secretIds: readonly string[] | undefined;
  /** Absent if the node has reported no replay backlog. */
  readonly backlogs?: ReadonlyMap<ReplicaId, ObservedBacklog> | undefined;
  /** The reports on the node's warming orders, by id. Absent if the node can neither warm nor be warmed. */
  readonly warmings?: ReadonlyMap<string, WarmingReport> | undefined;
  /** The names of the tables whose data the node still holds, although their ids now belong to other tables. See HeartbeatRequest. */
  readonly displacedTables: readonly string[];
  /**
   * When a replica of this node last caught up with its leader, or −Infinity if none has.
   * A replica that falls behind and catches up again does not count a second time, until the node restarts.
   */
  readonly lastSyncMs: number;
}

interface Entry extends NodeObservation {
  readonly startId: string;
  readonly sequence?: number | undefined;
  /** The replicas whose log positions the node has reported. */
  readonly replicas: Set<ReplicaId>;
  /** The replicas that have been in sync at least once since the node started. */
  readonly synced: Set<ReplicaId>;
  /** Whether the node has reported the log positions of all its replicas. */
  readonly isComplete: boolean;
}

/** The assumed maximum clock drift. The manager waits longer by this fraction before it treats a lease vote as expired. */
const DRIFT_BOUND = 0.01;
/** A node that sends no heartbeat for this long has not been continuously ready, so its `readySinceMs` starts again. */
const BREAK_MS = 2000;

export class HeartbeatBook {
  readonly histories = new ReplicaHistories();
  readonly #entries = new Map<NodeId, Entry>();
  /**
   * The log positions of the replicas of all nodes. A single map keeps lookups cheap, because every planning pass and status
   * reads every replica's position.
   */
  readonly #positions = new Map<ReplicaId, ObservedPosition>();
  readonly #grantedUntilMs = new Map<NodeId, number>();

  /** Records a node's registration, and discards the reports of its previous process. */
  register(
    node: NodeId,
    start: {
      startId: string;
      positions: readonly ReplicaPosition[];
      knownEpoch: number;
      isRestored?: boolean | undefined;
      nowMs: number;
    },
  ): void {
    const known = this.#entries.get(node);
    // Ignore a delayed duplicate of the registration.
    // It would overwrite newer positions from heartbeats, which the node will not send again.
    if (known?.startId === start.startId && known.sequence !== undefined) return;
    this.#forget(node);
    this.histories.forget(node);
    this.#entries.set(node, {
      startId: start.startId,
      lastHeardMs: start.nowMs,
      knownEpoch: start.knownEpoch,
      wasRestored: start.isRestored,
      isReady: false,
      load: undefined,
      peers: [],
      readySinceMs: Number.POSITIVE_INFINITY,
      keptEpoch: 0,
      promises: new Map(),
      secretIds: undefined,
      displacedTables: [],
      lastSyncMs: Number.NEGATIVE_INFINITY,
      replicas: new Set(),
      synced: new Set(),
      isComplete: true,
    });
    this.#record(node, start.positions);
  }

  /** Records a heartbeat. Returns whether the log positions of all the node's replicas are now known. */
  heartbeat(request: HeartbeatRequest, nowMs: number): boolean {
    const before = this.#entries.get(request.nodeId);
    const isSameStart = before?.startId === request.startId;
    // Ignore duplicate and outdated heartbeats.
    // If one manager is slow, a node sends its heartbeat to others too, and each forwards it.
    if (isSameStart && (request.sequence ?? Number.POSITIVE_INFINITY) <= (before.sequence ?? 0))
      return before.isComplete;
    const isMerged = isSameStart && !request.isFull;
    if (!isMerged) this.#forget(request.nodeId);
    if (!isSameStart) this.histories.forget(request.nodeId);
    this.histories.record(request.nodeId, request, nowMs);
    const synced = isSameStart ? before.synced : new Set<ReplicaId>();
    const caughtUp = request.positions.filter(([id, , , state]) => state === REPLICA_IN_SYNC && !synced.has(id));
    for (const [id] of caughtUp) synced.add(id);
    const isUnbroken = isSameStart && nowMs - before.lastHeardMs < BREAK_MS;
    const entry: Entry = {
      startId: request.startId,
      sequence: request.sequence,
      lastHeardMs: nowMs,
      knownEpoch: request.knownEpoch,
      wasRestored: request.isRestored || (isSameStart && before.wasRestored),
      isReady: request.isReady,
      load: request.load,
      peers: request.peers,
      readySinceMs: request.isReady
        ? Math.min(nowMs, isUnbroken ? before.readySinceMs : nowMs)
        : Number.POSITIVE_INFINITY,
      keptEpoch: request.keptEpoch ?? 0,
      promises: new Map(request.promises?.map(([node, ms]) => [node, nowMs + ms * (1 + DRIFT_BOUND)])),
      suspectReplicas: request.suspectReplicas && new Set(request.suspectReplicas),
      restoreWaits: request.restoreWaits && new Map(request.restoreWaits),
      intactReplicas: request.intactReplicas && new Set(request.intactReplicas),
      unsyncedReplicas: request.unsyncedReplicas && new Map(request.unsyncedReplicas),
      stopRecords:
        request.stopRecords &&
        new Map(
          request.stopRecords.map(({ node, startId, replicas }) => [node, { startId, replicas: new Set(replicas) }]),
        ),
      backlogs:
        request.backlogs &&
        new Map(request.backlogs.map(([id, entryCount, ageMs, replayMs]) => [id, { entryCount, ageMs, replayMs }])),
      warmings: request.warmings && new Map(request.warmings.map((report) => [report.id, report])),
      secretIds: request.secretIds,
      displacedTables: request.displacedTables ?? [],
      // `lastSyncMs` is when one of the node's replicas last caught up. Only an incremental heartbeat shows that.
      // A full heartbeat also lists replicas that caught up long ago.
      lastSyncMs: isMerged && caughtUp.length > 0 ? nowMs : (before?.lastSyncMs ?? Number.NEGATIVE_INFINITY),
      replicas: isMerged ? before.replicas : new Set(),
      synced,
      isComplete: request.isFull || (isSameStart && before.isComplete),
    };
    this.#entries.set(request.nodeId, entry);
    this.#record(request.nodeId, request.positions);
    return entry.isComplete;
  }

  /** Records a lease of `grantMs` granted to the node at `nowMs`, with a margin for clock drift. */
  grant(node: NodeId, grantMs: number, nowMs: number): void {
    this.#grantedUntilMs.set(node, Math.max(this.grantedUntilMs(node), nowMs + grantMs * (1 + DRIFT_BOUND) + 1));
  }

  /** When the last lease granted to the node expires, or −Infinity if none was granted. */
  grantedUntilMs(node: NodeId): number {
    return this.#grantedUntilMs.get(node) ?? Number.NEGATIVE_INFINITY;
  }

  /** Whether the node has reported the log positions of all its replicas. */
  isComplete(node: NodeId): boolean {
    return this.#entries.get(node)?.isComplete ?? false;
  }

  of(node: NodeId): NodeObservation | undefined {
    return this.#entries.get(node);
  }

  /** The node's last verdict on its disk. It outlasts a silence, which a bad disk often causes, but not DISK_RECOVERY_MS. */
  diskSpeedOf(node: NodeId, nowMs: number): DiskSpeed | undefined {
    const entry = this.#entries.get(node);
    return entry && nowMs - entry.lastHeardMs < DISK_RECOVERY_MS ? entry.load?.diskSpeed : undefined;
  }

  positionOf(replica: ReplicaId): ObservedPosition | undefined {
    return this.#positions.get(replica);
  }

  #record(node: NodeId, positions: readonly ReplicaPosition[]): void {
    const entry = this.#entries.get(node);
    for (const [replica, term, index, state, elected] of positions) {
      this.#positions.set(replica, elected === undefined ? { term, index, state } : { term, index, state, elected });
      entry?.replicas.add(replica);
    }
  }

  #forget(node: NodeId): void {
    for (const replica of this.#entries.get(node)?.replicas ?? []) this.#positions.delete(replica);
  }
}
