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

/** `recovering`: its role is not known since the start, or its log is not applied yet. */
export type ReplicaRole = "recovering" | "leader" | "follower";

export type AppendResult =
  /** All are in the turn's buffer: in the file after the end of the turn. Entries that were there already are skipped. */
  | { readonly kind: "appended"; readonly last: LogPosition }
  /** Our entry before the first one given, or one of its index, is another: `ours` is that entry. */
  | { readonly kind: "conflict"; readonly ours: LogPosition }
  /** Entries between `last` and the first one given are missing here. */
  | { readonly kind: "gap"; readonly last: LogPosition }
  /** Not entries of this slot's log, or without order among themselves: the sender is broken. */
  | { readonly kind: "malformed" };

export type CutResult =
  /** The entries behind the position were set aside; `lostCount` of them. */
  | { readonly kind: "cut"; readonly lostCount: number; readonly path: string | undefined }
  /** The database has passed the position: only a snapshot helps. */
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
  /** Whether anything was left behind these ranges. */
  readonly hasMore: boolean;
  /** Entries of the ranges that are not wanted. */
  readonly keptCount: number;
  readonly keptBytes: number;
}

/** Takes a snapshot in, in the order of its keys and one call at a time: nothing of it is seen before `commit`. */
export interface SnapshotSink {
  /** Which of the snapshot's next ranges an interrupted copy has not left here as they are now. */
  compare(ranges: readonly SnapshotRange[]): Promise<RangeComparison>;
  /** It may resolve before the disk has the entries. A failure is then thrown by a later `write`, or by `commit`. */
  write(entries: Iterable<SnapshotEntry>): Promise<void>;
  /** Switches the slot to the snapshot, durably, in one step; its log goes on behind `position`. */
  commit(): Promise<void>;
  /** Forgets what was written; it is collected in the background. */
  abort(): Promise<void>;
  /** Keeps what was written for the next copy; at feature level 1 it is `abort`. Not after a write has failed. */
  suspend(): Promise<void>;
}

export interface SnapshotState {
  readonly position: LogPosition;
  /** The slot's time at the position. */
  readonly nowMs: number;
  readonly keyCount: number;
  /** Keys that have an expiry. */
  readonly expiringCount: number;
  /** Estimated. */
  readonly sizeBytes: number;
  readonly termEnds?: SlotRecord["termEnds"];
  readonly databases?: SlotRecord["databases"];
}

/** What a leader's followers need of it. */
export interface FollowerProgress {
  /** The lowest index that a follower has not acknowledged: kept in the log as far as its bound allows; Infinity: none. */
  readonly needFrom: number;
  /** The same for followers that are being copied, or catch up from a copy: kept within a larger bound. */
  readonly copiesNeedFrom: number;
  /** The highest index that a promotable follower has: the database is not let past it, as long as memory allows. */
  readonly acknowledged: number;
}

/** To acknowledge nothing of an older term than `term`, and in it only `vote`. */
export interface Promised {
  readonly term: number;
  readonly vote: ReplicaId;
}

/** What elections and commits need of a replica (docs/decisions/0037-consistent-tables.md). */
export interface ConsistentLog {
  readonly isConsistent: boolean;
  /** The highest index that is known here to be committed. Infinity in an asynchronous table. */
  readonly commitIndex: number;
  /** What is executed by the time that this resolves counts as committed. The replica must not lead. */
  becomeConsistent(): Promise<void>;
  becomeAsynchronous(): void;
  /** The log agrees with a leader's up to `index`, which is committed. A follower executes it. */
  commit(index: number): void;
  /** Names who decides when it serves, and is notified of its entries. */
  leadUnder(leadership: Leadership | undefined): void;
  /** Makes the first entry of its term, once `becomeLeader` has resolved. */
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

  /** What a replicator calls. Each call fails unless the replica serves a slot of a standby. */
  readonly standby: Omit<StandbySlot, "confirm">;

  /** Whether it executes clients' commands now. */
  readonly isServing: boolean;
  /** While it serves: no entry so far has a later time, and no future one gets an earlier time. */
  readonly nowMs: number;

  /** The last promise made; a replica may have come to know a higher term since. Undefined: none. */
  readonly promised: Promised | undefined;

  /** Leads in `term`: higher than any seen, or promised to itself since the start. Serves once all of its log is applied: resolves then. */
  becomeLeader(term: number): Promise<void>;
  /**
   * Makes an entry without commands where the log of a leader has none. So each slot that was led has one, and a replica without
   * any is known to lack something, also once nobody can ask the leader any more.
   */
  begin(): void;
  /** Follows in `term`, at least the highest seen: no client is served from now on. */
  becomeFollower(term: number): void;
  /**
   * Promises, durably when it resolves, to acknowledge nothing of an older term than `term`, led by `vote`.
   * @throws OperatingError PromiseNotKept where the log could not take it.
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
   * Bodies of the entries from `index` on, up to about `maxBytes` (at least one); undefined: the log lacks `index`.
   * With `onLoading` they end before a large entry that must be read first, so there may be none: ask again when `loaded`.
   */
  entriesFrom(
    index: number,
    maxBytes: number,
    onLoading?: (loaded: Promise<void>) => void,
  ): readonly Buffer[] | undefined;
  /** The position of the entry at `index`; undefined where the log does not hold it. */
  positionAt(index: number): LogPosition | undefined;
  /**
   * Takes entries of the leader: appended in this turn, executed in the background after it. None at all say that what is
   * here is the leader's: a follower that came back executes the rest of it.
   * @param last what `prepareAppend` gave for the last body.
   */
  appendFromLeader(bodies: readonly Buffer[], last?: PreparedCommands): AppendResult;
  /** What `append` gives to the logs of this node outlasts a crash as a whole or not at all. It must prepare nothing. */
  appendAsOne(append: () => void): void;
  /** The work on a large body that can be done in steps before it is appended. It changes nothing in the log. */
  prepareAppend(body: Buffer): PreparedCommands;
  /** For background work on this replica, which is charged to its table. */
  createPace(kind: WorkKind): Pace;
  /** Sets the entries behind `position` aside (a divergent tail) and goes on from there. */
  cutBehind(position: Pick<LogPosition, "index">): Promise<CutResult>;
  readHistory(): TermHistory;
  /** Saves in `lost-writes/` what a replica with that history lacks. Rejects if that fails: this replica must then be kept. */
  saveLostWrites(theirs: TermHistory, signal?: AbortSignal): Promise<void>;
  /**
   * Calls `listener` after each turn that put entries of this slot into the log's file, or failed to and dropped them:
   * `last` shows. Returns how to forget it.
   */
  onWritten(listener: () => void): () => void;
  /** Resolves when all entries up to the current `last` are durable. */
  whenDurable(): Promise<void>;
  /** The highest index that is durable. */
  readonly durableIndex: number;

  /** Keys and values of the slot, estimated. */
  readonly sizeBytes: number;
  /** Why the disk cannot take so much more of a copy without harm to clients; undefined if it can. */
  refuseCopy(sizeBytes: number): string | undefined;
  /**
   * @param receiverIndex the index that the snapshot must pass. If a consistent table's database has more, it is sent as it is.
   * A flush would wait for a commit, and that may need the receiver.
   * @param skipsIndex leaves out the ordered index and its state.
   */
  openSnapshot(receiverIndex?: number, skipsIndex?: boolean): Promise<SnapshotSource>;
  /** @param signal makes long calls of the sink reject with its reason. The sink may be suspended then. */
  installSnapshot(state: SnapshotState, signal?: AbortSignal): Promise<SnapshotSink>;
  /** Whether an interrupted copy has left something that the next one can resume from. */
  readonly hasPartialCopy: boolean;
  /** The replica needs no snapshot after all. */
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
  /** The present value of that option. */
  readonly copyLogBytes: number;
}
