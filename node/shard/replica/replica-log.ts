/**
 * The port between a slot's replica and what replicates it: its log, its role, its snapshots.
 * Everything here is called on the main thread. Implemented by SlotReplica (slot-replica.ts).
 *
 * Invariants
 * 1. `last` counts only entries that are in the log's file; a turn that is being made is not seen.
 * 2. A replica serves only as a leader, without a fence, while its lease lasts, once all of its log is applied.
 * 3. The log of a follower changes only by `appendFromLeader`, `cutBehind` and an installed snapshot.
 */

import type { Pace } from "../../base/time/pace.ts";
import type { WorkKind } from "../../base/time/work-kinds.ts";
import type { GroupLink } from "../../binlog/group-link.ts";
import type { PreparedCommands } from "../../binlog/prepared-commands.ts";
import type { SlotRecord } from "../../engine/format/slot-record.ts";
import type { ReplicaId, TableId } from "../../meta/ids.ts";
import type { StandbySlot } from "../standby/standby-slot.ts";
import type { Leadership } from "./leaderships.ts";
import type { TermHistory } from "./term-history.ts";

/** An entry's place in a slot's log; all 0 before the first. */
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
  /** The local log differs from the leader's, at the index of a given entry or just before it. `ours` is the local entry. */
  | { readonly kind: "conflict"; readonly ours: LogPosition }
  /** Entries between `last` and the first one given are missing here. */
  | { readonly kind: "gap"; readonly last: LogPosition }
  /** The bodies are not entries of this slot, or are not consecutive. The sender is faulty. */
  | { readonly kind: "malformed" };

export type CutResult =
  /**
   * The entries after the position were removed. `lostCount` of them are lost writes, and `path` is the last file that they were
   * saved in.
   */
  | { readonly kind: "cut"; readonly lostCount: number; readonly path: string | undefined }
  /** The database is already past the position, so the replica needs a snapshot. */
  | { readonly kind: "needsSnapshot" };

export interface SnapshotEntry {
  /** A key of docs/formats/keys.md without its generation. */
  readonly key: Buffer;
  readonly value: Buffer;
}

/** The state of a slot at one position; the replica's writes go on meanwhile. Must be closed. */
export interface SnapshotSource extends SnapshotState {
  /** The next entries, about `maxBytes` of them; none at the end. */
  next(maxBytes: number): Promise<readonly SnapshotEntry[]>;
  close(): Promise<void>;
}

/** See copy-ranges.ts. */
export interface SnapshotRange {
  readonly lastKey: Buffer;
  readonly digest: Buffer;
}

export interface RangeComparison {
  readonly isWanted: readonly boolean[];
  /** Whether the interrupted copy has more entries after these ranges. */
  readonly hasMore: boolean;
  /** The number of entries in the matching ranges, which need not be sent again. */
  readonly keptCount: number;
  readonly keptBytes: number;
}

/** Receives a snapshot, in key order and one call at a time. Nothing of it is visible before `commit`. */
export interface SnapshotSink {
  /** Compares the snapshot's next ranges with the data of an interrupted copy. Returns which ranges differ, and must be sent. */
  compare(ranges: readonly SnapshotRange[]): Promise<RangeComparison>;
  /** It may resolve before the disk has the entries. A failure is then thrown by a later `write`, or by `commit`. */
  write(entries: Iterable<SnapshotEntry>): Promise<void>;
  /** Switches the slot to the snapshot, durably, in one step; its log goes on behind `position`. */
  commit(): Promise<void>;
  /** Forgets what was written; it is collected in the background. */
  abort(): Promise<void>;
  /**
   * Keeps the written data, so that the next copy can resume. At feature level 1 it acts as `abort`.
   * Do not call it after a failed write.
   */
  suspend(): Promise<void>;
}

export interface SnapshotState {
  readonly position: LogPosition;
  /** The slot's time at the position. */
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
  /** Like `needFrom`, for followers that receive a snapshot or catch up after one. Their log has a larger size limit. */
  readonly copiesNeedFrom: number;
  /** The highest index that a promotable follower has. The leader does not flush past it, as long as memory allows. */
  readonly acknowledged: number;
}

/** A replica's promise to acknowledge no entries from leaders of terms below `term`, and in `term` only from the replica `vote`. */
export interface Promised {
  readonly term: number;
  readonly vote: ReplicaId;
}

/** What elections and commits need of a replica (docs/decisions/0037-consistent-tables.md). */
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
  /** Sets the Leadership that decides when this replica may serve, and that is notified of its new entries. */
  leadUnder(leadership: Leadership | undefined): void;
  /** Appends the no-op that opens the leader's term. Call it after `becomeLeader` has resolved. */
  openTerm(link: GroupLink | undefined): void;
  /** Takes the data of a former leader back to the commit index. The entries stay in the log. */
  forgetUncommitted(): Promise<void>;
}

export interface ReplicaLog extends ConsistentLog {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
  readonly role: ReplicaRole;
  /** The highest term that this replica has seen, promised or led in. */
  readonly term: number;
  /** The last entry in the log. */
  readonly last: LogPosition;
  /** As `last.index`, but with the entries of the current turn. */
  readonly appendedIndex: number;
  /** The last entry that is executed. At the leader of a standby it can be before `last`. */
  readonly applied: LogPosition;
  /** The lowest index that the log still holds; `last.index + 1` where it holds none. */
  readonly firstIndex: number;
  /** Grows by the size of each new entry. */
  readonly appendedBytes: number;

  /** The interface for a standby's replicator. Each call fails unless this replica serves a slot of a standby. */
  readonly standby: Omit<StandbySlot, "confirm">;

  /** Whether it executes clients' commands now. */
  readonly isServing: boolean;
  /**
   * The slot's current time. While the replica serves, no existing entry has a later time, and no future entry gets an earlier
   * time.
   */
  readonly nowMs: number;

  /** The last promise made; a replica may have come to know a higher term since. Undefined: none. */
  readonly promised: Promised | undefined;

  /**
   * Becomes the leader in `term`. The term must be higher than any seen, or one that the replica has promised to itself since
   * startup. Resolves when the whole log is applied, from when the replica serves.
   */
  becomeLeader(term: number): Promise<void>;
  /**
   * Appends a no-op if the leader's log is empty. Every slot that has had a leader then has an entry.
   * So an empty replica is known to be behind, even if the leader can no longer be asked.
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
  /** Refuses clients while ownership moves (`true`), or takes them again. */
  setFenced(isFenced: boolean): void;
  /** Resolves when every entry of the log is executed; at a follower of a consistent table, every committed one. */
  applyAll(): Promise<void>;
  setFollowerProgress(progress: FollowerProgress): void;
  /** The archive has all entries before `fromIndex`. Until this is called, an archived table's whole log counts as needed. */
  keepForArchive(fromIndex: number): void;

  /**
   * Returns the bodies of the entries from `index` on: about `maxBytes`, and at least one.
   * Returns undefined if the log lacks `index`.
   * With `onLoading`, the list ends before a large entry that must be loaded first, so it may be empty.
   * Call again when `loaded` resolves.
   */
  entriesFrom(
    index: number,
    maxBytes: number,
    onLoading?: (loaded: Promise<void>) => void,
  ): readonly Buffer[] | undefined;
  /** The position of the entry at `index`; undefined where the log does not hold it. */
  positionAt(index: number): LogPosition | undefined;
  /**
   * Appends the leader's entries in this turn, and executes them in the background afterwards.
   * An empty list confirms that the local log matches the leader's, so a returning follower executes its unapplied entries.
   * @param last the result of `prepareAppend` for the last body.
   */
  appendFromLeader(bodies: readonly Buffer[], last?: PreparedCommands): AppendResult;
  /** Runs `append`, whose entries in any slots then survive a crash together or not at all. `append` must not use prepared bodies. */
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
   * Opens a snapshot to send to another replica.
   * @param receiverIndex the snapshot must be past this index. If a consistent table's database already is, it is sent without a
   * flush. A flush would wait for a commit, which may need the receiver.
   * @param skipsIndex leaves out the ordered index and its state.
   */
  openSnapshot(receiverIndex?: number, skipsIndex?: boolean): Promise<SnapshotSource>;
  /** @param signal makes long calls of the sink reject with its reason. The sink may be suspended then. */
  installSnapshot(state: SnapshotState, signal?: AbortSignal): Promise<SnapshotSink>;
  /** Whether an interrupted copy has left something that the next one can resume from. */
  readonly hasPartialCopy: boolean;
  /** Discards the data of an interrupted copy, when the replica no longer needs a snapshot. */
  dropPartialCopy(): void;
  /** Whether data that an earlier copy has replaced or abandoned still take much disk space. They are being deleted. */
  readonly hasObsoleteCopy: boolean;
  readonly nodeLogUse: NodeLogUse;
  /** A digest of the slot's logical contents at `applied`, the same on all replicas whatever their layout. Hex. */
  digest(): Promise<string>;
}

/** All slots of a node share one binlog, so the writes to any of them count against the log that a copy needs. */
export interface NodeLogUse {
  /** The bytes that the node has logged since its start. */
  readonly writtenBytes: number;
  /** The current value of the option `copyLogBytes`: the most log that is kept for copies. */
  readonly copyLogBytes: number;
}
