/**
 * Pieces of slots' records as the database has them: read for a scan, kept for the next one while nothing that was
 * dirty has become clean since. Invariant: up to `rangeEnd` no record of the database from `fromHash` on is missing.
 *
 * A command that scans from several places begins again after each piece that was read for it, and wants all of them in
 * the end: so a new piece does not push out the others, until there are too many.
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
  /** The slot's `settleCount` when the read began: where it has grown the piece may be out of date. */
  readonly settleCount: number;
  readonly limit: number;
  readonly pack: RecordPack;
  /** Set if the read met damage. The pack is then complete only below `endHash`. */
  readonly damage?: { readonly error: unknown; readonly endHash: number };
}

/** One more than the largest hash. */
export const HASHES = 2 ** 32;

const NOTHING = new RecordPack();

/** Records of the database: those of `pack` from number `from` on. */
export interface StoredPiece {
  readonly pack: RecordPack;
  readonly from: number;
  /** Records of hashes from this one on may be missing. */
  readonly endHash: number;
}

/** The part of a range from `fromHash` on, and up to where it is whole. */
export function rangePiece(range: LoadedRange | undefined, fromHash: number): StoredPiece {
  if (range === undefined) return { pack: NOTHING, from: 0, endHash: HASHES };
  return { pack: range.pack, from: range.pack.firstFrom(fromHash), endHash: rangeEnd(range) };
}

/** Hashes from this one on may be missing in the range, in part or all. */
function rangeEnd({ pack, limit, damage }: LoadedRange): number {
  if (damage !== undefined) return damage.endHash;
  return pack.count < limit ? HASHES : pack.hashAt(pack.count - 1);
}

/** Whether the database is still what it was when the range was read. */
export function isFresh({ space, generation, settleCount }: LoadedRange): boolean {
  return generation === space.generation && settleCount === space.settleCount;
}

/** Whether a scan from `fromHash` can begin with the range. */
function rangeCovers(range: LoadedRange, fromHash: number): boolean {
  return range.fromHash <= fromHash && (range.fromHash === fromHash || rangeEnd(range) > fromHash);
}

/**
 * Records in all pieces that are kept, some MiB: many walks go on at once, and the memory does not grow with the number of
 * slots that were ever scanned. The latest two are kept whatever their size: RANDOMKEY may want two long ones.
 */
const MAX_KEPT_RECORDS = 64 * 1024;
const MIN_KEPT_RANGES = 2;

export class LoadedRanges {
  /** The latest last. */
  readonly #ranges: LoadedRange[] = [];
  #recordCount = 0;

  /** Among the pieces that a scan from `fromHash` can begin with, the one that reaches farthest. */
  find({ space, keyspace, fromHash }: ScanStart): LoadedRange | undefined {
    let best: LoadedRange | undefined;
    for (const range of this.#ranges) {
      if (range.space !== space || !isFresh(range) || range.keyspace !== keyspace || !rangeCovers(range, fromHash))
        continue;
      if (best === undefined || rangeEnd(range) > rangeEnd(best)) best = range;
    }
    return best;
  }

  /** The piece that was read last from `fromHash` on, be it out of date. */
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
