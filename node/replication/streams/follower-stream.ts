/**
 * A follower's stream for one slot. It opens the stream at the leader, appends the entries, and reopens the stream when it ends.
 * A replica that is about to lead (a candidate) uses the same class to fetch newer entries from another replica.
 *
 * ```
 * disconnected → opening → streaming                     the logs match
 *                        → probing → cutting → opening   the logs diverge, so this one is truncated
 *                        → copying → opening             a snapshot is installed
 * after a failure: waiting (backoff) → opening
 * after the link is lost: disconnected
 * ```
 * Invariants
 * 1. Messages of an earlier stream or of another term are ignored.
 * 2. Only one operation changes the log at a time: `appendFromLeader`, `cutBehind`, or the installation of a snapshot.
 * 3. An entry is acknowledged only once it is in the log file.
 * 4. A new snapshot is accepted only after the previous copy's leftover data are deleted, so the disk holds a slot at most twice.
 *    A candidate skips that wait, because its slot is unavailable until it leads.
 */

import { assert } from "../../base/assert.ts";
import { type BackoffOptions, backoffMs } from "../../base/backoff.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { isGrouped } from "../../binlog/group-link.ts";
import type { PreparedCommands } from "../../binlog/prepared-commands.ts";
import { loadEntries } from "../../shard/replica/load-entries.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type {
  BinlogSync,
  BinlogSyncProbe,
  BinlogSyncRefused,
  LogPosition,
  StreamAck,
} from "../../wire/replication/binlog-sync.ts";
import type { SnapshotBegin, SnapshotChunk, SnapshotEnd, SnapshotOffer } from "../../wire/replication/snapshot.ts";
import type { Channel } from "../channel.ts";
import { CopyProgress, type CopyTotals, logOutrunText } from "../core/copy-progress.ts";
import { progressOf } from "../core/follower-track.ts";
import { type HeartbeatAnswer, LeaderEnd, NO_ANSWER } from "../core/leader-end.ts";
import { type ProbeBounds, resolveProbe, UNPROBED } from "../core/log-comparison.ts";
import { viewLog } from "../log-view.ts";
import { SnapshotReceiver } from "../snapshots/receiver.ts";
import type { GroupGate } from "./group-gate.ts";
import { HeldEntries } from "./held-entries.ts";

/**
 * The flow-control window: the most unacknowledged bytes of entries that a leader may send to one replica.
 * Sending 1 MiB takes a millisecond at 1 GB/s. A link's send queue holds the windows of 64 slots.
 */
const WINDOW_BYTES = 1024 * 1024;
/** An entry above this size is checksummed and written in steps, one step per turn. */
const STEPPED_FROM_BYTES = 2 * 1024 * 1024;
/** The backoff for reopening a stream. It starts short, because the leader may be just about to learn its role. */
const RETRY: BackoffOptions = { initialMs: 20, maxMs: 2000 };
/**
 * In a slot with set members, refusals raise the backoff only to this attempt number, which is a third of a second.
 * Once the leader has its role, its writes wait for the stream, and it would soon have this follower dropped.
 */
const MAX_REFUSED_ATTEMPTS = 4;
/**
 * After a learner's copy fails, its retry backoff jumps to this attempt number, which skips the shortest delays.
 * Otherwise, one brief problem could fail three copies in quick succession, and look like a lasting failure.
 */
const FAILED_COPY_ATTEMPTS = 6;
/** The longest pause after copies that keep failing on this node, for example on a full disk. */
const MAX_COPY_PAUSE_MS = 30_000;
/**
 * A follower counts as keeping up while it lags by at most this time.
 * Requiring no lag at all would not work, because under steady writes some entries are always in flight.
 */
const KEEP_UP_MS = 500;

export type FollowerState = "disconnected" | "opening" | "streaming" | "probing" | "cutting" | "copying" | "waiting";

/** The services that `ReplicationFollower` provides to each of its streams. */
export interface FollowerStreamHost {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  readonly epoch: () => number;
  /** Called when entries were saved as lost writes, because the leader does not have them. */
  readonly onLost: (log: ReplicaLog, count: number, path: string | undefined) => void;
  readonly totals: CopyTotals;
  readonly gate: GroupGate;
  readonly isLearner: (log: ReplicaLog) => boolean;
  /** Called when a local learner has caught up with its leader, and has synced its log. */
  readonly onLearned: () => void;
  /** Records that the replica has all the entries that its leader had at `atMs`. Called when a stream ends. */
  noteWhole(log: ReplicaLog, atMs: number): void;
  /** Returns the channel's last answered heartbeat. The object changes with each reply. */
  answerOn(channel: Channel): Readonly<HeartbeatAnswer>;
  /** Registers the stream to receive its messages from the channel. Returns the stream's new id. */
  register(stream: FollowerStream, channel: Channel): number;
  unregister(stream: FollowerStream, channel: Channel): void;
  /** Schedules an acknowledgement of the stream's position, which is sent to the leader at the end of the turn. */
  acknowledge(stream: FollowerStream, channel: Channel): void;
}

export class FollowerStream {
  readonly log: ReplicaLog;
  readonly copy: CopyProgress;
  readonly held: HeldEntries;
  readonly #host: FollowerStreamHost;
  /** Whether this replica is a candidate that fetches newer entries from another replica, which is not a leader. */
  readonly isFetch: boolean;
  readonly #stopListening: () => void;
  /** The monotonic time since which the peer has refused every stream with `notLeader`. Undefined after any other answer. */
  unledSinceMs: number | undefined;
  /** The stream's id on its channel, or 0 while no stream is open. */
  id = 0;
  /** Where the leader's log ends. Each opened stream gets a new one. */
  leaderEnd = new LeaderEnd(NO_ANSWER, Number.NEGATIVE_INFINITY);
  /**
   * The last index taken from the current stream. It is tracked apart from the log, because entries of an earlier stream may
   * still be waiting to be written.
   */
  #sentIndex = 0;
  #hasCaughtUp = false;
  /** True from the installation of a snapshot until the replica has caught up, or the link closes. */
  #isBehindCopy = false;
  /**
   * True after this replica has declined a snapshot because the previous copy's leftover data are still on disk.
   * The stream reopens once they are deleted.
   */
  #awaitsDeletion = false;
  #state: FollowerState = "disconnected";
  #channel: Channel | undefined;
  #term: number;
  #bounds: ProbeBounds = UNPROBED;
  /** The current stream's last probe. An older one must not be resolved, because it may describe another leader's log. */
  #probe: BinlogSyncProbe | undefined;
  #wantsSnapshot = false;
  #receiver: SnapshotReceiver | undefined;
  /** Received entries that are not appended yet, because the last one is large and is being prepared in steps. */
  #preparing: readonly Buffer[] | undefined;
  #attempts = 0;
  /** The commit index that the leader of a consistent table has reported. */
  #commitIndex = 0;
  #isSyncing = false;
  /** The index up to which the leader has asked for a sync on the current stream. */
  #fsyncIndex = 0;
  /** Whether the entries with which a learner has caught up on the current stream are on its disk. */
  #isCopySynced = false;
  #timer: Timer | undefined;
  #isStopped = false;
  /** Work on the log that must end before the stream is opened again. */
  #busy: Promise<void> | undefined;

  constructor(log: ReplicaLog, role: { readonly term: number; readonly isFetch: boolean }, host: FollowerStreamHost) {
    this.log = log;
    this.isFetch = role.isFetch;
    this.#term = role.term;
    this.#host = host;
    this.copy = new CopyProgress(host.totals);
    this.held = new HeldEntries(host.clock);
    this.#stopListening = log.onWritten(() => this.#written());
  }

  get state(): FollowerState {
    return this.#state;
  }

  get term(): number {
    return this.#term;
  }

  get takenIndex(): number {
    return this.#sentIndex;
  }

  /** The last index of the leader's log. -1 until the leader has reported it on this stream. */
  get leaderLastIndex(): number {
    return this.leaderEnd.index;
  }

  /** Whether the log has every entry that the leader had at its latest message or reply to a heartbeat. */
  get isInSync(): boolean {
    // The source of a fetch writes nothing, so even a late report of its log's end is true.
    const isKnown = this.#state === "streaming" && (this.isFetch || this.leaderEnd.isCurrent);
    return isKnown && this.log.last.index >= this.leaderEnd.index;
  }

  /** Whether the log has every entry that the leader had at some time within the last `KEEP_UP_MS`. */
  get keepsUp(): boolean {
    const end = this.leaderEnd;
    if (this.#state !== "streaming" || !end.isCurrent) return false;
    return end.lagMs(this.log.last.index, this.#host.clock.monotonicMs()) <= KEEP_UP_MS;
  }

  /** The last time at which the leader is known to have had no entry that this log lacks. −Infinity unless streaming. */
  get wholeMs(): number {
    return this.#state === "streaming" ? this.leaderEnd.wholeMs(this.log.appendedIndex) : Number.NEGATIVE_INFINITY;
  }

  get isLearner(): boolean {
    return !this.isFetch && this.#host.isLearner(this.log);
  }

  /** Whether this is a learner that has not yet synced the log with which it caught up. It must not count as a copy yet. */
  get isCopyUnsynced(): boolean {
    return !this.#isCopySynced && this.isLearner;
  }

  /** Entries that the leader is known to have and this replica has not applied. */
  get lagEntries(): number {
    return Math.max(0, this.leaderLastIndex - this.log.applied.index);
  }

  /** The acknowledgement for the leader: the last index in the log file, and the last synced index. */
  get acknowledged(): StreamAck {
    const appendedIndex = Math.min(this.log.last.index, this.#sentIndex);
    return { stream: this.id, appendedIndex, durableIndex: Math.min(this.log.durableIndex, appendedIndex) };
  }

  /** Opens a stream on a new link to the leader's node. */
  connected(channel: Channel): void {
    this.disconnected();
    this.#channel = channel;
    this.#attempts = 0;
    this.#open();
  }

  /** Detaches the stream from its link. Call it when the link has closed, or when the peer no longer leads the slot. */
  disconnected(): void {
    // Append the pending large entry before leaving. The leader may have died, and this may be the entry's only copy.
    if (this.#preparing !== undefined && this.#channel?.isOpen === false) this.#append(this.#preparing);
    this.#leaveStream();
    this.#channel = undefined;
    this.#isBehindCopy = false;
    // Stop waiting for the old copy's deletion.
    // The next leader may still have the log that this replica needs, and send no snapshot.
    this.#awaitsDeletion = false;
    this.#state = "disconnected";
  }

  /** Stops the stream permanently. Resolves when it has stopped using the log. */
  async stop(): Promise<void> {
    if (this.#state !== "disconnected") this.#channel?.send("binlogSyncClose", this.id, {});
    this.#isStopped = true;
    this.disconnected();
    this.#stopListening();
    await this.#busy;
  }

  onBinlogSync(message: BinlogSync): void {
    // If a large entry is still being prepared, append it now, so that entries stay in order.
    // This should not happen: such an entry fills the flow-control window, so the leader sends no more until it is acknowledged.
    if (this.#preparing !== undefined) this.#append(this.#preparing);
    if (message.term !== this.#term || (this.#state !== "opening" && this.#state !== "streaming")) return;
    this.unledSinceMs = undefined;
    // A former leader retains its unreplicated entries, in case they must be saved as lost writes.
    // The new leader has now accepted this log as matching its own, so release them.
    if (this.#state === "opening" && !this.isFetch) this.log.setFollowerProgress(progressOf([]));
    if (this.#state === "opening") this.log.dropPartialCopy();
    const isFirst = this.#state === "opening";
    this.#state = "streaming";
    // Acknowledge at once, because opening a stream does not report the durable index.
    // WAITAOF needs that index even for an idle slot.
    if (isFirst && (this.log.isConsistent || (!this.isFetch && this.log.last.index > 0))) this.#acknowledge();
    this.leaderEnd.raise(message.lastIndex);
    const { entries } = message;
    if (entries.length === 0 && this.isInSync) this.#attempts = 0;
    if (!this.#hasCaughtUp && this.isLearner && !this.#admitCopied(entries)) return;
    this.#checkCaughtUp();
    if (entries.length === 0 && this.held.isEmpty) this.#append(entries);
    // A consistent table bypasses the group gate, because its elections remove incomplete transactions.
    else if (this.log.isConsistent || !this.held.hold(entries)) this.take(entries);
    this.#host.gate.advance(this);
  }

  onCommit(index: number): void {
    this.#commitIndex = index;
    if (this.#state === "streaming") this.log.commit(Math.min(index, this.acknowledged.appendedIndex));
  }

  onFsyncAsk(index: number): void {
    this.#fsyncIndex = index;
    if (this.#state === "streaming") this.#acknowledge();
  }

  /** Whether the leader waits for a sync. In a consistent table it always does, because only synced entries count towards a commit. */
  get #owesSync(): boolean {
    const { log } = this;
    if (log.isConsistent) return log.durableIndex < this.acknowledged.appendedIndex;
    return this.#fsyncIndex > 0 && log.durableIndex < this.#fsyncIndex && this.#fsyncIndex <= log.last.index;
  }

  /** Syncs the log, whatever the fsync policy, and then acknowledges it. */
  #confirm(): void {
    if (this.log.isConsistent) this.onCommit(this.#commitIndex);
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    const acknowledge = (): void => {
      this.#isSyncing = false;
      if (this.#state !== "streaming" || this.#channel === undefined) return;
      this.#host.acknowledge(this, this.#channel);
      if (this.#owesSync) this.#confirm();
    };
    // The rejection can be ignored here, because a failed sync stops the node anyway.
    this.log.whenDurable().then(acknowledge, () => undefined);
  }

  take(entries: readonly Buffer[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    // Append a large entry in steps over several turns, with two exceptions.
    // The entries of a multi-slot transaction must all be appended at once.
    // And if more entries are queued in `held`, they could be appended before the steps have finished.
    const isStepped = last.length > STEPPED_FROM_BYTES && !isGrouped(last) && this.held.isEmpty;
    if (isStepped) void this.#prepareAndAppend(entries);
    else this.#append(entries);
  }

  reopen(): void {
    this.#channel?.send("binlogSyncClose", this.id, {});
    this.#reopen();
  }

  /**
   * Checks that the disk has room for entries that a learner receives while it catches up, and adds them to the copy's progress.
   * If there is no room, it aborts the copy and returns false.
   */
  #admitCopied(entries: readonly Buffer[]): boolean {
    const sizeBytes = entries.reduce((sum, { length }) => sum + length, 0);
    const refusal = this.log.refuseCopy(sizeBytes);
    if (refusal === undefined) this.copy.noteReceived(sizeBytes);
    else this.#giveCopyUp(refusal);
    return refusal === undefined;
  }

  #checkCaughtUp(): void {
    // Late heartbeats must not delay this, because an idle stream would never check again.
    if (this.#hasCaughtUp || !(this.log.last.index >= this.leaderEnd.index || this.keepsUp)) return;
    this.#hasCaughtUp = true;
    this.#host.gate.noteCaughtUp(this);
    this.#isBehindCopy = false;
    this.copy.failure = undefined;
    this.#isCopySynced = !this.isLearner;
    if (this.#isCopySynced) return;
    const { leaderEnd } = this;
    const noteSynced = (): void => {
      if (this.leaderEnd !== leaderEnd) return;
      this.#isCopySynced = true;
      this.#host.onLearned();
    };
    // The rejection can be ignored, because a failed sync stops the node anyway.
    this.log.whenDurable().then(noteSynced, () => undefined);
  }

  /** Prepares the last entry in steps, and then appends all entries. A large entry is always the last of its message. */
  async #prepareAndAppend(entries: readonly Buffer[]): Promise<void> {
    const prepared = this.log.prepareAppend(entries.at(-1) as Buffer);
    this.#preparing = entries;
    const pace = this.log.createPace("replay");
    while (this.#preparing === entries && !prepared.step()) await pace.nextSlice();
    if (this.#preparing === entries) this.#append(entries, prepared);
    prepared.discard();
  }

  #append(entries: readonly Buffer[], last?: PreparedCommands): void {
    this.#preparing = undefined;
    if (this.#state !== "streaming") return;
    assert(this.#busy === undefined, "no entry is appended during a cut or a snapshot");
    this.#sentIndex += entries.length;
    const result = this.log.appendFromLeader(entries, last);
    if (result.kind === "appended") {
      // An earlier stream may already have written all these entries.
      // No log write will trigger an acknowledgement then, so send it now.
      const isWritten = entries.length > 0 && this.log.last.index >= this.#sentIndex;
      if (isWritten) this.#acknowledge();
      return;
    }
    this.#host.logger.error(
      { table: this.log.table, slot: this.log.slot, result, last: this.log.last },
      "the leader's entries do not match the local log; reopening the stream",
    );
    this.#closeAndRetry();
  }

  onProbe(message: BinlogSyncProbe): void {
    if (message.term !== this.#term || (this.#state !== "opening" && this.#state !== "probing")) return;
    this.unledSinceMs = undefined;
    this.#state = "probing";
    this.#probe = message;
    const indexes = message.positions.map(({ index }) => index);
    const loaded = loadEntries(this.log, indexes, this.#host);
    if (loaded === undefined) this.#resolveProbe(message);
    else void loaded.then(() => this.#probe === message && this.#state === "probing" && this.#resolveProbe(message));
  }

  #resolveProbe(message: BinlogSyncProbe): void {
    const step = resolveProbe(viewLog(this.log), this.#bounds, message.positions);
    if (step.kind === "ask") {
      this.#bounds = step.bounds;
      const { firstIndex, lastIndex } = step;
      this.#channel?.send("binlogSyncProbeAsk", this.id, { firstIndex, lastIndex });
    } else if (step.kind === "cut") this.#cut(step.position);
    else {
      this.#wantsSnapshot = true;
      this.#reopen();
    }
  }

  onRefused(message: BinlogSyncRefused): void {
    if (this.#state === "disconnected" || this.#state === "waiting") return;
    this.unledSinceMs =
      message.code === "notLeader" ? (this.unledSinceMs ?? this.#host.clock.monotonicMs()) : undefined;
    this.#host.logger.debug({ table: this.log.table, slot: this.log.slot, ...message }, "the leader refused a stream");
    if (this.log.hasSetMembers) this.#attempts = Math.min(this.#attempts, MAX_REFUSED_ATTEMPTS);
    this.#leaveStream();
    this.#retryLater();
  }

  onSnapshotBegin(message: SnapshotBegin): void {
    if (message.term !== this.#term || this.#state === "copying" || this.#state === "cutting") return;
    const { table, slot } = this.log;
    this.unledSinceMs = undefined;
    if (this.#isBehindCopy) {
      const reason = logOutrunText(this.isLearner);
      this.#host.logger.warn({ table, slot, reason }, "the last snapshot became outdated before the replica caught up");
      this.copy.fail(reason);
    }
    this.#isBehindCopy = false;
    this.#awaitsDeletion = !this.isFetch && this.log.hasObsoleteCopy;
    if (this.#awaitsDeletion) {
      this.#host.logger.info({ table, slot }, "the next snapshot waits until the previous copy is deleted");
      this.#closeAndRetry();
      return;
    }
    this.#host.logger.info({ table, slot, cause: message.cause, index: message.position.index }, "taking a snapshot");
    this.#state = "copying";
    const startMs = this.#host.clock.monotonicMs();
    this.copy.copiedBytes = 0;
    const stream = this.id;
    const receiver = new SnapshotReceiver(this.log, message, {
      clock: this.#host.clock,
      refuse: (sizeBytes) => (this.isLearner ? this.log.refuseCopy(sizeBytes) : undefined),
      onCopied: (sizeBytes) => this.copy.noteReceived(sizeBytes),
      onCompared: (comparison) => {
        this.copy.noteResumed(comparison.keptBytes);
        this.#channel?.send("snapshotWants", stream, comparison);
      },
      onTaken: (chunkCount) => this.#channel?.send("snapshotAck", stream, { chunkCount }),
      onCommitted: () => {
        this.#wantsSnapshot = false;
        this.#host.gate.noteJump(this.log);
      },
      onInstalled: () => {
        this.#host.logger.info({ table, slot, index: message.position.index }, "snapshot installed");
        this.#isBehindCopy = true;
        this.#reopen();
      },
      onFailed: (reason) => this.#giveCopyUp(reason, this.#host.clock.monotonicMs() - startMs),
    });
    this.#receiver = receiver;
    this.#occupy(() => receiver.run());
  }

  onSnapshotChunk(message: SnapshotChunk): void {
    if (this.#state === "copying" && this.#receiver?.chunk(message) === false) this.#closeAndRetry();
  }

  onSnapshotOffer(message: SnapshotOffer): void {
    if (this.#state === "copying" && this.#receiver?.offer(message) === false) this.#closeAndRetry();
  }

  onSnapshotEnd(message: SnapshotEnd): void {
    if (this.#state === "copying" && this.#receiver?.end(message) === false) this.#closeAndRetry();
  }

  onSnapshotAbort(reason: string): void {
    if (this.#state === "disconnected" || this.#state === "waiting") return;
    const { table, slot } = this.log;
    this.#host.logger.warn({ table, slot, reason }, "the leader could not make a snapshot");
    this.#isBehindCopy = false;
    this.#retryCopy(reason);
  }

  /**
   * Aborts the copy, and retries after a pause.
   * @param wastedMs how long the discarded copy took. The pause grows by this time with each repeated failure.
   */
  #giveCopyUp(reason: string, wastedMs = 0): void {
    const { table, slot } = this.log;
    this.#host.logger.warn({ table, slot, reason }, "a snapshot transfer failed; retrying");
    this.#channel?.send("snapshotAbort", this.id, { text: reason });
    const repeatCount = this.isFetch ? 0 : (this.copy.failure?.count ?? 0);
    this.#retryCopy(reason, Math.min(MAX_COPY_PAUSE_MS, repeatCount * wastedMs));
  }

  #retryCopy(reason: string, leastMs = 0): void {
    this.copy.fail(reason);
    if (this.isLearner) this.#attempts = Math.max(this.#attempts, FAILED_COPY_ATTEMPTS);
    this.#leaveStream();
    this.#retryLater(leastMs);
  }

  #open(): void {
    const channel = this.#channel;
    if (channel === undefined || this.#isStopped || !channel.isOpen) return;
    if (this.#busy !== undefined) {
      this.#state = "waiting";
      void this.#busy.then(() => {
        if (this.#state === "waiting" && this.#timer === undefined) this.#open();
      });
      return;
    }
    this.#awaitsDeletion &&= this.log.hasObsoleteCopy;
    if (this.#awaitsDeletion) {
      this.#retryLater();
      return;
    }
    assert(this.id === 0, "a replica has one stream at a time");
    this.#state = "opening";
    this.#bounds = UNPROBED;
    this.leaderEnd = new LeaderEnd(this.#host.answerOn(channel), this.#host.clock.monotonicMs());
    this.#hasCaughtUp = false;
    this.#isCopySynced = false;
    this.#fsyncIndex = 0;
    this.id = this.#host.register(this, channel);
    this.#host.gate.noteOpened(this);
    const { table, slot, replica, last } = this.log;
    this.#sentIndex = last.index;
    channel.send("binlogSyncOpen", this.id, {
      table,
      slot,
      replica,
      term: this.#term,
      epoch: this.#host.epoch(),
      wantsSnapshot: this.#wantsSnapshot,
      isFetch: this.isFetch,
      canResume: this.log.hasPartialCopy,
      windowBytes: WINDOW_BYTES,
      last,
    });
  }

  #reopen(): void {
    this.#leaveStream();
    this.#open();
  }

  #closeAndRetry(): void {
    this.#channel?.send("binlogSyncClose", this.id, {});
    this.#leaveStream();
    this.#retryLater();
  }

  #retryLater(leastMs = 0): void {
    if (this.#channel === undefined || this.#isStopped) return;
    this.#state = "waiting";
    const pauseMs = Math.max(leastMs, backoffMs(RETRY, this.#attempts++, this.#host.random()));
    this.#timer = this.#host.clock.after(pauseMs, () => {
      this.#timer = undefined;
      this.#open();
    });
  }

  #leaveStream(): void {
    this.#host.noteWhole(this.log, this.wholeMs);
    this.#preparing = undefined;
    this.#probe = undefined;
    this.held.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#receiver?.cancel();
    this.#receiver = undefined;
    if (this.#channel !== undefined && this.id !== 0) this.#host.unregister(this, this.#channel);
    this.id = 0;
  }

  #cut(position: Pick<LogPosition, "index">): void {
    this.#state = "cutting";
    // Mark the table's local slots as torn. The truncation may remove this slot's part of a transaction whose other parts remain
    // in other slots.
    if (!this.isFetch) this.#host.gate.noteJump(this.log);
    this.#occupy(async () => {
      try {
        const result = await this.log.cutBehind(position);
        if (result.kind !== "cut") this.#wantsSnapshot = true;
        else if (result.lostCount > 0) this.#host.onLost(this.log, result.lostCount, result.path);
      } catch (error) {
        const { table, slot } = this.log;
        this.#host.logger.error(
          { table, slot, reason: messageOf(error) },
          "could not save the divergent end of the log as lost writes",
        );
        if (this.#state === "cutting") this.#closeAndRetry();
        return;
      }
      if (this.#state === "cutting") this.#reopen();
    });
  }

  /** Runs exclusive work on the log. No stream is opened until the work is done. */
  #occupy(work: () => Promise<void>): void {
    assert(this.#busy === undefined, "one cut or snapshot works on the log at a time");
    const done = work().finally(() => {
      if (this.#busy === done) this.#busy = undefined;
    });
    this.#busy = done;
  }

  #written(): void {
    if (this.#state !== "streaming" || this.#channel === undefined) return;
    if (this.log.last.index < this.#sentIndex) {
      // The received entries could not be written, for example on a full disk. The leader sends them again on a new stream.
      const { table, slot, last } = this.log;
      this.#host.logger.debug({ table, slot, last }, "entries of the leader could not be written");
      this.#closeAndRetry();
      return;
    }
    this.#checkCaughtUp();
    this.#attempts = 0;
    this.#acknowledge();
  }

  #acknowledge(): void {
    const { isConsistent } = this.log;
    if (isConsistent || this.#owesSync) this.#confirm();
    if (!isConsistent && this.#channel !== undefined) this.#host.acknowledge(this, this.#channel);
  }
}
