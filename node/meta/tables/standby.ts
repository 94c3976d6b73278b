/** The types that describe how far a standby's slot has followed its source. Nodes store this state, and the replicator reads it. */

/**
 * What a topology says about a standby. Both states refuse writes.
 * - `filling`: a slot has no data yet, so reads are refused too.
 * - `following`: it serves reads.
 */
export type StandbyState = "filling" | "following";

/** The place of an entry in the log of the source's slot. */
export interface SourcePosition {
  readonly term: number;
  readonly index: number;
  readonly crc: number;
}

/**
 * Identifies a cut: one log position per source slot, chosen so that no transaction is split.
 * The mark is small enough to store in every slot.
 */
export interface CutMark {
  /** The cut's sequence number. A later cut of the table has a higher number. */
  readonly number: number;
  /**
   * The source's time at the cut. It is 0 for the intermediate cuts that are made while the standby is first filled, because the
   * source was never in the state of such a cut.
   */
  readonly timeMs: number;
  /** A hash of the positions of all slots, 16 bytes. */
  readonly digest: Buffer;
}

/** The data that bring one slot up to a cut. The slot has received them, but applies them only when the replicator asks it to. */
export interface StagedPart {
  readonly cut: CutMark;
  /** The position in the source's log that the slot reaches by applying this part. */
  readonly last: SourcePosition;
  /**
   * Staged `entries` are stored in the slot's data on all replicas.
   * A staged `copy` exists only on the leader, and is lost if the leader changes.
   */
  readonly kind: "entries" | "copy";
}

export interface StandbySlotStatus {
  /** The highest claim of any replicator, or 0. Only the replicator with this claim may change the slot. */
  readonly claim: number;
  /** The last source entry that the data contain. Undefined before the slot is filled. */
  readonly applied: SourcePosition | undefined;
  /** The last cut that this slot has fully applied. */
  readonly cut: CutMark | undefined;
  /**
   * The received data for the next cut. They stay here until all are applied,
   * so `applied` may be a position in the middle of them.
   */
  readonly staged: StagedPart | undefined;
  /** The cut at which the table was promoted. Once it is set, the slot never stages or applies anything again. */
  readonly sealed: CutMark | undefined;
}
