/**
 * What nodes said last, in memory: life, loads, positions, reports of peers, and what was granted to them.
 * Lost with the manager, and asked for again in full by the next leader. Times are monotonic milliseconds.
 */

import {
  type HeartbeatRequest,
  type NodeLoad,
  REPLICA_IN_SYNC,
  type ReplicaPosition,
} from "../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../node/meta/ids.ts";
import type { ObservedPosition } from "./core/cluster-state.ts";
import type { NodeReport } from "./failover/core/leases.ts";
import { ReplicaHistories } from "./failover/replica-histories.ts";

export interface NodeObservation extends NodeReport {
  readonly knownEpoch: number;
  readonly isReady: boolean;
  readonly load: NodeLoad | undefined;
  readonly secretIds: readonly string[] | undefined;
  /** See HeartbeatRequest. */
  readonly displacedTables: readonly string[];
  /** When a replica of it last had all that its leader has, for the first time since the node started; −Infinity: never. */
  readonly lastSyncMs: number;
}

interface Entry extends NodeObservation {
  readonly startId: string;
  readonly sequence?: number | undefined;
  /** Replicas whose positions it has reported. */
  readonly replicas: Set<ReplicaId>;
  /** Replicas that were in sync once. */
  readonly synced: Set<ReplicaId>;
  /** All positions came once. */
  readonly isComplete: boolean;
}

/** What a clock may drift while a grant runs: the granter waits longer by this share. */
const DRIFT_BOUND = 0.01;
/** A node that was silent for so long was not ready meanwhile. */
const BREAK_MS = 2000;

export class HeartbeatBook {
  readonly histories = new ReplicaHistories();
  readonly #entries = new Map<NodeId, Entry>();
  /** One map holds the positions of all nodes, because every plan and status looks up every replica. */
  readonly #positions = new Map<ReplicaId, ObservedPosition>();
  readonly #grantedUntilMs = new Map<NodeId, number>();

  /** A node registered: everything known of an earlier start is forgotten. */
  register(
    node: NodeId,
    start: { startId: string; positions: readonly ReplicaPosition[]; knownEpoch: number; nowMs: number },
  ): void {
    const known = this.#entries.get(node);
    // A late copy of a registration is older than the heartbeats since, whose positions the node will not send again.
    if (known?.startId === start.startId && known.sequence !== undefined) return;
    this.#forget(node);
    this.histories.forget(node);
    this.#entries.set(node, {
      startId: start.startId,
      lastHeardMs: start.nowMs,
      knownEpoch: start.knownEpoch,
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

  /** Takes a heartbeat; whether all of the node's positions are known now. */
  heartbeat(request: HeartbeatRequest, nowMs: number): boolean {
    const before = this.#entries.get(request.nodeId);
    const isSameStart = before?.startId === request.startId;
    // A node sends a heartbeat to several managers when the first is slow, and each passes it on.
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
      isReady: request.isReady,
      load: request.load,
      peers: request.peers,
      readySinceMs: request.isReady
        ? Math.min(nowMs, isUnbroken ? before.readySinceMs : nowMs)
        : Number.POSITIVE_INFINITY,
      keptEpoch: request.keptEpoch ?? 0,
      promises: new Map(request.promises?.map(([node, ms]) => [node, nowMs + ms * (1 + DRIFT_BOUND)])),
      suspectReplicas: request.suspectReplicas && new Set(request.suspectReplicas),
      intactReplicas: request.intactReplicas && new Set(request.intactReplicas),
      stopRecords:
        request.stopRecords &&
        new Map(
          request.stopRecords.map(({ node, startId, replicas }) => [node, { startId, replicas: new Set(replicas) }]),
        ),
      secretIds: request.secretIds,
      displacedTables: request.displacedTables ?? [],
      // A full report covers long ago, too.
      lastSyncMs: isMerged && caughtUp.length > 0 ? nowMs : (before?.lastSyncMs ?? Number.NEGATIVE_INFINITY),
      replicas: isMerged ? before.replicas : new Set(),
      synced,
      isComplete: request.isFull || (isSameStart && before.isComplete),
    };
    this.#entries.set(request.nodeId, entry);
    this.#record(request.nodeId, request.positions);
    return entry.isComplete;
  }

  /** Remembers a promise made at `nowMs` for `grantMs`, as long as the node may count on it. */
  grant(node: NodeId, grantMs: number, nowMs: number): void {
    this.#grantedUntilMs.set(node, Math.max(this.grantedUntilMs(node), nowMs + grantMs * (1 + DRIFT_BOUND) + 1));
  }

  /** When what was granted to a node has run out; −Infinity where nothing was granted. */
  grantedUntilMs(node: NodeId): number {
    return this.#grantedUntilMs.get(node) ?? Number.NEGATIVE_INFINITY;
  }

  /** Whether a node said all of its positions, and with them how it is. */
  isComplete(node: NodeId): boolean {
    return this.#entries.get(node)?.isComplete ?? false;
  }

  of(node: NodeId): NodeObservation | undefined {
    return this.#entries.get(node);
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
