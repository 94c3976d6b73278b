/**
 * The follower side of replication on one node. Each local follower has one stream,
 * on this node's outgoing link to the slot's leader.
 *
 * Invariants
 * 1. A stream id is never reused on a channel, so a late message for a closed stream is ignored.
 * 2. The acknowledgements of all streams on a channel are sent together, once per turn.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { CopyReport } from "../../meta/api/moves-api.ts";
import type { NodeId, ReplicaId, TableId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { type BehindStream, STREAM_ENDED } from "../../wire/heartbeat.ts";
import type {
  BinlogSync,
  BinlogSyncProbe,
  BinlogSyncRefused,
  FsyncAsk,
  StreamAck,
} from "../../wire/replication/binlog-sync.ts";
import type { Commits } from "../../wire/replication/consensus.ts";
import type {
  SnapshotAbort,
  SnapshotBegin,
  SnapshotChunk,
  SnapshotEnd,
  SnapshotOffer,
} from "../../wire/replication/snapshot.ts";
import { type Channel, slotKey } from "../channel.ts";
import { CopyTotals } from "../core/copy-progress.ts";
import { type HeartbeatAnswer, NO_ANSWER } from "../core/leader-end.ts";
import { type FollowerState, FollowerStream, type FollowerStreamHost } from "./follower-stream.ts";
import { GroupGate } from "./group-gate.ts";

export interface ReplicationFollowerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** A number in [0, 1), for the jitter. */
  readonly random: () => number;
  readonly epoch: () => number;
  /** Runs a function once, after the other work of this turn. */
  readonly defer: (run: () => void) => void;
  /** Called when entries were saved as lost writes, because the leader does not have them. `path` is their file. */
  readonly onLost: (log: ReplicaLog, count: number, path: string | undefined) => void;
  readonly findLog: (table: TableId, slot: number) => ReplicaLog | undefined;
  /** Whether a table's transactions can span slots, as in a `Together` table. Defaults to false. */
  readonly wantsTogether?: (table: TableId) => boolean;
  /** Returns the slots that have the same leader as this one in the topology, including itself. */
  readonly listSiblings?: (table: TableId, slot: number) => readonly number[];
  /** Returns when a node last answered, in monotonic ms. Defaults to the current time. */
  readonly heardMs?: (node: NodeId) => number | undefined;
  /** Whether the replica is a learner. Defaults to false. */
  readonly isLearner?: (log: ReplicaLog) => boolean;
  /** Called when a local learner has caught up with its leader. */
  readonly onLearned?: () => void;
  /** Called before the replica receives a snapshot. */
  readonly onCopy?: (log: ReplicaLog) => void;
  /** Called when local slots of the replica's table become torn, which means that they may have only part of a transaction. */
  readonly onTear?: (log: ReplicaLog) => void;
}

/** The replication progress of one follower on this node. */
export interface FollowingStatus {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
  readonly leader: NodeId;
  readonly state: FollowerState;
  readonly isInSync: boolean;
  /** Whether the replica is streaming, and lags behind its leader by at most `KEEP_UP_MS` (follower-stream.ts). */
  readonly keepsUp: boolean;
  readonly isLearner: boolean;
  /** Whether the replica is a learner that has not yet synced the log with which it caught up. */
  readonly isCopyUnsynced: boolean;
  /** Whether the replica may lack its part of a transaction that another local slot has (group-gate.ts). */
  readonly isTorn: boolean;
  /** Entries that the leader is known to have and this replica has not applied. */
  readonly lagEntries: number;
  /**
   * When a leader is last known to have had no entry that the replica lacks, in monotonic ms. −Infinity if never in this process.
   */
  readonly wholeMs: number;
  /**
   * When the supposed leader began to refuse this replica's streams with `notLeader`, in monotonic ms.
   * Undefined after any other answer.
   */
  readonly unledSinceMs: number | undefined;
}

/** The node from which a replica receives entries. */
interface FollowedNode {
  readonly node: NodeId;
  /** Whether the replica is a candidate that fetches newer entries from `node`, which is not the leader. */
  readonly isFetch: boolean;
}

interface Peer {
  readonly node: NodeId;
  channel: Channel | undefined;
  /** The streams of the local replicas that follow this peer, by `slotKey`. */
  readonly followed: Map<number, FollowerStream>;
}

interface ChannelStreams {
  readonly byId: Map<number, FollowerStream>;
  readonly toAcknowledge: Set<FollowerStream>;
  /**
   * The streams with acknowledged entries that are not synced yet, each with the durable index that it last reported.
   * The fsync policy syncs them later.
   */
  readonly undurable: Map<FollowerStream, number>;
  readonly answer: HeartbeatAnswer;
  lastId: number;
  isDeferred: boolean;
}

/** How often idle streams report their durable index. It matches the fsync policy `everysec`. */
const DURABLE_TICK_MS = 1000;
/** A failing copy is reported after this many failures. A single failure is normal, for example in a burst of writes. */
const REPORTED_FAILURES = 2;
/** The most acknowledgements in one message. At 20 bytes each, they fit in one frame of the peer protocol. */
const MAX_ACKS_PER_MESSAGE = 50_000;

export class ReplicationFollower {
  readonly totals = new CopyTotals();
  readonly gate: GroupGate;
  readonly #deps: ReplicationFollowerDeps;
  readonly #host: FollowerStreamHost;
  readonly #peers = new Map<NodeId, Peer>();
  readonly #leaderOf = new Map<number, Peer>();
  readonly #channels = new Map<Channel, ChannelStreams>();
  readonly #wholeMs = new WeakMap<ReplicaLog, number>();
  #timer: Timer | undefined;

  constructor(deps: ReplicationFollowerDeps) {
    this.#deps = deps;
    const { heardMs = () => deps.clock.monotonicMs() } = deps;
    this.gate = new GroupGate({
      wantsTogether: () => false,
      listSiblings: (_, slot) => [slot],
      ...deps,
      leaderHeardMs: ({ table, slot }) => heardMs(this.leaderOf(table, slot) as NodeId) ?? Number.NEGATIVE_INFINITY,
      findStream: (table, slot) => this.streamOf(table, slot),
      streams: () => this.#peers.values().flatMap(({ followed }) => followed.values()),
    });
    this.#host = {
      isLearner: () => false,
      onLearned: () => {},
      ...deps,
      totals: this.totals,
      gate: this.gate,
      noteWhole: (log, atMs) => this.noteWhole(log, atMs),
      answerOn: (channel) => this.#channels.get(channel)?.answer ?? NO_ANSWER,
      register: (stream, channel) => this.#register(stream, channel),
      unregister: (stream, channel) => this.#unregister(stream, channel),
      acknowledge: (stream, channel) => this.#acknowledge(stream, channel),
    };
  }

  /** The message handlers for the links that this node dials. */
  readonly handlers = {
    binlogSync: (channel: Channel, id: number, message: BinlogSync): void =>
      this.#stream(channel, id)?.onBinlogSync(message),
    commits: (channel: Channel, _id: number, { streams }: Commits): void => {
      for (const { stream, index } of streams) this.#stream(channel, stream)?.onCommit(index);
    },
    fsyncAsk: (channel: Channel, id: number, { index }: FsyncAsk): void => this.#stream(channel, id)?.onFsyncAsk(index),
    binlogSyncProbe: (channel: Channel, id: number, message: BinlogSyncProbe): void =>
      this.#stream(channel, id)?.onProbe(message),
    binlogSyncRefused: (channel: Channel, id: number, message: BinlogSyncRefused): void =>
      this.#stream(channel, id)?.onRefused(message),
    snapshotBegin: (channel: Channel, id: number, message: SnapshotBegin): void => {
      const stream = this.#stream(channel, id);
      if (stream !== undefined) this.#deps.onCopy?.(stream.log);
      stream?.onSnapshotBegin(message);
    },
    snapshotChunk: (channel: Channel, id: number, message: SnapshotChunk): void =>
      this.#stream(channel, id)?.onSnapshotChunk(message),
    snapshotOffer: (channel: Channel, id: number, message: SnapshotOffer): void =>
      this.#stream(channel, id)?.onSnapshotOffer(message),
    snapshotEnd: (channel: Channel, id: number, message: SnapshotEnd): void =>
      this.#stream(channel, id)?.onSnapshotEnd(message),
    snapshotAbort: (channel: Channel, id: number, message: SnapshotAbort): void =>
      this.#stream(channel, id)?.onSnapshotAbort(message.text),
  };

  /** Takes the reply to a heartbeat. The streams that `behind` does not name had all of their leader's entries. */
  readonly onAnswer = (channel: Channel, answer: Readonly<HeartbeatAnswer>, behind: readonly BehindStream[]): void => {
    const streams = this.#channels.get(channel);
    if (streams === undefined) return;
    for (const { stream, lastIndex } of behind) {
      const end = streams.byId.get(stream)?.leaderEnd;
      if (lastIndex === STREAM_ENDED) end?.end();
      else end?.raise(lastIndex);
    }
    streams.answer.askedMs = answer.askedMs;
    streams.answer.heardMs = answer.heardMs;
    streams.answer.isLate = answer.isLate;
  };

  onOpen(channel: Channel): void {
    this.#channels.set(channel, {
      byId: new Map(),
      toAcknowledge: new Set(),
      undurable: new Map(),
      answer: { ...NO_ANSWER },
      lastId: 0,
      isDeferred: false,
    });
    const peer = this.#peer(channel.peer as NodeId);
    peer.channel = channel;
    for (const stream of peer.followed.values()) stream.connected(channel);
  }

  onClose(channel: Channel): void {
    const peer = this.#peer(channel.peer as NodeId);
    if (peer.channel === channel) {
      peer.channel = undefined;
      for (const stream of peer.followed.values()) stream.disconnected();
    }
    this.#channels.delete(channel);
  }

  /**
   * Makes the replica follow `source.node` in `term`. With `source.isFetch`, it fetches that node's entries in order to lead in
   * `term` itself. Repeating a call changes nothing.
   */
  async follow(log: ReplicaLog, term: number, source: FollowedNode): Promise<void> {
    const { node, isFetch } = source;
    const key = slotKey(log.table, log.slot);
    const before = this.#leaderOf.get(key)?.followed.get(key);
    const isSame = before?.log === log && before.term === term && before.isFetch === isFetch;
    if (isSame && this.#leaderOf.get(key)?.node === node) return;
    await this.unfollow(log.table, log.slot);
    const peer = this.#peer(node);
    const stream = new FollowerStream(log, { term, isFetch }, this.#host);
    peer.followed.set(key, stream);
    this.#leaderOf.set(key, peer);
    if (peer.channel !== undefined) stream.connected(peer.channel);
  }

  /** Stops the slot's stream. Resolves when the stream has stopped using the log. */
  async unfollow(table: TableId, slot: number): Promise<void> {
    const key = slotKey(table, slot);
    const peer = this.#leaderOf.get(key);
    const stream = peer?.followed.get(key);
    this.#leaderOf.delete(key);
    peer?.followed.delete(key);
    await stream?.stop();
  }

  /** Returns the stream on which the slot's replica follows or fetches, or undefined. */
  streamOf(table: TableId, slot: number): FollowerStream | undefined {
    const key = slotKey(table, slot);
    return this.#leaderOf.get(key)?.followed.get(key);
  }

  /** The id of the last stream that was opened on the channel. */
  lastStreamOf(channel: Channel): number {
    return this.#channels.get(channel)?.lastId ?? 0;
  }

  /** The node that the replica of a slot follows or fetches from. */
  leaderOf(table: TableId, slot: number): NodeId | undefined {
    return this.#leaderOf.get(slotKey(table, slot))?.node;
  }

  /** Whether a snapshot is replacing the slot's replica. Its log position is meaningless meanwhile. */
  isCopying(table: TableId, slot: number): boolean {
    return this.streamOf(table, slot)?.state === "copying";
  }

  /** Records that the replica has all the entries that its leader had at `atMs`. */
  noteWhole(log: ReplicaLog, atMs = this.#deps.clock.monotonicMs()): void {
    this.#wholeMs.set(log, Math.max(atMs, this.#wholeMs.get(log) ?? atMs));
  }

  /** Every replica that follows. */
  statuses(): FollowingStatus[] {
    return [...this.#peers.values()].flatMap(({ node, followed }) =>
      Array.from(followed.values(), (stream) => this.#describe(stream, node)),
    );
  }

  /** Returns the replica's replication progress, or undefined if it is not following any node. */
  statusOf(log: ReplicaLog): FollowingStatus | undefined {
    const stream = this.streamOf(log.table, log.slot);
    return stream?.log === log ? this.#describe(stream, this.leaderOf(log.table, log.slot) as NodeId) : undefined;
  }

  /**
   * Whether the replica has applied every entry that its leader has reported, and is not torn.
   * Unlike `statusOf`, it allocates nothing.
   */
  isCurrent(log: ReplicaLog): boolean {
    const stream = this.streamOf(log.table, log.slot);
    if (stream?.log !== log || stream.isCopyUnsynced) return false;
    return stream.isInSync && stream.lagEntries === 0 && !this.gate.isTorn(log);
  }

  #describe(stream: FollowerStream, leader: NodeId): FollowingStatus {
    const { log, state, isInSync, keepsUp, isLearner, isCopyUnsynced, lagEntries, unledSinceMs } = stream;
    return {
      table: log.table,
      slot: log.slot,
      replica: log.replica,
      leader,
      state,
      isInSync,
      keepsUp,
      isLearner,
      isCopyUnsynced,
      isTorn: this.gate.isTorn(log),
      lagEntries,
      wholeMs: Math.max(stream.wholeMs, this.#wholeMs.get(log) ?? Number.NEGATIVE_INFINITY),
      unledSinceMs,
    };
  }

  /** Returns the copy progress of each local learner that has received data or has had a failure. */
  copies(): CopyReport[] {
    const copies: CopyReport[] = [];
    for (const { followed } of this.#peers.values()) {
      for (const stream of followed.values()) {
        const { copiedBytes, failure } = stream.copy;
        const hasUpdate = copiedBytes > 0 || failure !== undefined;
        if (hasUpdate && stream.isLearner) copies.push({ replica: stream.log.replica, copiedBytes, failure });
      }
    }
    return copies;
  }

  /**
   * Returns the local followers that have repeatedly failed to copy their slot.
   * Learners are left out, because `copies()` reports their failures.
   */
  failingCopies(): { readonly table: TableId; readonly reason: string }[] {
    const failing = [];
    for (const { followed } of this.#peers.values()) {
      for (const stream of followed.values()) {
        const { failure } = stream.copy;
        if (failure === undefined || failure.count < REPORTED_FAILURES || stream.isLearner) continue;
        failing.push({ table: stream.log.table, reason: failure.reason });
      }
    }
    return failing;
  }

  async stop(): Promise<void> {
    const streams = [...this.#peers.values()].flatMap(({ followed }) => [...followed.values()]);
    this.#leaderOf.clear();
    for (const { followed } of this.#peers.values()) followed.clear();
    this.#timer?.cancel();
    this.gate.stop();
    await Promise.all(streams.map((stream) => stream.stop()));
  }

  #scheduleTick(): void {
    this.#timer ??= this.#deps.clock.after(DURABLE_TICK_MS, () => {
      this.#timer = undefined;
      this.#reportDurable();
    });
  }

  #reportDurable(): void {
    for (const [channel, streams] of this.#channels) {
      for (const [stream, reportedIndex] of streams.undurable) {
        if (stream.acknowledged.durableIndex > reportedIndex) this.#acknowledge(stream, channel);
      }
      if (streams.undurable.size > 0) this.#scheduleTick();
    }
  }

  #peer(node: NodeId): Peer {
    const peer = this.#peers.getOrInsertComputed(node, () => ({ node, channel: undefined, followed: new Map() }));
    return peer;
  }

  #stream(channel: Channel, id: number): FollowerStream | undefined {
    return this.#channels.get(channel)?.byId.get(id);
  }

  #register(stream: FollowerStream, channel: Channel): number {
    const streams = this.#channels.get(channel);
    if (streams === undefined) return 0;
    streams.lastId++;
    streams.byId.set(streams.lastId, stream);
    return streams.lastId;
  }

  #unregister(stream: FollowerStream, channel: Channel): void {
    const streams = this.#channels.get(channel);
    streams?.byId.delete(stream.id);
    streams?.toAcknowledge.delete(stream);
    streams?.undurable.delete(stream);
  }

  #acknowledge(stream: FollowerStream, channel: Channel): void {
    const streams = this.#channels.get(channel);
    if (streams === undefined) return;
    streams.toAcknowledge.add(stream);
    if (streams.isDeferred) return;
    streams.isDeferred = true;
    this.#deps.defer(() => {
      streams.isDeferred = false;
      const acks: StreamAck[] = [];
      let isLeaderWaiting = false;
      for (const stream of streams.toAcknowledge) {
        const ack = stream.acknowledged;
        acks.push(ack);
        isLeaderWaiting ||= stream.log.hasSetMembers;
        if (ack.durableIndex < ack.appendedIndex) streams.undurable.set(stream, ack.durableIndex);
        else streams.undurable.delete(stream);
      }
      streams.toAcknowledge.clear();
      if (streams.undurable.size > 0) this.#scheduleTick();
      for (let at = 0; at < acks.length; at += MAX_ACKS_PER_MESSAGE) {
        channel.send("binlogSyncAck", 0, { streams: acks.slice(at, at + MAX_ACKS_PER_MESSAGE) });
      }
      // A synchronous leader's replies wait for this message.
      if (isLeaderWaiting) channel.flush?.();
    });
  }
}
