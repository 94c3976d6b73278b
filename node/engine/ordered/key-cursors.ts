/** Cursors over the sorted sources of an ordered scan. Each visits the keys of one key space within a span, in the span's direction. */

import { compareRanges, readU64 } from "../../base/bytes/bytes.ts";
import { findFirst } from "../../base/find-first.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import { INDEX_KEY_OFFSET } from "../format/key-codec.ts";
import type { KeySpan } from "../format/key-span.ts";
import type { RangeSlice } from "../store/store.ts";
import { View } from "../transaction.ts";
import type { Overlay } from "../transactions/overlay.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN } from "../transactions/overlay-entry.ts";
import { NO_TYPE } from "./index-format.ts";
import type { KeyBlock } from "./key-block.ts";
import type { KeySource } from "./key-merge.ts";

/** Positions from `from` up to `end`, which are visited upwards or downwards. */
interface Positions {
  readonly from: number;
  readonly end: number;
  readonly isDownward: boolean;
}

export abstract class KeyCursor implements KeySource {
  readonly key = new View();
  type = NO_TYPE;
  endMs = 0;
  rank = 0;
  #next: number;
  readonly #stop: number;
  readonly #step: number;

  constructor({ from, end, isDownward }: Positions) {
    this.#next = isDownward ? end - 1 : from;
    this.#stop = isDownward ? from - 1 : end;
    this.#step = isDownward ? -1 : 1;
  }

  advance(): boolean {
    while (this.#next !== this.#stop) {
      const position = this.#next;
      this.#next += this.#step;
      if (this.show(position)) return true;
    }
    return false;
  }

  /** Loads the entry at `position` into the cursor's fields. Returns false to skip an entry that records no change of its key. */
  protected abstract show(position: number): boolean;
}

class SliceCursor extends KeyCursor {
  readonly #bounds: Int32Array;

  constructor({ buf, bounds }: RangeSlice, positions: Positions) {
    super(positions);
    this.key.buf = buf;
    this.#bounds = bounds;
  }

  protected show(position: number): boolean {
    const { key } = this;
    key.start = (this.#bounds[2 * position] as number) + INDEX_KEY_OFFSET;
    key.end = this.#bounds[2 * position + 1] as number;
    this.type = key.buf[key.end] as number;
    this.endMs = this.#bounds[2 * position + 2] === key.end + 1 ? 0 : readU64(key.buf, key.end + 1);
    return true;
  }
}

class BlockCursor extends KeyCursor {
  readonly #block: KeyBlock;
  readonly #order: Int32Array;
  readonly #overlay: Overlay | undefined;

  constructor(block: KeyBlock, positions: Positions, overlay: Overlay | undefined) {
    super(positions);
    this.key.buf = block.buf;
    this.#block = block;
    this.#order = block.sorted();
    this.#overlay = overlay;
  }

  protected show(position: number): boolean {
    const block = this.#block;
    const at = this.#order[position] as number;
    this.key.start = block.keyStart(at);
    this.key.end = block.keyEnd(at);
    if (this.#overlay === undefined) {
      this.type = block.typeOf(at);
      this.endMs = block.numberOf(at);
      return true;
    }
    const entry = this.#overlay.at(block.numberOf(at));
    const isWritten = entry.state === OVERLAY_WRITTEN;
    this.type = isWritten ? entry.type : NO_TYPE;
    this.endMs = isWritten ? entry.endMs : 0;
    return isWritten || entry.state === OVERLAY_DELETED;
  }
}

/** A BlockCursor that yields whole index keys, including the key space. */
class WholeBlockCursor extends BlockCursor {
  protected override show(position: number): boolean {
    super.show(position);
    this.key.start -= INDEX_KEY_OFFSET;
    return true;
  }
}

/** A cursor for each sorted part of the block, over all key spaces. */
export function wholeBlockCursors(block: KeyBlock): KeyCursor[] {
  const cursors: KeyCursor[] = [];
  for (let from = 0; from < block.count; from = block.runEnd(from)) {
    cursors.push(new WholeBlockCursor(block, { from, end: block.runEnd(from), isDownward: false }, undefined));
  }
  return cursors;
}

/** Returns a cursor over the slice's keys within the span. The slice must have been read in the span's direction. */
export function sliceCursor(slice: RangeSlice, { gte, lt, isReverse }: KeySpan): KeyCursor {
  const { buf, bounds, count } = slice;
  const firstPast = (bound: Buffer) =>
    findFirst(0, count, (position) => {
      const start = (bounds[2 * position] as number) + INDEX_KEY_OFFSET;
      return compareRanges(buf, start, bounds[2 * position + 1] as number, bound, 0, bound.length) >= 0 !== isReverse;
    });
  const low = firstPast(gte);
  if (isReverse)
    return new SliceCursor(slice, { from: lt === undefined ? 0 : firstPast(lt), end: low, isDownward: false });
  return new SliceCursor(slice, { from: low, end: lt === undefined ? count : firstPast(lt), isDownward: false });
}

export interface RunQuery {
  readonly keyspace: Keyspace;
  readonly span: KeySpan;
  /**
   * Set if the KeyBlock lists the keys of a transaction's overlay.
   * `KeyBlock.numberOf` then returns a key's position in this overlay, instead of its expiry.
   */
  readonly overlay?: Overlay | undefined;
}

/**
 * Appends cursors for the block's keys within `span` to `cursors`.
 * A block consists of several sorted runs, and each run with matching keys gets its own cursor.
 */
export function addRunCursors(cursors: KeyCursor[], block: KeyBlock, { keyspace, span, overlay }: RunQuery): void {
  const order = block.sorted();
  const reaches = (bound: Buffer | undefined) => (position: number) => {
    const at = order[position] as number;
    const own = block.keyspaceOf(at);
    if (own !== keyspace || bound === undefined) return own > keyspace;
    return compareRanges(block.buf, block.keyStart(at), block.keyEnd(at), bound, 0, bound.length) >= 0;
  };
  const [reachesStart, reachesEnd] = [reaches(span.gte), reaches(span.lt)];
  for (let runStart = 0; runStart < block.count; runStart = block.runEnd(runStart)) {
    const runEnd = block.runEnd(runStart);
    const from = findFirst(runStart, runEnd, reachesStart);
    if (from === runEnd || reachesEnd(from)) continue;
    const end = findFirst(from, runEnd, reachesEnd);
    cursors.push(new BlockCursor(block, { from, end, isDownward: span.isReverse }, overlay));
  }
}
