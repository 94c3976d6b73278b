/**
 * A leader's stream of one slot's entries to one follower. A probe or a snapshot comes first if the follower needs it. Only
 * entries in the log file are sent, so a follower is never ahead of its leader's log. The stream's state is `FollowerTrack.mode`.
 * After a snapshot, the follower must open a new stream.
 */

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { codeOf } from "../../base/errors.ts";
import { hasTransition, THIS_RELEASE } from "../../base/transitions.ts";
import { loadEntries } from "../../shard/replica/load-entries.ts";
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
import { compareLogs, probeIndexes, probePositions } from "../core/log-comparison.ts";
import type { Gate } from "../gate.ts";
import { viewLog } from "../log-view.ts";
import type { CopyThrottle } from "../snapshots/copy-throttle.ts";
import { SnapshotSender } from "../snapshots/sender.ts";
import type { TableOutlet } from "../table-outlet.ts";

/**
 * The target size of the entries in one message. It is large enough to keep the overhead low,
 * and small enough for slots to share a link fairly. On a narrow link, a message is no larger than the link's parts.
 */
const MESSAGE_BYTES = 128 * 1024;
/** How often a paused copy checks whether it may begin. */
const PAUSE_POLL_MS = 500;

const throttledReaders = new WeakMap<Channel, object>();

/** Returns with which other streams a stream passes through old log. Throttled streams must not slow down the link's others. */
function readerOf(channel: Channel, isThrottled: boolean): object {
  return isThrottled ? throttledReaders.getOrInsert(channel, {}) : channel;
}

export interface LeaderStreamOptions {
  readonly id: number;
  readonly outlet: TableOutlet;
  readonly log: ReplicaLog;
  /** The stream's term. That is the leader's term, or in a fetch the term in which the fetching replica is about to lead. */
  readonly term: number;
  /** The end of the log when, or soon after, this replica began to lead in `term`. Undefined for a fetch. */
  readonly startedAt: LogPosition | undefined;
  readonly epoch: number;
  readonly track: FollowerTrack;
  readonly snapshots: Gate;
  /**
   * Delays the next snapshot if the last one was useless, because the log entries after it had been deleted by then.
   * Absent when a future leader fetches entries, because the slot takes no writes during a fetch.
   */
  readonly retries?: { readonly backoff: CopyBackoff; readonly clock: Clock; sample(): LogSample };
  /** The limits for copying to a learner. They apply until it has caught up or is no longer a learner. */
  readonly learner?: { readonly copies: Gate; readonly throttle: CopyThrottle; isStill(): boolean } | undefined;
  /** Called when `track` has changed, which may change the log entries that the slot must retain. */
  readonly onProgress: () => void;
}

export class LeaderStream {
  readonly #options: LeaderStreamOptions;
  #windowBytes = 0;
  #canResume = false;
  #openedAtIndex = 0;
  /** The highest index that the follower has been asked to sync. */
  #fsyncIndex = 0;
  #sender: SnapshotSender | undefined;
  #pauseTimer: Timer | undefined;
  #isClosed = false;
  /**
   * Tracks how much a learner may receive beyond the bandwidth limit: one byte for each byte that the slot logs meanwhile.
   * This lets the learner catch up however fast clients write. The remaining allowance is `log.appendedBytes - #usedBytes`.
   * Undefined while the stream is not throttled.
   */
  #usedBytes: number | undefined;
  /** Whether the stream waits for the throttle, or for its turn on the link after the throttle has admitted it. */
  #isQueued = false;
  /** The bytes of a throttled message that had to wait for its turn. The throttle is charged for them with the next message. */
  #unpaidBytes = 0;
  /** The next entry is not in memory, and the log is loading it. */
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
    return this.#options.outlet.channel;
  }

  get id(): number {
    return this.#options.id;
  }

  /** Starts the stream from the position that the follower has reported. */
  open(message: BinlogSyncOpen): void {
    this.#windowBytes = message.windowBytes;
    this.#canResume = message.canResume;
    this.#openedAtIndex = message.last.index;
    if (message.wantsSnapshot) this.#copy("diverged");
    else this.#afterLoading([message.last.index], () => this.#compare(message));
  }

  /** Calls `run` when the entries at `indexes` can be read without the disk, unless the stream is closed by then. */
  #afterLoading(indexes: readonly number[], run: () => void): void {
    const { log, learner } = this.#options;
    const loaded = loadEntries(log, indexes, readerOf(this.channel, learner !== undefined));
    if (loaded === undefined) run();
    else void loaded.then(() => this.#isClosed || run());
  }

  #compare(message: BinlogSyncOpen): void {
    const { log, track } = this.#options;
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

  /**
   * Whether the follower has entries of an older term beyond the index at which this leader's term began.
   * Those entries are lost writes.
   */
  #hasOwnTail(theirs: LogPosition): boolean {
    const { startedAt, term } = this.#options;
    return startedAt !== undefined && theirs.term < term && theirs.index > startedAt.index;
  }

  /**
   * Sends the follower the position at which this leader's term began, as a probe with a single position.
   * A normal probe is impossible, because the leader has deleted that part of its log.
   * The follower can still save its later entries as lost writes.
   */
  #probeStart(): void {
    const { outlet, id, term, track, startedAt, onProgress } = this.#options;
    track.become("probing");
    onProgress();
    outlet.send("binlogSyncProbe", id, { term, positions: startedAt ? [startedAt] : [] });
  }

  /** Sends pending entries while the window and the link have room. Otherwise the stream waits for its turn on the link. */
  pump(): void {
    const { outlet, log, learner } = this.#options;
    if (this.#usedBytes !== undefined && !learner?.isStill()) this.#usedBytes = undefined;
    while (this.#canSend() && (this.#usedBytes === undefined || this.#usedBytes < log.appendedBytes)) {
      if (!outlet.isFree) {
        outlet.wait(this.#takeTurn);
        return;
      }
      if (!this.#sendUnthrottled()) return;
    }
    if (this.#usedBytes === undefined || this.#isQueued || !this.#canSend()) return;
    this.#isQueued = true;
    learner?.throttle.enqueue(() => this.#sendThrottled());
  }

  readonly #takeTurn = (): void => {
    if (this.#canSend() && this.#sendUnthrottled()) this.pump();
  };

  #canSend(): boolean {
    const { log, track } = this.#options;
    if (this.#isClosed || this.#isLoading || track.mode !== "streaming") return false;
    if (track.sentIndex >= log.last.index) return false;
    // A long link needs more than the follower's window.
    track.linkWindowBytes = this.channel.windowBytes ?? 0;
    return track.roomBytes > 0;
  }

  /** Sends one message that the throttle need not admit. Returns false if there was nothing to send. */
  #sendUnthrottled(): boolean {
    const sizeBytes = this.#sendEntries();
    if (this.#usedBytes !== undefined) this.#usedBytes += sizeBytes;
    return sizeBytes > 0;
  }

  /** Sends one message when the throttle admits the learner, or waits for a turn to do so. Returns the bytes to charge. */
  #sendThrottled(): number {
    const { outlet } = this.#options;
    if (outlet.isFree || this.#isClosed) this.#sendAdmitted();
    else outlet.wait(this.#sendAdmitted);
    const sizeBytes = this.#unpaidBytes;
    this.#unpaidBytes = 0;
    return sizeBytes;
  }

  readonly #sendAdmitted = (): void => {
    const sizeBytes = this.#canSend() ? this.#sendEntries() : 0;
    this.#unpaidBytes += sizeBytes;
    this.#isQueued = false;
    if (sizeBytes > 0) this.pump();
  };

  /** Sends one message, and returns the bytes of its entries. */
  #sendEntries(): number {
    const { outlet, log, track, term, id } = this.#options;
    const entries = this.#readEntries();
    if (entries === undefined) this.#copy("logGone");
    if (entries === undefined || entries.length === 0) return 0;
    let sizeBytes = 0;
    for (const entry of entries) sizeBytes += entry.length;
    const lastIndex = log.last.index;
    assert(track.sentIndex + entries.length <= lastIndex, "only entries in the log's file are sent");
    const isAll = track.sentIndex + entries.length === lastIndex;
    outlet.send("binlogSync", id, { term, lastIndex, entries });
    track.sent(entries.length, sizeBytes, isAll);
    if (isAll) this.#usedBytes = undefined;
    return sizeBytes;
  }

  /**
   * Returns the next entries to send. Returns undefined if the next entry is deleted or corrupt,
   * so that the follower needs a snapshot.
   */
  #readEntries(): readonly Buffer[] | undefined {
    const { log, track } = this.#options;
    const maxBytes = Math.min(MESSAGE_BYTES, this.channel.partBytes ?? MESSAGE_BYTES, track.roomBytes);
    const isThrottled = this.#usedBytes !== undefined;
    const reader = readerOf(this.channel, isThrottled);
    // A throttled stream waits for no other, because the copies share the bandwidth limit equally.
    const whenAhead = isThrottled ? "overtake" : "wait";
    try {
      return log.entriesFrom(track.sentIndex + 1, maxBytes, { reader, whenAhead, onLoading: this.#onLoading });
    } catch (error) {
      if (codeOf(error) === "BinlogCorrupt") return undefined;
      throw error;
    }
  }

  /** Handles an acknowledgement. Returns false if it covers entries that were not sent. */
  acknowledged(ack: StreamAck): boolean {
    const { log, track, onProgress } = this.#options;
    if (track.mode !== "streaming") return true;
    if (!track.acknowledged(ack.appendedIndex, ack.durableIndex, log.last.index)) return false;
    onProgress();
    this.pump();
    return true;
  }

  /** Asks the follower to sync its log up to `index` at once, whatever its fsync policy. A repeated request sends nothing. */
  askFsync(index: number): void {
    const { id, track } = this.#options;
    if (track.mode !== "streaming" || index <= Math.max(track.durableIndex, this.#fsyncIndex)) return;
    const { version: peerProtocol = THIS_RELEASE.peerProtocol } = this.channel;
    this.#fsyncIndex = index;
    if (hasTransition({ peerProtocol }, "fsyncAsk")) this.channel.send("fsyncAsk", id, { index });
  }

  probeAsked(ask: BinlogSyncProbeAsk): void {
    if (this.#options.track.mode === "probing") this.#sendProbe(ask.firstIndex, ask.lastIndex);
  }

  /** Handles an acknowledgement of snapshot chunks. Returns false if it covers chunks that were not sent. */
  snapshotAcknowledged(chunkCount: number): boolean {
    return this.#sender?.acknowledged(chunkCount) ?? true;
  }

  /** Handles the follower's answer to a snapshot offer. Returns false if no such offer was made. */
  offerAnswered(wants: SnapshotWants): boolean {
    return this.#sender?.answered(wants) ?? false;
  }

  /** Sends the follower a refusal, and closes the stream. */
  refuse(code: SyncRefusalCode, text: string): void {
    if (this.#isClosed) return;
    const { outlet, id, epoch, term } = this.#options;
    outlet.send("binlogSyncRefused", id, { code, epoch, term, text });
    this.close();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pauseTimer?.cancel();
    this.#options.outlet.leave(this.#takeTurn);
    this.#options.outlet.leave(this.#sendAdmitted);
    this.#sender?.cancel();
    this.#options.track.become("disconnected");
    this.#options.onProgress();
  }

  #stream(last: LogPosition): void {
    const { outlet, id, log, track, term, onProgress } = this.#options;
    assert(last.index <= log.last.index, "a follower is never ahead of its leader's log");
    track.begin(last.index, this.#windowBytes);
    track.keepsLog = this.#options.learner !== undefined;
    if (this.#options.learner !== undefined) this.#usedBytes = log.appendedBytes;
    outlet.send("binlogSync", id, { term, lastIndex: log.last.index, entries: [] });
    if (last.index >= log.last.index) track.hasCaughtUp = true;
    onProgress();
    this.pump();
  }

  #sendProbe(firstIndex: number, lastIndex: number): void {
    const { outlet, id, log, term } = this.#options;
    this.#afterLoading(probeIndexes(log, firstIndex, lastIndex), () => {
      outlet.send("binlogSyncProbe", id, { term, positions: probePositions(viewLog(log), firstIndex, lastIndex) });
    });
  }

  #copy(cause: SnapshotCause): void {
    const { outlet, id, track, learner, retries, onProgress } = this.#options;
    const isStreaming = track.mode === "streaming";
    const isOutrun = cause === "logGone" && track.isBehindCopy(isStreaming ? track.sentIndex : this.#openedAtIndex);
    // The snapshot's index must be above `lastIndex`, which is normally the follower's last index.
    // Subtract 1 if the follower was not streaming. Its last entry may then differ from the leader's,
    // so a snapshot at that same index helps too.
    const lastIndex = isStreaming ? track.sentIndex : Math.max(0, this.#openedAtIndex - 1);
    assert(this.#sender === undefined, "a stream carries at most one snapshot");
    track.become("copying");
    if (isOutrun && retries?.backoff.noteOutrun(retries.sample())) {
      // Abort first, so that the follower reports the failure to the manager.
      // It then opens a new stream, on which the pause takes place.
      outlet.send("snapshotAbort", id, { text: logOutrunText(learner?.isStill() === true) });
    } else this.#afterPause(retries?.backoff.takePause(), () => this.#sendSnapshot(cause, lastIndex));
    onProgress();
  }

  #afterPause(pause: CopyPause | undefined, run: () => void): void {
    const { retries } = this.#options;
    if (retries === undefined || pause === undefined || pause.advance(retries.sample())) run();
    else this.#pauseTimer = retries.clock.after(PAUSE_POLL_MS, () => this.#afterPause(pause, run));
  }

  #sendSnapshot(cause: SnapshotCause, lastIndex: number): void {
    const { outlet, id, log, track, term, snapshots, retries, onProgress } = this.#options;
    const learner = this.#options.learner?.isStill() ? this.#options.learner : undefined;
    const sender = new SnapshotSender(log, {
      outlet,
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
        // Retain the log after the snapshot's index, because the follower's next stream continues from there.
        track.copies(index);
        retries?.backoff.noteStarted(retries.sample());
        onProgress();
      }),
    );
  }
}
