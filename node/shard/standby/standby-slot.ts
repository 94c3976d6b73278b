/**
 * One slot of a standby table, as its leader offers it to the replicator (docs/decisions/0071-standby-tables.md).
 * A node implements it on the slot's leader, and the replicator on a peer link to that node.
 *
 * Invariants
 * 1. Source entries are executed in their order, once each, with the source's time, seed and level.
 * 2. `applied` changes together with the data, on every replica and at every index of the slot's log.
 * 3. Nothing else moves the slot's time or changes its clients' data, except `retime` after the seal.
 * 4. Nothing that is staged is visible to clients.
 * 5. A call that fails or is repeated does no harm. After a failure, the caller asks for the status.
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
  /** The slot has a higher claim, or a failover has lost the caller's claim. */
  | "Unclaimed"
  /** The call does not fit the slot's status: another position, piece or cut, or the slot is sealed. */
  | "OutOfStep"
  /** The leader's disk has no room for the call's data. */
  | "NoRoom"
  /** An entry is above the cluster's feature level, or has a command that the node does not know. */
  | "EntryTooNew"
  /** An entry or a copy is malformed, or does not follow its predecessor. */
  | "BadEntries";

/** A part of the stream of a slot's source entries, each as a u32 length and a body. An entry may span pieces. */
export interface StagedPiece {
  readonly claim: number;
  /** The stream begins after this position, which must be `applied`. */
  readonly after: SourcePosition;
  /**
   * The piece's number, counted from 0 without gaps. Piece 0 discards anything staged earlier, and is refused while a staged part
   * is half applied.
   */
  readonly number: number;
  /** The next bytes of the stream, which may be none. */
  readonly bytes: Buffer;
  /** Set in the last piece. Entries after `last` are dropped. The status shows the staged part only after this piece. */
  readonly end?: { readonly cut: CutMark; readonly last: SourcePosition } | undefined;
}

/** What a copy says about its slot. */
export type CopyState = Pick<
  SlotRecord,
  "nowMs" | "keyCount" | "expiringCount" | "sizeBytes" | "termEnds" | "databases"
> & {
  readonly position: SourcePosition;
};

/** Takes a copy of the source's slot beside the slot's data, in the order of its keys and one call at a time. */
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
  /** The call had nothing left to do. */
  readonly wasDone: boolean;
}

/** Every promise resolves when the leader's log has the change. `confirm` waits for the followers. */
export interface StandbySlot {
  /** The status at the end of the leader's log. */
  status(): Promise<StandbySlotStatus>;
  /**
   * Stores `claim`, which must be higher than the slot's current claim. An earlier holder's incomplete part is discarded.
   * A sealed slot only returns its status.
   */
  claim(claim: number): Promise<StandbySlotStatus>;
  stage(piece: StagedPiece): Promise<void>;
  /** Begins to stage a copy of the source's slot. `state.position` is a position in the source's log. */
  stageCopy(claim: number, state: CopyState): Promise<CopyStager>;
  /** Applies the part that is staged for this cut, or the rest of it. It does nothing if that has been done. */
  apply(claim: number, cutNumber: number): Promise<StandbySlotStatus>;
  /** Forgets what is staged, even if it is half applied. */
  discard(claim: number): Promise<void>;
  /** Forgets what is staged, and seals the slot. It does nothing if that has been done. */
  seal(claim: number, cut: CutMark): Promise<void>;
  /** Counts, shifts or drops some more expiries of a sealed slot. Below feature level 5 it refuses with `EntryTooNew`. */
  retime(mode: ExpiryMode): Promise<RetimingStatus>;
  /**
   * Waits for at most `timeoutMs` until the followers have the leader's current log. Returns how many followers are still behind.
   * Learners, and followers whose node has no link to the leader, are not counted.
   */
  confirm(timeoutMs: number): Promise<{ readonly behindCount: number }>;
}
