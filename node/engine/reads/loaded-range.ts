/**
 * Caches ranges of stored records that were read for scans. A range is valid until its slot's next flush ends.
 * Invariant: a range has every stored record with a hash from `fromHash` up to `rangeEnd`.
 *
 * Several ranges are kept, up to a limit. A command that scans from several positions restarts after each read, and its last
 * attempt needs all of its ranges.
 */

import type { Keyspace } from "../../meta/tables/databases.ts";
import type { SlotSpace } from "../slot-space.ts";
import { RecordPack } from "./record-pack.ts";

/** Where a scan begins. */
export interface ScanStart {
  readonly space: SlotSpace;
  readonly keyspace: Keyspace;
  readonly fromHash: number;
}

export interface LoadedRange extends ScanStart {
  readonly generation: number;
  /** The slot's `settleCount` when the read began. If that count has grown since, the range may be stale. */
  readonly settleCount: number;
  readonly limit: number;
  readonly pack: RecordPack;
  /** Set if the read hit damaged data. `pack` may then lack records whose hash is `endHash` or higher. */
  readonly damage?: { readonly error: unknown; readonly endHash: number };
}

/** One more than the largest hash. */
export const HASHES = 2 ** 32;

const NOTHING = new RecordPack();

/** Stored records for a scan: the records of `pack` from index `from` on. */
export interface StoredPiece {
  readonly pack: RecordPack;
  readonly from: number;
  /** Records with this hash or a higher hash may be missing. */
  readonly endHash: number;
}

/** Returns the part of a loaded range from `fromHash` on, with the hash up to which it is complete. */
export function rangePiece(range: LoadedRange | undefined, fromHash: number): StoredPiece {
  if (range === undefined) return { pack: NOTHING, from: 0, endHash: HASHES };
  return { pack: range.pack, from: range.pack.firstFrom(fromHash), endHash: rangeEnd(range) };
}

/** Returns the lowest hash for which the range may lack records. */
function rangeEnd({ pack, limit, damage }: LoadedRange): number {
  if (damage !== undefined) return damage.endHash;
  return pack.count < limit ? HASHES : pack.hashAt(pack.count - 1);
}

/** Whether the range is still valid: since it was read, its slot has neither been flushed nor changed its generation. */
export function isFresh({ space, generation, settleCount }: LoadedRange): boolean {
  return generation === space.generation && settleCount === space.settleCount;
}

/** Whether a scan from `fromHash` can begin with the range. */
function rangeCovers(range: LoadedRange, fromHash: number): boolean {
  return range.fromHash <= fromHash && (range.fromHash === fromHash || rangeEnd(range) > fromHash);
}

/**
 * The most records in all cached ranges together. They take a few MiB, which is enough for many concurrent scans.
 * The limit is per node, so the memory does not grow with the number of scanned slots.
 * The latest MIN_KEPT_RANGES ranges are kept even above the limit, because one RANDOMKEY may need two long ranges.
 */
const MAX_KEPT_RECORDS = 64 * 1024;
const MIN_KEPT_RANGES = 2;

export class LoadedRanges {
  /** The cached ranges, oldest first. */
  readonly #ranges: LoadedRange[] = [];
  #recordCount = 0;

  /**
   * Returns a cached range that is still valid and contains `fromHash`, or undefined.
   * Among several, it picks the range that ends last.
   */
  find({ space, keyspace, fromHash }: ScanStart): LoadedRange | undefined {
    let best: LoadedRange | undefined;
    for (const range of this.#ranges) {
      if (range.space !== space || !isFresh(range) || range.keyspace !== keyspace || !rangeCovers(range, fromHash))
        continue;
      if (best === undefined || rangeEnd(range) > rangeEnd(best)) best = range;
    }
    return best;
  }

  /** Returns the latest range that starts exactly at `fromHash`, even if it is stale. */
  lastFrom({ space, keyspace, fromHash }: ScanStart): LoadedRange | undefined {
    return this.#ranges.find(
      (range) => range.space === space && range.keyspace === keyspace && range.fromHash === fromHash,
    );
  }

  add(range: LoadedRange): void {
    const replaced = this.lastFrom(range);
    if (replaced !== undefined) this.drop(replaced);
    this.#ranges.push(range);
    this.#recordCount += range.pack.count;
    while (this.#recordCount > MAX_KEPT_RECORDS && this.#ranges.length > MIN_KEPT_RANGES) {
      this.drop(this.#ranges[0] as LoadedRange);
    }
  }

  drop(range: LoadedRange): void {
    const at = this.#ranges.indexOf(range);
    if (at < 0) return;
    this.#ranges.splice(at, 1);
    this.#recordCount -= range.pack.count;
  }
}
