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

/**
 * Identifies a cut: one log position per source slot, chosen so that no transaction is split.
 * The mark is small enough to store in every slot.
 */
export interface CutMark {
  /** Grows with each cut of the table. */
  readonly number: number;
  /** The source's time at the cut. It is 0 for an intermediate cut of the first fill, which matches no real state of the source. */
  readonly timeMs: number;
  /** A hash of the positions of all slots, 16 bytes. */
  readonly digest: Buffer;
}

/** A slot's part of a cut that has been received, and is applied when the replicator requests it. */
export interface StagedPart {
  readonly cut: CutMark;
  /** The slot's position in that cut. */
  readonly last: SourcePosition;
  /**
   * Staged `entries` are stored in the slot's data on all replicas. A staged `copy` exists only on the leader, and is lost if the
   * leader changes.
   */
  readonly kind: "entries" | "copy";
}

export interface StandbySlotStatus {
  /** The highest claim of any replicator, or 0. Only the replicator with this claim may change the slot. */
  readonly claim: number;
  /** The last source entry that the data contain. Undefined before the slot is filled. */
  readonly applied: SourcePosition | undefined;
  /** The last cut of which this slot has applied its whole part. */
  readonly cut: CutMark | undefined;
  /** The staged part is kept until it is fully applied, so `applied` may point into it. */
  readonly staged: StagedPart | undefined;
  /** The cut at which the table was promoted. Once it is set, the slot never stages or applies anything again. */
  readonly sealed: CutMark | undefined;
}
