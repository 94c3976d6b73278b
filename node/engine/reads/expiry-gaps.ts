/**
 * Remembers which ranges of a slot's expiry index hold no key that eviction could choose, so that sampling can skip them.
 * These ranges are called gaps, and exist only in memory. Pure.
 *
 * Gaps occur because the index also lists hashes of which only fields expire, and keys that were deleted since the last flush.
 * Recognizing such an entry costs a read of its record.
 *
 * Invariant: a gap never hides a clean record that is a candidate for the gap's GapList.
 * When a flush writes such a record's index entry into a gap, the gap is split.
 */

import { assert } from "../../base/assert.ts";
import { greater, lesser } from "../../base/extremes.ts";
import { recordDueMs, recordExpireAtMs } from "../format/record-format.ts";

/** The fewest entries of a gap. A shorter range is cheaper to read than to skip. */
export const MIN_GAP_ENTRIES = 16;
/** The most gaps in a GapList. If there are more, the gap with the fewest index entries is forgotten. */
const MAX_GAPS = 32;

/** A place in the expiry index: an entry's time, then its salted hash. */
export type ExpiryPosition = bigint;
export const INDEX_END: ExpiryPosition = 1n << 96n;

export function positionOf(timeMs: number, saltedHash: number): ExpiryPosition {
  return (BigInt(timeMs) << 32n) | BigInt(saltedHash >>> 0);
}

/** The half-open range `[from, to)` of the expiry index. */
export interface Stretch {
  readonly from: ExpiryPosition;
  readonly to: ExpiryPosition;
}

export interface Gap extends Stretch {
  /**
   * The position of the first index entry in the gap.
   * When the gap is split, its `entryCount` is divided as if the entries were evenly spread between `first` and `to`.
   */
  readonly first: ExpiryPosition;
  /** The number of index entries in the gap. After a split, it is only an estimate. */
  readonly entryCount: number;
}

export class GapList {
  /** The gaps in ascending order. No two gaps touch. */
  #gaps: Gap[] = [];

  /** Returns the first range at or after `position` that lies outside all gaps. */
  nextOpen(position: ExpiryPosition): Stretch {
    let from = position;
    for (const gap of this.#gaps) {
      if (gap.from > from) return { from, to: gap.from };
      if (gap.to > from) from = gap.to;
    }
    return { from, to: INDEX_END };
  }

  add(gap: Gap): void {
    assert(gap.from <= gap.first && gap.first < gap.to, "a gap has its first entry");
    const touching = this.#gaps.filter(({ from, to }) => from <= gap.to && gap.from <= to);
    if (touching.length === 0 && gap.entryCount < MIN_GAP_ENTRIES) return;
    const before = this.#gaps.filter(({ to }) => to < gap.from);
    this.#gaps.splice(before.length, touching.length, touching.reduce(join, gap));
    this.#trim();
  }

  /** If a gap covers `position`, splits the gap so that it excludes the position. */
  open(position: ExpiryPosition): void {
    const at = this.#gaps.findIndex(({ to }) => position < to);
    const gap = this.#gaps[at];
    if (gap === undefined || position < gap.from) return;
    const { from, to, first, entryCount } = gap;
    const next = position + 1n;
    const countBefore = (entryCount * Math.max(0, Number(position - first))) / Number(to - first);
    const parts = [
      { from, to: position, first, entryCount: countBefore },
      { from: next, to, first: first > next ? first : next, entryCount: entryCount - countBefore },
    ];
    this.#gaps.splice(at, 1, ...parts.filter((part) => part.first < part.to));
    this.#trim();
  }

  #trim(): void {
    if (this.#gaps.length <= MAX_GAPS) return;
    const least = this.#gaps.reduce((one, other) => (other.entryCount < one.entryCount ? other : one));
    this.#gaps = this.#gaps.filter((gap) => gap !== least);
  }
}

export class ExpiryGaps {
  /** The ranges to skip when sampling keys with a TTL. They list no key that has an expiry of its own. */
  readonly volatile = new GapList();
  /** The ranges to skip when searching for the keys that expire first. They list no key at the time of its own expiry. */
  readonly exact = new GapList();
  /**
   * Whether a hash was seen that has a TTL, and a field that expires earlier.
   * The expiry index lists such a hash at the field's time, so the index's order does not show when the key expires.
   */
  hasEarlyEntries = false;

  /** Updates the gaps after a flush has written the record at `buf[start]`. */
  noteStored(saltedHash: number, buf: Uint8Array, start: number): void {
    const expireAtMs = recordExpireAtMs(buf, start);
    if (expireAtMs === 0) return;
    const dueMs = recordDueMs(buf, start);
    const position = positionOf(dueMs, saltedHash);
    this.volatile.open(position);
    if (dueMs === expireAtMs) this.exact.open(position);
    else this.hasEarlyEntries = true;
  }
}

function join(one: Gap, other: Gap): Gap {
  return {
    from: lesser(one.from, other.from),
    to: greater(one.to, other.to),
    first: lesser(one.first, other.first),
    entryCount: one.entryCount + other.entryCount,
  };
}
