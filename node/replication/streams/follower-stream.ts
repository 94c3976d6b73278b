/**
 * A follower's stream for one slot. It opens the stream at the leader, appends the entries, and reopens the stream when it ends.
 * A candidate uses the same stream to fetch newer entries from another replica.
 *
 * ```
 * disconnected → opening → streaming    the usual life
 *                → probing → (cut) → opening
 *                → copying → (installed) → opening
 * any of these → waiting (backoff) → opening;   the link is lost → disconnected
 * ```
 * Invariants
 * 1. Only messages of the present stream and of the replica's own term change anything.
 * 2. The log changes by appendFromLeader, cutBehind and an installed snapshot, one at a time.
 * 3. An entry is acknowledged only once it is in the log file.
 * 4. A new copy begins only after the data that the last one left behind are deleted, so the disk holds a slot at most twice.
 *    A candidate does not wait for that, because its slot is not served meanwhile.
 */

import { assert } from "../../base/assert.ts";
import { type BackoffOptions, backoffMs } from "../../base/backoff.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { isGrouped } from "../../binlog/group-link.ts";
import type { PreparedCommands } from "../../binlog/prepared-commands.ts";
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
import { type ProbeBounds, resolveProbe, UNPROBED } from "../core/log-comparison.ts";
import { viewLog } from "../log-view.ts";
import { SnapshotReceiver } from "../snapshots/receiver.ts";
import type { GroupGate } from "./group-gate.ts";
import { HeldEntries } from "./held-entries.ts";

/**
 * The most bytes of entries in flight to one replica. 1 MiB takes a millisecond at 1 GB/s, and the windows of 64 slots fill a
 * link's queue.
 */
const WINDOW_BYTES = 1024 * 1024;
/** An entry above this size is checksummed and written in steps, one step per turn. */
const STEPPED_FROM_BYTES = 2 * 1024 * 1024;
/** The backoff for reopening a stream. It starts short, because the leader may be just about to learn its role. */
const RETRY: BackoffOptions = { initialMs: 20, maxMs: 2000 };
/**
 * After a learner's copy fails, its backoff starts at this attempt number.
 * A brief problem then does not count as three failed copies.
 */
const FAILED_COPY_ATTEMPTS = 6;
/** The longest pause after copies that keep failing on this node, for example on a full disk. */
const MAX_COPY_PAUSE_MS = 30_000;
/**
 * A follower keeps up while it lacks no entry older than this. Some slack is needed, because under steady writes entries are
 * always in flight.
 */
const KEEP_UP_MS = 500;

export type FollowerState = "disconnected" | "opening" | "streaming" | "probing" | "cutting" | "copying" | "waiting";

/** What a stream needs of the follower that holds it. */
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
  /** A learner has caught up. */
  readonly onLearned: () => void;
  /** Records that the replica is in sync at this moment. Called just before it may fall behind. */
  noteWhole(log: ReplicaLog): void;
  /** Registers the stream to receive its messages from the channel. Returns the stream's new id. */
  register(stream: FollowerStream, channel: Channel): number;
  unregister(stream: FollowerStream, channel: Channel): void;
  /** The stream's position is to be acknowledged at the end of the turn. */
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
  /** The last index of the leader's log, as of its latest message. -1 until the leader has reported it on this stream. */
  leaderLastIndex = -1;
  /**
   * The last index taken from the current stream. It is tracked apart from the log, because entries of an earlier stream may
   * still be waiting to be written.
   */
  #sentIndex = 0;
  /** A last index that the leader has reported and this log has not reached yet, with the time of that report. */
  #goal: { readonly index: number; readonly reportedMs: number } | undefined;
  /** The `reportedMs` of the latest `#goal` that this stream has reached. */
  #reachedMs = Number.NEGATIVE_INFINITY;
  #hasCaughtUp = false;
  /** A snapshot came over this link, and the replica has not caught up since. */
  #isBehindCopy = false;
  /** A snapshot was declined until the data that the last copy left behind are deleted. */
  #awaitsDeletion = false;
  #state: FollowerState = "disconnected";
  #channel: Channel | undefined;
  #term: number;
  #bounds: ProbeBounds = UNPROBED;
  #wantsSnapshot = false;
  #receiver: SnapshotReceiver | undefined;
  /** Received entries that are not appended yet, because the last one is large and is being prepared in steps. */
  #preparing: readonly Buffer[] | undefined;
  #attempts = 0;
  /** The commit index that the leader of a consistent table has reported. */
  #commitIndex = 0;
  #isSyncing = false;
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

  /** Whether the log has every entry that the leader had at its latest message. */
  get isInSync(): boolean {
    return this.#state === "streaming" && this.leaderLastIndex >= 0 && this.log.last.index >= this.leaderLastIndex;
  }

  /** Whether the log has every entry that the leader had at some time within the last `KEEP_UP_MS`. */
  get keepsUp(): boolean {
    return this.#state === "streaming" && this.#host.clock.monotonicMs() - this.#reachedMs <= KEEP_UP_MS;
  }

  get isLearner(): boolean {
    return !this.isFetch && this.#host.isLearner(this.log);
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

  /** The link is gone, or belongs to a node that does not lead the slot any more. */
  disconnected(): void {
    // Append the pending large entry before leaving. The leader may have died, and this may be the entry's only copy.
    if (this.#preparing !== undefined && this.#channel?.isOpen === false) this.#append(this.#preparing);
    this.#leaveStream();
    this.#channel = undefined;
    this.#isBehindCopy = false;
    // Stop waiting for the old copy's deletion. The next leader may still have the log that this replica needs, and send no
    // snapshot.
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
    // Append a pending large entry first, to keep the order. This is only a safeguard, because such an entry fills the leader's
    // window.
    if (this.#preparing !== undefined) this.#append(this.#preparing);
    if (message.term !== this.#term || (this.#state !== "opening" && this.#state !== "streaming")) return;
    if (this.isInSync) this.#host.noteWhole(this.log);
    this.unledSinceMs = undefined;
    // The log matches the leader's, so stop retaining entries that might have had to be saved as lost writes.
    if (this.#state === "opening" && !this.isFetch) this.log.setFollowerProgress(progressOf([]));
    if (this.#state === "opening") this.log.dropPartialCopy();
    const isFirst = this.#state === "opening";
    this.#state = "streaming";
    // Acknowledge at once, because opening a stream does not report the durable index.
    // WAITAOF needs that index even for an idle slot.
    if (isFirst && (this.log.isConsistent || (!this.isFetch && this.log.last.index > 0))) this.#acknowledge();
    this.leaderLastIndex = message.lastIndex;
    const { entries } = message;
    if (entries.length === 0 && this.isInSync) this.#attempts = 0;
    if (!this.#hasCaughtUp && this.isLearner && !this.#admitCopied(entries)) return;
    this.#goal ??= { index: message.lastIndex, reportedMs: this.#host.clock.monotonicMs() };
    this.#checkGoal();
    if (entries.length === 0 && this.held.isEmpty) this.#append(entries);
    // A consistent table bypasses the group gate, because its elections remove incomplete transactions.
    else if (this.log.isConsistent || !this.held.hold(entries)) this.take(entries);
    this.#host.gate.advance(this);
  }

  onCommit(index: number): void {
    this.#commitIndex = index;
    if (this.#state === "streaming") this.log.commit(Math.min(index, this.acknowledged.appendedIndex));
  }

  /** In a consistent table only durable entries count, so they are synced at once, whatever the fsync policy. */
  #confirm(): void {
    this.onCommit(this.#commitIndex);
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    const acknowledge = (): void => {
      this.#isSyncing = false;
      if (this.#state !== "streaming" || this.#channel === undefined) return;
      this.#host.acknowledge(this, this.#channel);
      const { durableIndex, appendedIndex } = this.acknowledged;
      if (durableIndex < appendedIndex) this.#confirm();
    };
    // The rejection can be ignored here, because a failed sync stops the node anyway.
    this.log.whenDurable().then(acknowledge, () => undefined);
  }

  take(entries: readonly Buffer[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    // An entry of a group is not appended in steps, because the group must be appended at once.
    // Neither is an entry with held entries after it, because nothing may be appended during the steps.
    const isStepped = last.length > STEPPED_FROM_BYTES && !isGrouped(last) && this.held.isEmpty;
    if (isStepped) void this.#prepareAndAppend(entries);
    else this.#append(entries);
  }

  reopen(): void {
    this.#channel?.send("binlogSyncClose", this.id, {});
    this.#reopen();
  }

  /** Counts entries that a learner catches up with. False where its disk has no room for them. */
  #admitCopied(entries: readonly Buffer[]): boolean {
    const sizeBytes = entries.reduce((sum, { length }) => sum + length, 0);
    const refusal = this.log.refuseCopy(sizeBytes);
    if (refusal === undefined) this.copy.noteReceived(sizeBytes);
    else this.#giveCopyUp(refusal);
    return refusal === undefined;
  }

  #checkGoal(): void {
    if (this.#goal !== undefined && this.log.last.index >= this.#goal.index) {
      this.#reachedMs = this.#goal.reportedMs;
      this.#goal = undefined;
    }
    if (this.#hasCaughtUp || !(this.isInSync || this.keepsUp)) return;
    this.#hasCaughtUp = true;
    this.#host.gate.noteCaughtUp(this);
    this.#isBehindCopy = false;
    this.copy.failure = undefined;
    if (!this.isLearner) return;
    // Sync now, because the replica that this learner replaces may have had these entries on disk.
    // A failed sync stops the node anyway.
    this.log.whenDurable().catch(() => undefined);
    this.#host.onLearned();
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
      // An earlier stream may already have written all these entries. No log write will trigger an acknowledgement then, so send
      // it now.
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
    this.leaderLastIndex = -1;
    this.#goal = undefined;
    this.#reachedMs = Number.NEGATIVE_INFINITY;
    this.#hasCaughtUp = false;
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
    if (this.isInSync) this.#host.noteWhole(this.log);
    this.#preparing = undefined;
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
    // Truncating this log tears the table, because the other slots still have their parts of the removed transactions.
    if (!this.isFetch) this.#host.gate.noteJump(this.log);
    this.#occupy(async () => {
      try {
        const result = await this.log.cutBehind(position);
        if (result.kind !== "cut") this.#wantsSnapshot = true;
        else if (result.lostCount > 0 && (result.path !== undefined || !this.log.isConsistent))
          this.#host.onLost(this.log, result.lostCount, result.path);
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
    this.#checkGoal();
    this.#attempts = 0;
    this.#acknowledge();
  }

  #acknowledge(): void {
    if (this.log.isConsistent) this.#confirm();
    else if (this.#channel !== undefined) this.#host.acknowledge(this, this.#channel);
  }
}
