/** What a slot of a standby table knows about its source, as nodes store it and a replicator asks for it. */

/** The feature level from which a table can be a standby. */
export const STANDBY_LEVEL = 4;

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

/** A cut is one position for each slot of the source, with whole transactions. Its mark is small enough for every slot to store. */
export interface CutMark {
  /** Grows with each cut of the table. */
  readonly number: number;
  /** The source's moment. It is 0 for a step of the first fill, which is no state that the source ever had. */
  readonly timeMs: number;
  /** A hash of the positions of all slots, 16 bytes. */
  readonly digest: Buffer;
}

/** What a slot holds ready for a cut, and applies on request. */
export interface StagedPart {
  readonly cut: CutMark;
  /** The slot's position in that cut. */
  readonly last: SourcePosition;
  /** `entries` are in the slot's data, on all replicas. A `copy` is at the leader only, and is lost with its leadership. */
  readonly kind: "entries" | "copy";
}

export interface StandbySlotStatus {
  /** The highest claim, or 0. Only its holder may change the slot. */
  readonly claim: number;
  /** The last source entry that the data contain. Undefined before the slot is filled. */
  readonly applied: SourcePosition | undefined;
  /** The last cut of which this slot has applied its whole part. */
  readonly cut: CutMark | undefined;
  /** It stays until all of it is applied, so `applied` may lie within it. */
  readonly staged: StagedPart | undefined;
  /** Set for good when the table is promoted, to the cut at which that happened. A sealed slot stages and applies nothing. */
  readonly sealed: CutMark | undefined;
}
