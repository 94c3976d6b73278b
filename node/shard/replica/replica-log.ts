/**
 * The interface through which replication uses a replica's log, role and snapshots.
 * All methods run on the main thread. `SlotReplica` (slot-replica.ts) implements it.
 *
 * Invariants
 * 1. `last` covers only entries that are written to the log file. It excludes those of the current turn.
 * 2. A replica serves only if it is the leader, is not fenced, holds the lease, and has applied its whole log.
 * 3. A follower's log changes only through `appendFromLeader`, `cutBehind`, or the installation of a snapshot.
 */

import type { Pace } from "../../base/time/pace.ts";
import type { WorkKind } from "../../base/time/work-kinds.ts";
import type { GroupLink } from "../../binlog/group-link.ts";
import type { PreparedCommands } from "../../binlog/prepared-commands.ts";
import type { ReadWait } from "../../binlog/reader.ts";
import type { SlotRecord } from "../../engine/format/slot-record.ts";
import type { UnconfirmedWrites } from "../../engine/transactions/unconfirmed-writes.ts";
import type { ReplicaId, TableId } from "../../meta/ids.ts";
import type { StandbySlot } from "../standby/standby-slot.ts";
import type { Leadership } from "./leaderships.ts";
import type { TermHistory } from "./term-history.ts";

/** The position of an entry in a slot's log. All fields are 0 for a log that has never had an entry. */
export interface LogPosition {
  readonly term: number;
  readonly index: number;
  /** CRC-32 of the entry's body. */
  readonly crc: number;
}

/** `recovering`: the replica has not learned its role since startup, or has not applied its log yet. */
export type ReplicaRole = "recovering" | "leader" | "follower";

export type AppendResult =
  /**
   * All entries are in the turn's buffer, and reach the file at the end of the turn.
   * Entries that the log already had were skipped.
   */
  | { readonly kind: "appended"; readonly last: LogPosition }
  /** The local entry `ours` differs from the leader's entry at that index. The index is in the received batch, or just before it. */
  | { readonly kind: "conflict"; readonly ours: LogPosition }
  /** The local log ends at `last`, and lacks the entries between there and the first entry that the leader sent. */
  | { readonly kind: "gap"; readonly last: LogPosition }
  /** The bodies are not entries of this slot, or are not consecutive. The sender is faulty. */
  | { readonly kind: "malformed" };

export type CutResult =
  /**
   * The entries after the position were removed.
   * `lostCount` of them are lost writes, and `path` is the last file that they were saved in.
   */
  | { readonly kind: "cut"; readonly lostCount: number; readonly path: string | undefined }
  /** The log cannot be truncated, because later entries are already flushed to the database. The replica needs a snapshot. */
  | { readonly kind: "needsSnapshot" };

export interface SnapshotEntry {
  /** The database key (docs/formats/keys.md), with its generation prefix removed. */
  readonly key: Buffer;
  readonly value: Buffer;
}

/** Reads a snapshot of a slot at one log position, while the replica keeps taking writes. The caller must close it. */
export interface SnapshotSource extends SnapshotState {
  /** The next entries, about `maxBytes` of them; none at the end. */
  next(maxBytes: number): Promise<readonly SnapshotEntry[]>;
  close(): Promise<void>;
}

/** A range of a snapshot's keys, with a digest of its entries. A resumed copy skips matching ranges (copies/copy-ranges.ts). */
export interface SnapshotRange {
  readonly lastKey: Buffer;
  readonly digest: Buffer;
}

export interface RangeComparison {
  readonly isWanted: readonly boolean[];
  /** Whether the data left by the interrupted copy goes on past the compared ranges. */
  readonly hasMore: boolean;
  /** The number of entries in the matching ranges, which need not be sent again. */
  readonly keptCount: number;
  readonly keptBytes: number;
}

/** Receives a snapshot, in key order and one call at a time. Nothing of it is visible before `commit`. */
export interface SnapshotSink {
  /** Compares the snapshot's next ranges with the data of an interrupted copy. Returns which ranges differ, and must be sent. */
  compare(ranges: readonly SnapshotRange[]): Promise<RangeComparison>;
  /** Stores the next entries. It may resolve before they are on disk, so a later `write` or `commit` may throw their error. */
  write(entries: Iterable<SnapshotEntry>): Promise<void>;
  /** Replaces the slot's data with the snapshot, atomically and durably. The log then continues after the snapshot's position. */
  commit(): Promise<void>;
  /** Abandons the snapshot. The data written so far is deleted in the background. */
  abort(): Promise<void>;
  /**
   * Keeps the written data, so that the next copy can resume.
   * Do not call it after a failed write.
   */
  suspend(): Promise<void>;
}

export interface SnapshotState {
  readonly position: LogPosition;
  /** The slot's time at the snapshot's log position. */
  readonly nowMs: number;
  readonly keyCount: number;
  /** Keys that have an expiry. */
  readonly expiringCount: number;
  /** The estimated size of the slot's keys and values. */
  readonly sizeBytes: number;
  readonly termEnds?: SlotRecord["termEnds"];
  readonly databases?: SlotRecord["databases"];
}

/** The progress of a leader's followers, which limits the leader's log retention and flushes. */
export interface FollowerProgress {
  /** The lowest index that some follower has not acknowledged, or Infinity. The log is kept from there, up to its size limit. */
  readonly needFrom: number;
  /** Like `needFrom`, for followers that receive a snapshot or catch up after one. The leader may keep more log for them. */
  readonly copiesNeedFrom: number;
  /**
   * The highest index acknowledged by a follower that could become the leader.
   * The leader flushes later entries to its database only if it runs short of memory.
   */
  readonly acknowledged: number;
}

/**
 * A replica's vote, as in Raft. The replica acknowledges no entries from leaders of terms below `term`.
 * In `term` itself, it acknowledges entries only from the replica `vote`.
 */
export interface Promised {
  readonly term: number;
  readonly vote: ReplicaId;
}

/**
 * The part of a replica's interface that consistent tables use for elections and commits
 * (docs/decisions/0037-consistent-tables.md).
 */
export interface ConsistentLog {
  readonly isConsistent: boolean;
  /** The highest index that is known here to be committed. Infinity in an asynchronous table. */
  readonly commitIndex: number;
  /**
   * Switches the replica to consistent mode. All entries executed by the time this resolves count as committed.
   * The replica must not lead.
   */
  becomeConsistent(): Promise<void>;
  becomeAsynchronous(): void;
  /** Raises the commit index. The log must match the leader's up to `index`. A follower then executes the committed entries. */
  commit(index: number): void;
  /** Undoes the effects of a former leader's uncommitted entries on its data. The entries themselves stay in the log. */
  forgetUncommitted(): Promise<void>;
}

/** The part of a replica's interface for leaders whose replies wait for a commit (leaderships.ts). */
export interface CommittingLog {
  /** A new leader may discard the entries after this index. Infinity in an asynchronous table. */
  readonly finalIndex: number;
  /** False until a synchronous leader has confirmed the log that it inherited. `finalIndex` may then lack acknowledged writes. */
  readonly isFinalIndexKnown: boolean;
  /** Whether the slot's in-sync set has members. A failover then discards only entries that were never acknowledged. */
  hasSetMembers: boolean;
  /**
   * Sets the Leadership that holds this replica's replies, and that is notified of its new entries.
   * @param unconfirmed learns which records the slot's transactions read and change.
   */
  leadUnder(leadership: Leadership | undefined, unconfirmed?: UnconfirmedWrites): void;
  /** Undoes the `leadUnder` that named `unconfirmed`. Does nothing if the replica has got another Leadership since. */
  leaveLeadership(unconfirmed: UnconfirmedWrites): void;
  /** Appends the no-op that opens the leader's term. The whole log must be applied. */
  openTerm(link: GroupLink | undefined): void;
  /**
   * Sets `finalIndex` in a synchronous table.
   * @param inheritedIndex the end of a new leader's log, if that is not confirmed yet.
   */
  holdAfter(index: number, inheritedIndex?: number): void;
}

export interface ReplicaLog extends ConsistentLog, CommittingLog {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
  readonly role: ReplicaRole;
  /** The highest term that this replica has seen, promised or led in. */
  readonly term: number;
  /** The last entry in the log. */
  readonly last: LogPosition;
  /** As `last.index` and `last.term`, but with the entries of the current turn. */
  readonly appendedIndex: number;
  readonly appendedTerm: number;
  /** The last entry that is executed. At the leader of a standby it can be before `last`. */
  readonly applied: LogPosition;
  /** The lowest index that the log still holds; `last.index + 1` where it holds none. */
  readonly firstIndex: number;
  /** Grows by the size of each new entry. */
  readonly appendedBytes: number;

  /** The interface for a standby's replicator. Each call fails unless this replica serves a slot of a standby. */
  readonly standby: Omit<StandbySlot, "confirm">;

  /** Whether it applies its log now. A restarted replica does not, until it leads or has heard from a leader. */
  readonly isReplaying: boolean;
  /** Whether it executes clients' commands now. */
  readonly isServing: boolean;
  /**
   * The slot's current time. While the replica serves, no existing entry has a later time,
   * and no future entry gets an earlier time.
   */
  readonly nowMs: number;

  /** The term and vote of the last `promise` call, or undefined if there was none. `term` may have risen above it since. */
  readonly promised: Promised | undefined;

  /**
   * Becomes the leader in `term`. Resolves when the whole log is applied and the replica begins to serve.
   * `term` must be higher than any term seen so far, unless the replica has voted for itself in `term` since startup.
   */
  becomeLeader(term: number): Promise<void>;
  /**
   * Appends a no-op if the leader's log is empty, so that every slot that has had a leader has at least one entry.
   * A replica with an empty log is then known to be behind, even when the leader is unreachable.
   */
  begin(): void;
  /** Becomes a follower in `term`, and stops serving clients. The term must be at least the highest seen. */
  becomeFollower(term: number): void;
  /**
   * Promises to follow only the replica `vote` in `term`, and to acknowledge nothing from an older term.
   * Resolves when the promise is durable.
   * @throws OperatingError PromiseNotKept if the log could not be written.
   */
  promise(term: number, vote: ReplicaId): Promise<void>;
  /** Sets or lifts the fence. A fenced replica refuses clients' commands, as it must while the slot's leader changes. */
  setFenced(isFenced: boolean): void;
  /** Resolves when every entry of the log is executed; at a follower of a consistent table, every committed one. */
  applyAll(): Promise<void>;
  setFollowerProgress(progress: FollowerProgress): void;
  /**
   * Keeps the log from `fromIndex` on for the archiver, which has archived all earlier entries.
   * Before the first call, the archiver is assumed to need the whole log of an archived table.
   */
  keepForArchive(fromIndex: number): void;

  /**
   * Returns the bodies of the entries from `index` on: about `maxBytes`, and at least one.
   * Returns undefined if the log lacks `index`.
   * With `wait`, the list ends before an entry that is not in memory, so it may be empty. Call again when `loaded` resolves.
   * Without it, such an entry is read on this thread.
   */
  entriesFrom(index: number, maxBytes: number, wait?: ReadWait): readonly Buffer[] | undefined;
  /** The position of the entry at `index`; undefined where the log does not hold it. It may block (see load-entries.ts). */
  positionAt(index: number): LogPosition | undefined;
  /** The term of `positionAt(index)`. It reads no file. */
  termAt(index: number): number | undefined;
  /** The CRC of the entry before `firstIndex`. Undefined if the log holds no entry. */
  readonly crcBeforeFirst: number | undefined;
  /**
   * Appends the leader's entries in this turn, and applies them in the background afterwards.
   * Pass an empty list to confirm that the local log matches the leader's.
   * A reconnected follower then applies the entries that it already had.
   * @param last the result of `prepareAppend` for the last body.
   */
  appendFromLeader(bodies: readonly Buffer[], last?: PreparedCommands): AppendResult;
  /**
   * Runs the callback `append`. A crash keeps all the entries that it appends or none, even if they are in different slots.
   * The callback must not use a result of `prepareAppend`.
   */
  appendAsOne(append: () => void): void;
  /** Begins the stepwise preparation of a large body for `appendFromLeader`. It changes nothing in the log. */
  prepareAppend(body: Buffer): PreparedCommands;
  /** Returns a Pace for background work on this replica. The time is charged to its table. */
  createPace(kind: WorkKind): Pace;
  /** Truncates a divergent tail: saves the entries after `position` as lost writes, and continues the log from `position`. */
  cutBehind(position: Pick<LogPosition, "index">): Promise<CutResult>;
  readHistory(): TermHistory;
  /**
   * Saves in `lost-writes/` the local writes that a replica with the history `theirs` lacks.
   * If this rejects, the local replica must be kept.
   */
  saveLostWrites(theirs: TermHistory, signal?: AbortSignal): Promise<void>;
  /**
   * Calls `listener` after each turn that wrote entries of this slot, or that failed and dropped them.
   * `last` shows which happened. Returns a function that removes the listener.
   */
  onWritten(listener: () => void): () => void;
  /** Resolves when all entries up to the current `last` are durable. */
  whenDurable(): Promise<void>;
  /** The highest index that is durable. */
  readonly durableIndex: number;

  /** The estimated size of the slot's keys and values. */
  readonly sizeBytes: number;
  /** Returns the reason why the disk cannot take `sizeBytes` more of a copy without harming clients, or undefined if it can. */
  refuseCopy(sizeBytes: number): string | undefined;
  /**
   * Opens a snapshot to send to another replica. The slot is normally flushed first.
   * @param receiverIndex the snapshot must be past this index. A consistent table skips the flush if its database is already past
   * it. A flush waits for entries to commit, which may be impossible until the receiver has caught up.
   * @param skipsIndex leaves out the ordered index and its state.
   */
  openSnapshot(receiverIndex?: number, skipsIndex?: boolean): Promise<SnapshotSource>;
  /**
   * Begins to receive a snapshot, and returns the sink for its entries.
   * @param signal aborts the sink's long-running calls, which reject with the signal's reason.
   * `suspend` may still be called afterwards.
   */
  installSnapshot(state: SnapshotState, signal?: AbortSignal): Promise<SnapshotSink>;
  /** Whether an interrupted copy has left something that the next one can resume from. */
  readonly hasPartialCopy: boolean;
  /** Discards the data of an interrupted copy, when the replica no longer needs a snapshot. */
  dropPartialCopy(): void;
  /**
   * Whether much disk space is still taken by data that is being deleted: an abandoned snapshot,
   * or data that a snapshot replaced.
   */
  readonly hasObsoleteCopy: boolean;
  readonly nodeLogUse: NodeLogUse;
  /** Returns a hex digest of the slot's keys and values at `applied`. It does not depend on how a replica stores them. */
  digest(): Promise<string>;
}

/**
 * How much log the node has written, and how much it keeps for followers that receive a snapshot.
 * The figures are node-wide, because all slots share one binlog: writes to any slot use up that allowance.
 */
export interface NodeLogUse {
  /** The bytes that the node has logged since its start. */
  readonly writtenBytes: number;
  /** The current value of the option `copyLogBytes`: the most log that is kept for copies. */
  readonly copyLogBytes: number;
}
