/**
 * A key range of a slot's ordered index, read from the database and cached for scans.
 *
 * Invariant: the current keys between `gte` and `lt` result from three layers, of which a later layer wins:
 * `slice`, then `flushedSince`, then the slot's unflushed keys. So the piece stays usable after a flush, without another read.
 */

import { assert } from "../../base/assert.ts";
import { compareRanges } from "../../base/bytes/bytes.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import { INDEX_KEY_OFFSET } from "../format/key-codec.ts";
import type { KeySpan } from "../format/key-span.ts";
import type { RangeSlice } from "../store/store.ts";
import type { KeyBlock } from "./key-block.ts";

export class IndexPiece {
  readonly keyspace: Keyspace;
  readonly isReverse: boolean;
  /** The most entries to read for the piece. */
  readonly limit: number;
  /** The piece's key range. Before the read, it is the requested range. Afterwards, it is the range that `slice` covers. */
  gte: Buffer;
  lt: Buffer | undefined;
  /** The piece's entries. Undefined until the read has finished. */
  slice: RangeSlice | undefined;
  /** The error if the read hit damaged data. The piece then has no slice. */
  damage: unknown;
  /** The key blocks that were flushed since the piece was requested, oldest first. */
  readonly flushedSince: KeyBlock[] = [];
  /** The number of flushes since the piece was read. */
  flushCount = 0;
  /** When the piece was read, in ticks of the flusher's timer. PieceLoader uses it to evict old pieces. */
  tick = 0;
  /** Whether a scan has used the piece yet. */
  isUsed = false;

  constructor(keyspace: Keyspace, span: KeySpan, limit: number) {
    this.keyspace = keyspace;
    this.isReverse = span.isReverse;
    this.limit = limit;
    // Copy the bounds, because they may point into a client's input buffer.
    this.gte = Buffer.from(span.gte);
    this.lt = span.lt && Buffer.from(span.lt);
  }

  /** Stores the result of the read. If the slice covers only part of the requested range, `end` is the index key at which it ends. */
  fill(slice: RangeSlice, end: Buffer | undefined, tick: number): void {
    assert(this.slice === undefined, "a piece is read once");
    this.slice = slice;
    this.tick = tick;
    if (end !== undefined) this[this.isReverse ? "gte" : "lt"] = Buffer.from(end.subarray(INDEX_KEY_OFFSET));
  }

  /** Whether a scan of `span` can start with this piece. */
  serves(keyspace: Keyspace, span: KeySpan): boolean {
    if (!this.#isAlike(keyspace, span)) return false;
    if (span.isReverse) return compareBounds(this.gte, span.lt) < 0 && compareBounds(span.lt, this.lt) <= 0;
    return compareBounds(this.gte, span.gte) <= 0 && compareBounds(span.gte, this.lt) < 0;
  }

  /** Whether this piece was requested for exactly this span. */
  isFor(keyspace: Keyspace, { gte, lt, isReverse }: KeySpan): boolean {
    if (this.keyspace !== keyspace || this.isReverse !== isReverse) return false;
    return this.gte.equals(gte) && compareBounds(this.lt, lt) === 0;
  }

  /** Whether `span` starts exactly where this piece ends, as it does when a scan has used up the piece. */
  precedes(keyspace: Keyspace, span: KeySpan): boolean {
    if (!this.#isAlike(keyspace, span)) return false;
    return (span.isReverse ? compareBounds(this.gte, span.lt) : compareBounds(this.lt, span.gte)) === 0;
  }

  #isAlike(keyspace: Keyspace, { isReverse }: KeySpan): boolean {
    return this.slice !== undefined && this.keyspace === keyspace && this.isReverse === isReverse;
  }
}

/** Compares two key bounds. An undefined bound sorts after every key. */
export function compareBounds(one: Buffer | undefined, other: Buffer | undefined): number {
  if (one === undefined || other === undefined) return Number(one === undefined) - Number(other === undefined);
  return compareRanges(one, 0, one.length, other, 0, other.length);
}
