/**
 * The interface through which the replicator writes to one slot of a standby table (docs/decisions/0071-standby-tables.md).
 * The slot's leader implements it. The replicator has a proxy that sends each call to the leader over a peer link.
 *
 * Invariants
 * 1. The source's entries are executed in order, once each, with their original time, seed and feature level.
 * 2. `applied`, the position reached in the source's log, changes atomically with the data. That holds on every replica.
 * 3. Only the source's data advances the slot's time or changes clients' keys. The exception is `retime` on a sealed slot.
 * 4. Staged data is not visible to clients.
 * 5. A failed or repeated call does no harm. After a failure, the caller asks for the status.
 */

import type { SlotRecord } from "../../engine/format/slot-record.ts";
import type { StoreEntry } from "../../engine/store/store.ts";
import type { ExpiredCounts, ExpiryMode } from "../../meta/tables/expiry-modes.ts";
import type { CutMark, SourcePosition, StandbySlotStatus } from "../../meta/tables/standby.ts";

/** The most bytes of one `StagedPiece`. */
export const MAX_PIECE_BYTES = 1024 * 1024;

/** The codes of the OperatingErrors with which a call is refused. */
export type StandbyRefusal =
  /** The node does not lead the slot or does not serve it now, or a link to it is missing. Try again. */
  | "NotLeading"
  /** The table is not a standby in the node's topology. */
  | "NotStandby"
  /** The slot does not have the caller's claim. Either a replicator has stored a higher one, or a failover has lost it. */
  | "Unclaimed"
  /** The slot expects a different position, piece number or cut than the call gives, or the slot is sealed. */
  | "OutOfStep"
  /** The leader's disk has no room for the call's data. */
  | "NoRoom"
  /** An entry is above the cluster's feature level, or has a command that the node does not know. */
  | "EntryTooNew"
  /** An entry or a copy is malformed, or does not follow its predecessor. */
  | "BadEntries";

/**
 * One chunk of the byte stream in which the replicator sends the source's log entries.
 * Each entry is a u32 length followed by its body, and may span several chunks.
 */
export interface StagedPiece {
  readonly claim: number;
  /** The position in the source's log after which the stream begins. It must equal `applied` in the slot's status. */
  readonly after: SourcePosition;
  /**
   * The piece's number, counted from 0 without gaps. Piece 0 discards anything staged earlier, and is refused while a staged part
   * is half applied.
   */
  readonly number: number;
  /** The next bytes of the stream, which may be none. */
  readonly bytes: Buffer;
  /**
   * Set only in the last piece of the stream. `last` is the last entry that belongs to `cut`, and any later entries are dropped.
   * The slot's status shows the entries as staged only once this piece has arrived.
   */
  readonly end?: { readonly cut: CutMark; readonly last: SourcePosition } | undefined;
}

/** The metadata of a slot's copy: its time, key counts and size, and its position in the source's log. */
export type CopyState = Pick<
  SlotRecord,
  "nowMs" | "keyCount" | "expiringCount" | "sizeBytes" | "termEnds" | "databases"
> & {
  readonly position: SourcePosition;
};

/**
 * Receives a full copy of the source table's slot, and stores it apart from the slot's current data.
 * Entries must arrive in key order, and calls must not overlap.
 */
export interface CopyStager {
  write(entries: readonly StoreEntry[]): Promise<void>;
  /**
   * Completes the copy, which the status then shows as staged. It stays staged even if the caller goes away, until `apply`,
   * `discard` or the next part.
   */
  finish(cut: CutMark): Promise<void>;
  abort(): Promise<void>;
}

export interface RetimingStatus extends ExpiredCounts {
  /** Whether all expiries had already been processed before this call of `retime`. */
  readonly wasDone: boolean;
}

/** Each method resolves as soon as its change is in the leader's log. Call `confirm` to wait for the followers too. */
export interface StandbySlot {
  /** Returns the slot's status as of the leader's last log entry. */
  status(): Promise<StandbySlotStatus>;
  /**
   * Stores `claim`, which must be higher than the slot's current claim. An earlier holder's incomplete part is discarded.
   * A sealed slot only returns its status.
   */
  claim(claim: number): Promise<StandbySlotStatus>;
  stage(piece: StagedPiece): Promise<void>;
  /** Begins to stage a copy of the source's slot. `state.position` is a position in the source's log. */
  stageCopy(claim: number, state: CopyState): Promise<CopyStager>;
  /** Applies the entries or the copy staged for the cut `cutNumber`. It resumes an interrupted attempt, and is idempotent. */
  apply(claim: number, cutNumber: number): Promise<StandbySlotStatus>;
  /** Discards the staged entries or copy, even if some of the entries are already applied. */
  discard(claim: number): Promise<void>;
  /** Discards any staged entries or copy, and seals the slot at `cut`. Does nothing if the slot is already sealed. */
  seal(claim: number, cut: CutMark): Promise<void>;
  /** Counts, shifts or drops some more expiries of a sealed slot. */
  retime(mode: ExpiryMode): Promise<RetimingStatus>;
  /**
   * Waits for at most `timeoutMs` until the followers have the leader's current log. Returns how many followers are still behind.
   * Learners, and followers whose node has no link to the leader, are not counted.
   * In a sealed slot, the leader syncs its log first, and a follower is behind until it has synced too.
   */
  confirm(timeoutMs: number): Promise<{ readonly behindCount: number }>;
}
