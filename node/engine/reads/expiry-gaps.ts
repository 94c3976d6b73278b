/**
 * The stretches of a slot's expiry index that eviction need not read again. The index also lists hashes with expiring fields and keys
 * that were deleted since the last flush, and only the record distinguishes them from keys with an expiry. Gaps live in memory. Pure.
 *
 * Invariant: no clean record that a list is for has its entry in a gap of that list. A flush splits the gaps that it writes one into.
 */

import { assert } from "../../base/assert.ts";
import { recordDueMs, recordExpireAtMs } from "../format/record-format.ts";

/** A shorter stretch is cheaper to read than to skip. */
export const MIN_GAP_ENTRIES = 16;
/** Beyond this, the gap with the fewest entries is forgotten. */
const MAX_GAPS = 32;

/** A place in the expiry index: an entry's time, then its salted hash. */
export type ExpiryPosition = bigint;
export const INDEX_END: ExpiryPosition = 1n << 96n;

export function positionOf(timeMs: number, saltedHash: number): ExpiryPosition {
  return (BigInt(timeMs) << 32n) | BigInt(saltedHash >>> 0);
}

/** From `from`, up to but without `to`. */
export interface Stretch {
  readonly from: ExpiryPosition;
  readonly to: ExpiryPosition;
}

export interface Gap extends Stretch {
  /** Its first entry. The entries count as evenly spread from there on. */
  readonly first: ExpiryPosition;
  /** An estimate after a split. */
  readonly entryCount: number;
}

export class GapList {
  /** Ascending. No two of them touch. */
  #gaps: Gap[] = [];

  /** The first stretch from `position` on that has no gap. */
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

  /** Takes one position out of its gap, if it is in one. */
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
  /** Stretches without a key that has an expiry. */
  readonly volatile = new GapList();
  /** Stretches without a key that is listed at its own expiry. */
  readonly exact = new GapList();
  /** Whether a key with an expiry was seen that is listed earlier, at the expiry of one of its fields. */
  hasEarlyEntries = false;

  /** A flush has written the record whose value begins at `start`. */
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
    from: one.from < other.from ? one.from : other.from,
    to: one.to > other.to ? one.to : other.to,
    first: one.first < other.first ? one.first : other.first,
    entryCount: one.entryCount + other.entryCount,
  };
}
