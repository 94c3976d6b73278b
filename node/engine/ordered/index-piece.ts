/**
 * A piece of a slot's ordered index as the database had it.
 * Invariant: the slice, overridden by `flushedSince` and then by the slot's unflushed keys, is the index as it is now, between
 * `gte` and `lt`. So a flush during the read, or soon after it, does not make a scan read again.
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
  /** The most entries that are read for it. */
  readonly limit: number;
  /** The keys that it is wanted for, and once it is read, those that it covers. */
  gte: Buffer;
  lt: Buffer | undefined;
  /** Undefined while it is being read. */
  slice: RangeSlice | undefined;
  /** Why it could not be read. It then has no slice. */
  damage: unknown;
  /** What was flushed since it was asked for, the oldest first. */
  readonly flushedSince: KeyBlock[] = [];
  /** Flushes since it was read. */
  flushCount = 0;
  /** The flusher's tick at which it was read. */
  tick = 0;
  /** Whether the scan that asked for it has had it. */
  isUsed = false;

  constructor(keyspace: Keyspace, span: KeySpan, limit: number) {
    this.keyspace = keyspace;
    this.isReverse = span.isReverse;
    this.limit = limit;
    // The bounds may lie in a client's input.
    this.gte = Buffer.from(span.gte);
    this.lt = span.lt && Buffer.from(span.lt);
  }

  /** @param end the index key at which the slice ends short of the piece's bound. */
  fill(slice: RangeSlice, end: Buffer | undefined, tick: number): void {
    assert(this.slice === undefined, "a piece is read once");
    this.slice = slice;
    this.tick = tick;
    if (end !== undefined) this[this.isReverse ? "gte" : "lt"] = Buffer.from(end.subarray(INDEX_KEY_OFFSET));
  }

  /** Whether a scan of the span can begin with it. */
  serves(keyspace: Keyspace, span: KeySpan): boolean {
    if (!this.#isAlike(keyspace, span)) return false;
    if (span.isReverse) return compareBounds(this.gte, span.lt) < 0 && compareBounds(span.lt, this.lt) <= 0;
    return compareBounds(this.gte, span.gte) <= 0 && compareBounds(span.gte, this.lt) < 0;
  }

  /** Whether it was asked for by a scan of this very span. */
  isFor(keyspace: Keyspace, { gte, lt, isReverse }: KeySpan): boolean {
    if (this.keyspace !== keyspace || this.isReverse !== isReverse) return false;
    return this.gte.equals(gte) && compareBounds(this.lt, lt) === 0;
  }

  /** Whether the span begins where the piece ends. */
  precedes(keyspace: Keyspace, span: KeySpan): boolean {
    if (!this.#isAlike(keyspace, span)) return false;
    return (span.isReverse ? compareBounds(this.gte, span.lt) : compareBounds(this.lt, span.gte)) === 0;
  }

  #isAlike(keyspace: Keyspace, { isReverse }: KeySpan): boolean {
    return this.slice !== undefined && this.keyspace === keyspace && this.isReverse === isReverse;
  }
}

/** Undefined is above every key. */
export function compareBounds(one: Buffer | undefined, other: Buffer | undefined): number {
  if (one === undefined || other === undefined) return Number(one === undefined) - Number(other === undefined);
  return compareRanges(one, 0, one.length, other, 0, other.length);
}
