/**
 * One stream of a leader: a slot's entries to one follower, or what must come before them.
 * The entries sent are those in the log's file: a follower is never ahead of its leader's log.
 * States are those of the FollowerTrack; behind a snapshot the stream waits for the follower to open a new one.
 */

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { codeOf } from "../../base/errors.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type {
  BinlogSyncOpen,
  BinlogSyncProbeAsk,
  LogPosition,
  StreamAck,
  SyncRefusalCode,
} from "../../wire/replication/binlog-sync.ts";
import type { SnapshotCause, SnapshotWants } from "../../wire/replication/snapshot.ts";
import type { Channel } from "../channel.ts";
import type { CopyBackoff, CopyPause, LogSample } from "../core/copy-backoff.ts";
import { logOutrunText } from "../core/copy-progress.ts";
import type { FollowerTrack } from "../core/follower-track.ts";
import { isSnapshotCheaper } from "../core/learners.ts";
import { compareLogs, probePositions } from "../core/log-comparison.ts";
import type { Gate } from "../gate.ts";
import { viewLog } from "../log-view.ts";
import type { CopyThrottle } from "../snapshots/copy-throttle.ts";
import { SnapshotSender } from "../snapshots/sender.ts";

/** Entries of one message, bytes: large enough to be cheap, small enough that slots share a link fairly. */
const MESSAGE_BYTES = 128 * 1024;
/** How often a paused copy checks whether it may begin. */
const PAUSE_POLL_MS = 500;

export interface LeaderStreamOptions {
  readonly id: number;
  readonly channel: Channel;
  readonly log: ReplicaLog;
  /** The term that the log's replica leads in. */
  readonly term: number;
  /** Where its log ended when it began to lead in it, or soon after; undefined where it does not lead. */
  readonly startedAt: LogPosition | undefined;
  readonly epoch: number;
  readonly track: FollowerTrack;
  readonly snapshots: Gate;
  /** Absent for a fetch, whose slot takes no writes. */
  readonly retries?: { readonly backoff: CopyBackoff; readonly clock: Clock; sample(): LogSample };
  /** What limits a learner until it has caught up, or is made a follower. */
  readonly learner?: { readonly copies: Gate; readonly throttle: CopyThrottle; isStill(): boolean } | undefined;
  /** The track has changed: what the slot must keep for its followers may have, too. */
  readonly onProgress: () => void;
}

export class LeaderStream {
  readonly #options: LeaderStreamOptions;
  #windowBytes = 0;
  #canResume = false;
  #openedAtIndex = 0;
  #sender: SnapshotSender | undefined;
  #pauseTimer: Timer | undefined;
  #isClosed = false;
  /**
   * While a learner catches up: up to which of the log's `appendedBytes` it has used them. As many bytes as are newly written
   * pass beside the throttle, so it catches up however fast clients write.
   */
  #usedBytes: number | undefined;
  #isQueued = false;
  /** The next entry is large, and the log is reading it in steps. */
  #isLoading = false;
  readonly #onLoading = (loaded: Promise<void>): void => {
    this.#isLoading = true;
    void loaded.then(() => {
      this.#isLoading = false;
      this.pump();
    });
  };

  constructor(options: LeaderStreamOptions) {
    this.#options = options;
  }

  get channel(): Channel {
    return this.#options.channel;
  }

  get id(): number {
    return this.#options.id;
  }

  /** Begins with what the follower said it has. */
  open(message: BinlogSyncOpen): void {
    const { log, track } = this.#options;
    this.#windowBytes = message.windowBytes;
    this.#canResume = message.canResume;
    this.#openedAtIndex = message.last.index;
    if (message.wantsSnapshot) {
      this.#copy("diverged");
      return;
    }
    const comparison = compareLogs(viewLog(log), message.last);
    switch (comparison.kind) {
      case "stream":
        if (this.#startsBySnapshot(message.last)) this.#copy("emptyFollower");
        else this.#stream(message.last);
        return;
      case "probe":
        track.become("probing");
        this.#options.onProgress();
        this.#sendProbe(comparison.firstIndex, comparison.lastIndex);
        return;
      case "snapshot":
        if (this.#hasOwnTail(message.last)) this.#probeStart();
        else this.#copy(comparison.cause);
    }
  }

  #startsBySnapshot(theirs: LogPosition): boolean {
    const { log, learner } = this.#options;
    if (learner === undefined || theirs.index > 0) return false;
    return isSnapshotCheaper({ entryCount: log.last.index, sizeBytes: log.sizeBytes });
  }

  /** Whether the follower has entries of an older term where this log went on in its own: nobody will ever have those. */
  #hasOwnTail(theirs: LogPosition): boolean {
    const { startedAt, term } = this.#options;
    return startedAt !== undefined && theirs.term < term && theirs.index > startedAt.index;
  }

  /** The log does not reach back there, but where it began is known: enough for the follower to set its tail aside. */
  #probeStart(): void {
    const { channel, id, term, track, startedAt, onProgress } = this.#options;
    track.become("probing");
    onProgress();
    channel.send("binlogSyncProbe", id, { term, positions: startedAt ? [startedAt] : [] });
  }

  /** Sends what there is, as far as window and link have room. */
  pump(): void {
    const { log, learner } = this.#options;
    this.#sender?.wake();
    if (this.#usedBytes !== undefined && !learner?.isStill()) this.#usedBytes = undefined;
    while (this.#canSend() && (this.#usedBytes === undefined || this.#usedBytes < log.appendedBytes)) {
      const sizeBytes = this.#sendEntries();
      if (sizeBytes === 0) return;
      if (this.#usedBytes !== undefined) this.#usedBytes += sizeBytes;
    }
    if (this.#usedBytes === undefined || this.#isQueued || !this.#canSend()) return;
    this.#isQueued = true;
    learner?.throttle.enqueue(() => this.#sendThrottled());
  }

  #canSend(): boolean {
    const { channel, log, track } = this.#options;
    if (this.#isClosed || this.#isLoading || track.mode !== "streaming") return false;
    return track.sentIndex < log.last.index && track.roomBytes > 0 && channel.hasBulkRoom;
  }

  /** The learner's turn at the throttle. */
  #sendThrottled(): number {
    const sizeBytes = this.#canSend() ? this.#sendEntries() : 0;
    this.#isQueued = false;
    if (sizeBytes > 0) this.pump();
    return sizeBytes;
  }

  /** Sends one message, and returns the bytes of its entries. */
  #sendEntries(): number {
    const { channel, log, track, term, id } = this.#options;
    const entries = this.#readEntries();
    if (entries === undefined) this.#copy("logGone");
    if (entries === undefined || entries.length === 0) return 0;
    let sizeBytes = 0;
    for (const entry of entries) sizeBytes += entry.length;
    const lastIndex = log.last.index;
    assert(track.sentIndex + entries.length <= lastIndex, "only entries in the log's file are sent");
    const isAll = track.sentIndex + entries.length === lastIndex;
    channel.send("binlogSync", id, { term, lastIndex, entries });
    track.sent(entries.length, sizeBytes, isAll);
    if (isAll) this.#usedBytes = undefined;
    return sizeBytes;
  }

  /** Undefined where the log no longer has the next entry, or has it damaged: the follower needs a snapshot then. */
  #readEntries(): readonly Buffer[] | undefined {
    const { log, track } = this.#options;
    try {
      return log.entriesFrom(track.sentIndex + 1, Math.min(MESSAGE_BYTES, track.roomBytes), this.#onLoading);
    } catch (error) {
      if (codeOf(error) === "BinlogCorrupt") return undefined;
      throw error;
    }
  }

  /** False where the follower claims what it was not sent. */
  acknowledged(ack: StreamAck): boolean {
    const { log, track, onProgress } = this.#options;
    if (track.mode !== "streaming") return true;
    if (!track.acknowledged(ack.appendedIndex, ack.durableIndex, log.last.index)) return false;
    onProgress();
    this.pump();
    return true;
  }

  probeAsked(ask: BinlogSyncProbeAsk): void {
    if (this.#options.track.mode === "probing") this.#sendProbe(ask.firstIndex, ask.lastIndex);
  }

  /** False where the follower claims chunks that it was not sent. */
  snapshotAcknowledged(chunkCount: number): boolean {
    return this.#sender?.acknowledged(chunkCount) ?? true;
  }

  /** False where the follower answers an offer that it was not made. */
  offerAnswered(wants: SnapshotWants): boolean {
    return this.#sender?.answered(wants) ?? false;
  }

  /** Sends the follower the reason why it gets nothing more, and ends. */
  refuse(code: SyncRefusalCode, text: string): void {
    if (this.#isClosed) return;
    const { channel, id, epoch, term } = this.#options;
    channel.send("binlogSyncRefused", id, { code, epoch, term, text });
    this.close();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pauseTimer?.cancel();
    this.#sender?.cancel();
    this.#options.track.become("away");
    this.#options.onProgress();
  }

  #stream(last: LogPosition): void {
    const { channel, id, log, track, term, onProgress } = this.#options;
    assert(last.index <= log.last.index, "a follower is never ahead of its leader's log");
    track.begin(last.index, this.#windowBytes);
    track.isAwaited = this.#options.learner !== undefined;
    if (this.#options.learner !== undefined) this.#usedBytes = log.appendedBytes;
    channel.send("binlogSync", id, { term, lastIndex: log.last.index, entries: [] });
    if (last.index >= log.last.index) track.hasCaughtUp = true;
    onProgress();
    this.pump();
  }

  #sendProbe(firstIndex: number, lastIndex: number): void {
    const { channel, id, log, term } = this.#options;
    channel.send("binlogSyncProbe", id, { term, positions: probePositions(viewLog(log), firstIndex, lastIndex) });
  }

  #copy(cause: SnapshotCause): void {
    const { channel, id, track, learner, retries, onProgress } = this.#options;
    const isStreaming = track.mode === "streaming";
    const isOutrun = cause === "logGone" && track.isBehindCopy(isStreaming ? track.sentIndex : this.#openedAtIndex);
    // Unless it was streaming, the follower's last entry may differ from ours, so a snapshot at that index is progress.
    const lastIndex = isStreaming ? track.sentIndex : Math.max(0, this.#openedAtIndex - 1);
    assert(this.#sender === undefined, "a stream carries at most one snapshot");
    track.become("copying");
    if (isOutrun && retries?.backoff.noteOutrun(retries.sample())) {
      // The follower reports this reason to the manager and opens a new stream, which then waits.
      channel.send("snapshotAbort", id, { text: logOutrunText(learner?.isStill() === true) });
    } else this.#afterPause(retries?.backoff.takePause(), () => this.#sendSnapshot(cause, lastIndex));
    onProgress();
  }

  #afterPause(pause: CopyPause | undefined, run: () => void): void {
    const { retries } = this.#options;
    if (retries === undefined || pause === undefined || pause.advance(retries.sample())) run();
    else this.#pauseTimer = retries.clock.after(PAUSE_POLL_MS, () => this.#afterPause(pause, run));
  }

  #sendSnapshot(cause: SnapshotCause, lastIndex: number): void {
    const { channel, id, log, track, term, snapshots, retries, onProgress } = this.#options;
    const learner = this.#options.learner?.isStill() ? this.#options.learner : undefined;
    const sender = new SnapshotSender(log, {
      channel,
      stream: id,
      term,
      cause,
      canResume: this.#canResume,
      lastIndex,
      throttle: learner?.throttle,
      onOutrun: () => retries?.backoff.noteOutrun(retries.sample()),
    });
    this.#sender = sender;
    void (learner?.copies ?? snapshots).run(() =>
      sender.run((index) => {
        if (this.#isClosed) return;
        // The log behind the snapshot is kept for the stream that the follower opens after it.
        track.copies(index);
        retries?.backoff.noteStarted(retries.sample());
        onProgress();
      }),
    );
  }
}
