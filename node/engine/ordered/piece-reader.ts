/**
 * Plans the database reads for one piece of an ordered index: a few blocks from each run.
 * It then merges those blocks into one sorted slice, without the deleted keys.
 */

import { writeU64 } from "../../base/bytes/bytes.ts";
import { indexBounds, indexRunRange } from "../format/key-codec.ts";
import { keyAbove } from "../format/key-span.ts";
import type { SlicePacker } from "../store/range-slice.ts";
import type { RangeRead, RangeSlice } from "../store/store.ts";
import { View } from "../transaction.ts";
import { NO_TYPE } from "./index-format.ts";
import { compareBounds, type IndexPiece } from "./index-piece.ts";
import { compareKeys, type KeySource, SourceMerge } from "./key-merge.ts";
import { findLastCommonKey } from "./merge-step.ts";
import { BLOCK, blocksOf, RunCursor } from "./run-format.ts";
import type { SlotIndex } from "./slot-index.ts";

/** A seek in a run costs about as much as merging this many entries. */
const SEEK_ENTRIES = 128;

export type PieceLimits = Pick<RangeRead, "limit" | "maxBytes">;

export class PieceReader {
  /**
   * One read per run, or two for a reverse scan. A block is stored under its last key, so the second read fetches the block that
   * contains the upper bound.
   */
  readonly reads: RangeRead[] = [];
  readonly #index: SlotIndex;
  readonly #isReverse: boolean;
  readonly #limits: PieceLimits;
  /** The piece's bounds, as index keys. */
  readonly #gte: Buffer;
  readonly #lt: Buffer;

  constructor(index: SlotIndex, piece: IndexPiece, limits: PieceLimits) {
    const { generation, runs } = index;
    const { gte, lt } = indexBounds(piece.keyspace, piece.gte, piece.lt);
    [this.#index, this.#isReverse, this.#limits, this.#gte, this.#lt] = [index, piece.isReverse, limits, gte, lt];
    const limit = 1 + Math.ceil(limits.limit / BLOCK.entryCount);
    const maxBytes = Math.ceil(limits.maxBytes / runs.list.length);
    for (const { id } of runs.list) {
      const place = { generation, run: id };
      const movedTo = index.merges.find(({ inputs }) => inputs.includes(id))?.movedTo;
      const from = (key: Buffer) => indexRunRange(place, movedTo && movedTo.compare(key) > 0 ? movedTo : key);
      const range = from(gte);
      if (piece.isReverse) {
        const above = from(lt);
        this.reads.push({ gte: range.gte, lt: above.gte, limit, maxBytes, isReverse: true });
        this.reads.push({ ...above, limit: 1, maxBytes, isReverse: false });
      } else this.reads.push({ ...range, limit, maxBytes, isReverse: false });
    }
  }

  /**
   * Adds the piece's entries to `packer` in scan order. Returns the index key at which they end, or undefined if they cover the
   * whole requested range.
   */
  pack(slices: readonly RangeSlice[], packer: SlicePacker): Buffer | undefined {
    return this.#isReverse ? this.#packDownward(slices, packer) : this.#packUpward(slices, packer);
  }

  #packUpward(slices: readonly RangeSlice[], packer: SlicePacker): Buffer | undefined {
    const last = findLastCommonKey(slices);
    let end = last && last.compare(this.#lt) < 0 ? keyAbove(last) : this.#lt;
    this.#visit(slices.map(blocksOf), { gte: this.#gte, lt: end }, (entry) => {
      const key = bytesOf(entry.key);
      if (packer.add(key, pieceValue(entry), this.#limits)) return true;
      end = keyAbove(key);
      return false;
    });
    return end.equals(this.#lt) ? undefined : end;
  }

  #packDownward(slices: readonly RangeSlice[], packer: SlicePacker): Buffer | undefined {
    let gte = this.#gte;
    const runs: Buffer[][] = [];
    for (let i = 0; i < slices.length; i += 2) {
      const below = slices[i] as RangeSlice;
      const blocks = [...blocksOf(below).reverse(), ...blocksOf(slices[i + 1] as RangeSlice)];
      const lowest = new RunCursor(blocks.slice(0, 1));
      if (!below.isEnd && lowest.advance() && compareBounds(bytesOf(lowest.key), gte) > 0) gte = bytesOf(lowest.key);
      runs.push(blocks);
    }
    const entries: { readonly key: Buffer; readonly value: Buffer }[] = [];
    this.#visit(runs, { gte, lt: this.#lt }, (entry) => {
      return entries.push({ key: Buffer.from(bytesOf(entry.key)), value: pieceValue(entry) }) > 0;
    });
    const end = entries.reverse().find(({ key, value }) => !packer.add(key, value, this.#limits))?.key ?? gte;
    return end.equals(this.#gte) ? undefined : end;
  }

  /** Visits the keys that exist within the bounds, ascending, until `visit` returns false. */
  #visit(runs: Buffer[][], { gte, lt }: { gte: Buffer; lt: Buffer }, visit: (entry: KeySource) => boolean): void {
    const [low, high] = [viewOf(gte), viewOf(lt)];
    const merge = new SourceMerge(runs.map((blocks) => new CursorFrom(blocks, low)));
    const { waste } = this.#index;
    waste.seekCount += SEEK_ENTRIES * Math.max(0, runs.length - 1);
    for (let first = merge.first; first !== undefined && compareKeys(first.key, high) < 0; first = merge.first) {
      const isLive = first.type !== NO_TYPE;
      if (isLive && !visit(first)) break;
      waste.staleCount += merge.skip() - Number(isLive);
    }
  }
}

/** A RunCursor that skips the entries below `low` in its first block. */
class CursorFrom extends RunCursor {
  #low: View | undefined;

  constructor(blocks: Buffer[], low: View) {
    super(blocks);
    this.#low = low;
  }

  override advance(): boolean {
    const low = this.#low;
    this.#low = undefined;
    while (super.advance()) if (low === undefined || compareKeys(this.key, low) >= 0) return true;
    return false;
  }
}

/** Encodes the value that a piece stores for a key: the key's type u8, followed by its expiry u64 if it has one. */
function pieceValue({ type, endMs }: KeySource): Buffer {
  const value = Buffer.allocUnsafe(endMs === 0 ? 1 : 9);
  value[0] = type;
  if (endMs !== 0) writeU64(value, 1, endMs);
  return value;
}

function bytesOf({ buf, start, end }: View): Buffer {
  return buf.subarray(start, end);
}

function viewOf(buf: Buffer): View {
  const view = new View();
  view.buf = buf;
  view.end = buf.length;
  return view;
}
