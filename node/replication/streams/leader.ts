/**
 * The leading side of replication on one node: the streams to all followers of the slots that it leads.
 *
 * Invariants
 * 1. A follower gets a stream only if the topology places it on the asking node. Each follower has at most one stream.
 * 2. A stream belongs to one term. When the slot's term changes, the stream ends and the follower opens a new one.
 * 3. An idle slot costs nothing. Only writes, acknowledgements and changes cause work.
 * 4. A replica that does not lead sends entries only to a candidate whose term is at least its own (a fetch).
 *    A link has at most one fetch for each slot, so it never has more fetches than this node has replicas.
 */

import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { type NodeId, type ReplicaId, type TableId, tableId } from "../../meta/ids.ts";
import { uncountedOf } from "../../meta/topology/slot-moves.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import type {
  BinlogSyncAck,
  BinlogSyncOpen,
  BinlogSyncProbeAsk,
  LogPosition,
  SyncRefusalCode,
} from "../../wire/replication/binlog-sync.ts";
import type { SnapshotAbort, SnapshotAck, SnapshotWants } from "../../wire/replication/snapshot.ts";
import { type Channel, slotKey } from "../channel.ts";
import { CopyBackoff, type LogSample } from "../core/copy-backoff.ts";
import { type FollowerMode, FollowerTrack, progressOf } from "../core/follower-track.ts";
import { isLearnerIn } from "../core/learners.ts";
import type { WantedReplica } from "../core/replica-roles.ts";
import { Gate } from "../gate.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import { CopyThrottle } from "../snapshots/copy-throttle.ts";
import { TableOutlets } from "../table-outlet.ts";
import { BehindStreams } from "./behind-streams.ts";
import type { FollowerProgressSource, WaitTarget } from "./follower-waits.ts";
import { LeaderStream } from "./leader-stream.ts";

/** The most snapshots that are sent at once. Each one already keeps the disk and the link busy, so more would only compete. */
const MAX_SNAPSHOTS = 4;
/**
 * The size from which a slot's copy to a learner counts towards `maxConcurrentMoves`.
 * Smaller slots have their own queue, so they do not wait for large ones.
 */
const LARGE_SLOT_BYTES = 64 * 1024 * 1024;

/** The replication progress of one follower of a slot that this node leads. */
export interface FollowerLag {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
  readonly node: NodeId;
  readonly mode: FollowerMode;
  readonly isInSync: boolean;
  /** The number of entries in the leader's log that the follower has not acknowledged. */
  readonly lagEntries: number;
  readonly appendedIndex: number;
  readonly durableIndex: number;
}

export interface Follower {
  readonly replica: ReplicaId;
  readonly node: NodeId;
  readonly track: FollowerTrack;
  readonly backoff: CopyBackoff;
  stream: LeaderStream | undefined;
}

interface LedSlot {
  readonly log: ReplicaLog;
  readonly term: number;
  readonly startedAt: LogPosition;
  readonly followers: Map<ReplicaId, Follower>;
  /** The followers' tracks. Each acknowledgement reads them all. */
  tracks: readonly FollowerTrack[];
  readonly stopListening: () => void;
  onProgress: (() => void) | undefined;
}

export class ReplicationLeader implements FollowerProgressSource {
  readonly behind = new BehindStreams();
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #epoch: () => number;
  readonly #host: ReplicaFinder;
  readonly #topology: (() => Topology | undefined) | undefined;
  readonly #slots = new Map<number, LedSlot>();
  readonly #channels = new Map<Channel, Map<number, LeaderStream>>();
  /** The streams of `#channels` that are fetches, by channel and `slotKey`. */
  readonly #fetches = new Map<Channel, Map<number, LeaderStream>>();
  readonly #snapshots = new Gate(MAX_SNAPSHOTS);
  /**
   * The concurrency limits for copies to learners. They are separate from `#snapshots`, so that a follower's snapshot never waits
   * behind a throttled copy.
   */
  readonly #smallCopies = new Gate(MAX_SNAPSHOTS);
  readonly #largeCopies = new Gate(MAX_SNAPSHOTS);
  readonly #throttle: CopyThrottle;
  readonly #outlets = new TableOutlets(() => this.#topology?.());
  readonly #progressListeners = new Set<() => void>();
  #isProgressDue = false;

  /** @param deps.epoch the epoch of the topology that this node goes by. */
  constructor(deps: {
    readonly clock: Clock;
    readonly logger: Logger;
    readonly epoch: () => number;
    readonly host: ReplicaFinder;
    readonly topology?: () => Topology | undefined;
  }) {
    this.#topology = deps.topology;
    this.#clock = deps.clock;
    this.#host = deps.host;
    this.#throttle = new CopyThrottle(deps.clock, () => deps.topology?.());
    this.#logger = deps.logger;
    this.#epoch = deps.epoch;
  }

  /** The message handlers for the links that this node accepts. */
  readonly handlers = {
    binlogSyncOpen: (channel: Channel, id: number, message: BinlogSyncOpen): void => this.#open(channel, id, message),
    binlogSyncAck: (channel: Channel, _id: number, message: BinlogSyncAck): void => {
      for (const ack of message.streams) {
        const stream = this.#stream(channel, ack.stream);
        if (stream?.acknowledged(ack) === false) throw protocolError("an acknowledgement of what it was not sent");
      }
    },
    binlogSyncClose: (channel: Channel, id: number): void => this.#stream(channel, id)?.close(),
    binlogSyncProbeAsk: (channel: Channel, id: number, message: BinlogSyncProbeAsk): void =>
      this.#stream(channel, id)?.probeAsked(message),
    snapshotAck: (channel: Channel, id: number, message: SnapshotAck): void => {
      if (this.#stream(channel, id)?.snapshotAcknowledged(message.chunkCount) === false) {
        throw protocolError("an acknowledgement of chunks that it was not sent");
      }
    },
    snapshotWants: (channel: Channel, id: number, message: SnapshotWants): void => {
      if (this.#stream(channel, id)?.offerAnswered(message) === false) throw protocolError("an answer to no offer");
    },
    snapshotAbort: (channel: Channel, id: number, message: SnapshotAbort): void => {
      this.#logger.warn({ node: channel.peer, reason: message.text }, "a follower aborted a snapshot transfer");
      this.#stream(channel, id)?.close();
    },
  };

  /** Whether the peer follows or fetches any slot over this link. */
  hasStreamsOn(channel: Channel): boolean {
    return (this.#channels.get(channel)?.size ?? 0) > 0;
  }

  /** Whether the node has dialled this one, and the link is open. */
  isLinked(node: NodeId): boolean {
    return this.#channels.keys().some(({ peer }) => peer === node);
  }

  onOpen(channel: Channel): void {
    this.#channels.set(channel, new Map());
    this.#fetches.set(channel, new Map());
  }

  onClose(channel: Channel): void {
    const streams = this.#channels.get(channel);
    this.#channels.delete(channel);
    this.#fetches.delete(channel);
    for (const stream of streams?.values() ?? []) stream.close();
    this.#noteProgress();
  }

  onDrain(channel: Channel): void {
    this.#outlets.onDrain(channel);
  }

  /** Starts leading a slot in `wanted.term`, or updates its followers. `onProgress` is called only for this slot's followers. */
  lead(wanted: WantedReplica, log: ReplicaLog, onProgress?: () => void): void {
    this.#largeCopies.setLimit(this.#topology?.()?.copyLimits?.maxConcurrentMoves ?? MAX_SNAPSHOTS);
    assert(log.table === wanted.table && log.slot === wanted.slot, "a slot is led with its own log");
    const key = slotKey(wanted.table, wanted.slot);
    const before = this.#slots.get(key);
    if (before !== undefined && before.term === wanted.term && before.log === log) {
      before.onProgress = onProgress;
      this.#updateFollowers(before, wanted);
      return;
    }
    this.#end(key, "olderTerm");
    const slot: LedSlot = {
      log,
      term: wanted.term,
      startedAt: log.last,
      followers: new Map(),
      tracks: [],
      onProgress,
      stopListening: log.onWritten(() => {
        for (const follower of slot.followers.values()) {
          this.behind.note(follower, log);
          follower.stream?.pump();
        }
      }),
    };
    this.#slots.set(key, slot);
    this.#updateFollowers(slot, wanted);
  }

  /** Stops replicating a slot that this node no longer leads, and closes its followers' streams. */
  unlead(table: TableId, slot: number): void {
    this.#end(slotKey(table, slot), "notLeader");
  }

  followersOf({
    table,
    slot,
  }: Pick<ReplicaLog, "table" | "slot">): ReadonlyMap<ReplicaId, Readonly<Follower>> | undefined {
    return this.#slots.get(slotKey(table, slot))?.followers;
  }

  /** Every follower of every slot that this node leads. */
  lags(): FollowerLag[] {
    const lags: FollowerLag[] = [];
    for (const { log, followers } of this.#slots.values()) {
      for (const { replica, node, track } of followers.values()) {
        lags.push({
          table: log.table,
          slot: log.slot,
          replica,
          node,
          mode: track.mode,
          isInSync: track.isInSync,
          lagEntries: Math.max(0, log.last.index - track.appendedIndex),
          appendedIndex: track.appendedIndex,
          durableIndex: track.durableIndex,
        });
      }
    }
    return lags;
  }

  /**
   * Returns how many followers have the entry at `target.index`, or undefined if this node does not lead the slot.
   * @param only if given, only this replica is counted.
   */
  countFollowersAt(target: WaitTarget, only?: ReplicaId): number | undefined {
    const slot = this.#slots.get(slotKey(target.table, target.slot));
    if (slot === undefined) return undefined;
    // Use the newest topology to decide which followers count, even if `slot.followers` has not been updated from it yet.
    // Once this node knows an epoch, the manager assumes that acknowledgements are counted by that epoch's replicas.
    const assignment = this.#topology?.()?.assignments.get(target.table)?.[target.slot];
    const uncounted = assignment && uncountedOf(assignment);
    let count = 0;
    for (const { track, replica } of slot.followers.values()) {
      if (only === undefined ? replica === uncounted : replica !== only) continue;
      if (assignment?.replicas.some(({ id }) => id === replica) === false) continue;
      const index = target.isSynced ? track.durableIndex : track.appendedIndex;
      if (track.mode === "streaming" && index >= target.index) count++;
    }
    return count;
  }

  askFsyncs(target: WaitTarget): void {
    for (const { stream } of this.followersOf(target)?.values() ?? []) stream?.askFsync(target.index);
  }

  onProgress(changed: () => void): () => void {
    this.#progressListeners.add(changed);
    return () => this.#progressListeners.delete(changed);
  }

  #updateFollowers(slot: LedSlot, wanted: WantedReplica): void {
    const kept = new Set(wanted.others.map(({ id }) => id));
    for (const [replica, follower] of slot.followers) {
      if (kept.has(replica)) continue;
      slot.followers.delete(replica);
      follower.stream?.refuse("unknownReplica", "the replica was removed");
    }
    for (const { id, node } of wanted.others) {
      if (!slot.followers.has(id)) {
        slot.followers.set(id, {
          replica: id,
          node,
          track: new FollowerTrack(),
          backoff: new CopyBackoff(),
          stream: undefined,
        });
      }
    }
    slot.tracks = Array.from(slot.followers.values(), ({ track }) => track);
    this.#reportProgress(slot);
  }

  #end(key: number, code: SyncRefusalCode): void {
    const slot = this.#slots.get(key);
    if (slot === undefined) return;
    this.#slots.delete(key);
    slot.stopListening();
    for (const follower of slot.followers.values()) {
      follower.stream?.refuse(code, "the leadership of the slot has changed");
      assert(follower.stream === undefined, "a stream ends with its term");
    }
    // Keep the log entries that some follower still lacks. If the next leader lacks them too, they must be saved as lost writes.
    // They are released once this log is known to match the next leader's.
    const { needFrom } = progressOf(slot.tracks);
    slot.log.setFollowerProgress({ ...progressOf([]), needFrom });
    this.#noteProgress();
  }

  #open(channel: Channel, id: number, message: BinlogSyncOpen): void {
    const streams = this.#channels.get(channel);
    if (streams === undefined) throw protocolError("a message on a link that is not open");
    if (streams.has(id)) throw protocolError(`a second BinlogSyncOpen on stream ${id}`);
    if (message.isFetch) {
      this.#give(channel, streams, { id, message });
      return;
    }
    const slot = this.#slots.get(slotKey(tableId(message.table), message.slot));
    const refusal = this.#refusalOf(channel, slot, message);
    if (refusal !== undefined || slot === undefined) {
      this.#refuse(channel, id, { code: refusal ?? "notLeader", term: slot?.term ?? 0, message });
      return;
    }
    const follower = slot.followers.get(message.replica as ReplicaId) as Follower;
    follower.stream?.close();
    assert(follower.stream === undefined, "a follower has one stream at a time");
    const placement = { table: slot.log.table, slot: slot.log.slot, replica: follower.replica };
    const isLearner = () => isLearnerIn(this.#topology?.(), placement);
    const copies = slot.log.sizeBytes < LARGE_SLOT_BYTES ? this.#smallCopies : this.#largeCopies;
    const stream = new LeaderStream({
      id,
      outlet: this.#outlets.of(channel, slot.log.table),
      log: slot.log,
      term: slot.term,
      startedAt: slot.startedAt,
      epoch: this.#epoch(),
      track: follower.track,
      snapshots: this.#snapshots,
      retries: { backoff: follower.backoff, clock: this.#clock, sample: () => this.#sampleLog(slot.log) },
      learner: isLearner() ? { copies, throttle: this.#throttle, isStill: isLearner } : undefined,
      onProgress: () => {
        this.behind.note(follower, slot.log);
        if (follower.track.isInSync) follower.backoff.noteInSync();
        if (follower.track.mode === "disconnected" && follower.stream === stream) {
          follower.stream = undefined;
          this.#channels.get(channel)?.delete(id);
        }
        this.#reportProgress(slot);
      },
    });
    follower.stream = stream;
    streams.set(id, stream);
    stream.open(message);
  }

  #sampleLog({ nodeLogUse, last }: ReplicaLog): LogSample {
    const bandwidthMiBps = this.#topology?.()?.copyLimits?.bandwidthMiBps ?? Number.POSITIVE_INFINITY;
    return { ...nodeLogUse, atMs: this.#clock.monotonicMs(), lastIndex: last.index, bandwidthMiBps };
  }

  /** Serves a fetch: streams a local replica's entries to a candidate. */
  #give(channel: Channel, streams: Map<number, LeaderStream>, open: { id: number; message: BinlogSyncOpen }): void {
    const { id, message } = open;
    const log = this.#host.find(tableId(message.table), message.slot);
    if (log === undefined || log.role === "leader" || log.term > message.term) {
      const code = log === undefined ? "noSuchSlot" : log.term > message.term ? "olderTerm" : "behind";
      this.#refuse(channel, id, { code, term: log?.term ?? 0, message });
      return;
    }
    const key = slotKey(log.table, log.slot);
    const fetches = this.#fetches.get(channel);
    fetches?.get(key)?.close();
    assert(!fetches?.has(key), "a link has one fetch for each slot");
    const track = new FollowerTrack();
    const stream = new LeaderStream({
      id,
      outlet: this.#outlets.of(channel, log.table),
      log,
      term: message.term,
      startedAt: undefined,
      epoch: this.#epoch(),
      track,
      snapshots: this.#snapshots,
      onProgress: () => {
        if (track.mode !== "disconnected") return;
        this.#channels.get(channel)?.delete(id);
        if (fetches?.get(key) === stream) fetches.delete(key);
      },
    });
    streams.set(id, stream);
    fetches?.set(key, stream);
    stream.open(message);
  }

  #refuse(
    channel: Channel,
    id: number,
    why: { readonly code: SyncRefusalCode; readonly term: number; readonly message: BinlogSyncOpen },
  ): void {
    const { code, term, message } = why;
    const text = `the replica ${message.replica} of slot ${message.slot} cannot follow here`;
    channel.send("binlogSyncRefused", id, { code, epoch: this.#epoch(), term, text });
  }

  #refusalOf(channel: Channel, slot: LedSlot | undefined, message: BinlogSyncOpen): SyncRefusalCode | undefined {
    if (slot === undefined || slot.log.role !== "leader") return "notLeader";
    if (message.term < slot.term) return "olderTerm";
    if (message.term > slot.term) return "behind";
    const follower = slot.followers.get(message.replica as ReplicaId);
    return follower === undefined || follower.node !== channel.peer ? "unknownReplica" : undefined;
  }

  #stream(channel: Channel, id: number): LeaderStream | undefined {
    return this.#channels.get(channel)?.get(id);
  }

  #reportProgress(slot: LedSlot): void {
    slot.log.setFollowerProgress(progressOf(slot.tracks));
    slot.onProgress?.();
    this.#noteProgress();
  }

  /** Notifies the progress listeners, once for all acknowledgements that arrived together. */
  #noteProgress(): void {
    if (this.#isProgressDue || this.#progressListeners.size === 0) return;
    this.#isProgressDue = true;
    queueMicrotask(() => {
      this.#isProgressDue = false;
      for (const changed of [...this.#progressListeners]) changed();
    });
  }
}
