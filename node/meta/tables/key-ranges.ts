/**
 * The ranges of a Range table, compiled for look-ups. A slot holds the keys from its first key (inclusive) to the table's next
 * larger first key (exclusive). Keys compare as unsigned bytes.
 *
 * Invariants
 * 1. The first keys are distinct, and one of them is empty. So every key lies in exactly one range.
 * 2. Slot numbers need not follow key order. A range's position in key order is called its rank.
 * 3. A KeyRanges object is immutable. Different bounds need a new object.
 */

import { assert } from "../../base/assert.ts";

/** The keys `firstKey <= key < endKey`. The last range has no end. */
export interface KeyRange {
  readonly slot: number;
  readonly firstKey: Buffer;
  readonly endKey: Buffer | undefined;
}

export class KeyRanges {
  /** All ranges, in key order. */
  readonly all: readonly KeyRange[];
  /** The first keys of all ranges, concatenated in key order. The i-th key runs from `#offsets[i]` up to `#offsets[i + 1]`. */
  readonly #bytes: Uint8Array;
  readonly #offsets: Int32Array;
  readonly #slotByRank: Uint16Array;
  readonly #rankBySlot: Uint16Array;

  /** @param firstKeys the first key of each slot's range, indexed by slot number. */
  constructor(firstKeys: readonly Buffer[]) {
    const sorted = firstKeys
      .map((firstKey, slot) => ({ slot, firstKey }))
      .sort((a, b) => a.firstKey.compare(b.firstKey));
    assert(sorted[0]?.firstKey.length === 0, "one range begins at the empty key");
    this.all = sorted.map((range, rank) => ({ ...range, endKey: sorted[rank + 1]?.firstKey }));
    this.#bytes = new Uint8Array(Buffer.concat(sorted.map(({ firstKey }) => firstKey)));
    this.#offsets = new Int32Array(sorted.length + 1);
    this.#slotByRank = Uint16Array.from(sorted, ({ slot }) => slot);
    this.#rankBySlot = new Uint16Array(sorted.length);
    for (const [rank, { slot, firstKey, endKey }] of this.all.entries()) {
      assert(endKey === undefined || !endKey.equals(firstKey), "no two ranges begin at the same key");
      this.#offsets[rank + 1] = (this.#offsets[rank] as number) + firstKey.length;
      this.#rankBySlot[slot] = rank;
    }
  }

  /** The slot of the key at `buf[start, end)`. Allocates nothing. */
  slotOf(buf: Uint8Array, start: number, end: number): number {
    return this.#slotByRank[this.#findRank(buf, start, end)] as number;
  }

  rangeOf(slot: number): KeyRange {
    return this.all[this.#rankBySlot[slot] as number] as KeyRange;
  }

  /** Returns the slots whose ranges overlap `from <= key < to`, in key order. Without `to` there is no upper bound. */
  slotsBetween(from: Uint8Array, to: Uint8Array | undefined): number[] {
    if (to !== undefined && Buffer.compare(from, to) >= 0) return [];
    let last = to === undefined ? this.all.length - 1 : this.#findRank(to, 0, to.length);
    if (to !== undefined && this.all[last]?.firstKey.equals(to)) last--;
    return Array.from(this.#slotByRank.subarray(this.#findRank(from, 0, from.length), last + 1));
  }

  /** Finds the range that contains the key at `buf[start, end)` by binary search. Returns its rank, which is its index in `all`. */
  #findRank(buf: Uint8Array, start: number, end: number): number {
    const bytes = this.#bytes;
    const offsets = this.#offsets;
    const keyBytes = end - start;
    let low = 0;
    let high = offsets.length - 1;
    // `sharedLow` and `sharedHigh` count the leading bytes that the key has in common with the first keys at `low` and `high`.
    // Every first key in between matches at least the smaller number of bytes, so a comparison can skip those bytes.
    let sharedLow = 0;
    let sharedHigh = 0;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      const offset = offsets[middle] as number;
      const boundBytes = (offsets[middle + 1] as number) - offset;
      const limit = Math.min(keyBytes, boundBytes);
      let at = Math.min(sharedLow, sharedHigh);
      while (at < limit && buf[start + at] === bytes[offset + at]) at++;
      if (at < limit ? (buf[start + at] as number) > (bytes[offset + at] as number) : keyBytes >= boundBytes) {
        low = middle;
        sharedLow = at;
      } else {
        high = middle;
        sharedHigh = at;
      }
    }
    return low;
  }
}

/** Returns the smallest key above all keys that begin with `prefix`. Returns undefined if the prefix is empty or all 0xff. */
export function endOfPrefix(prefix: Uint8Array): Buffer | undefined {
  const last = prefix.findLastIndex((byte) => byte !== 0xff);
  if (last < 0) return undefined;
  const end = Buffer.from(prefix.subarray(0, last + 1));
  end[last] = (prefix[last] as number) + 1;
  return end;
}
