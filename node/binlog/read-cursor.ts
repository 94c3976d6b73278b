/** Where one reader is in the old log of one slot, and which bytes it is worth loading for that reader. */

import { findFirst } from "../base/find-first.ts";
import type { ConvoyMember } from "./convoys.ts";
import type { SlotLog, SlotRange } from "./log-index.ts";
import type { Extent } from "./log-window.ts";

/**
 * The log ahead of a reader is judged in CELL_COUNT cells. If its entries lie in DENSE_CELLS of them, one long read is cheaper
 * than a short read for each entry.
 */
const CELL_BYTES = 128 * 1024;
const CELL_COUNT = 8;
const DENSE_CELLS = 4;
/** The size of a short read, and how many entries of a sparse slot are read at once. */
const SHORT_READ_BYTES = 16 * 1024;
const SHORT_READ_COUNT = 8;

/**
 * What a read does if its slot is ahead of the reader's other slots (convoys.ts).
 * - `wait`: `loaded` resolves when the others have come near, and the entries are loaded.
 * - `poll`: `loaded` resolves at once, and the caller asks again later. This suits a caller that reads its slots in turn.
 * - `overtake`: the entries are loaded at once.
 */
export type WhenAhead = "wait" | "poll" | "overtake";

/** The record at which a read has stopped. */
export interface ReadStop {
  readonly range: SlotRange;
  /** The index of the slot's first entry at or after `offset`. */
  readonly index: number;
  readonly offset: number;
  /** The size of the record, or of its header if the size is not known yet. */
  readonly sizeBytes: number;
  /** The last index that the reader wants. */
  readonly to: number;
  /** Whether the reader needs the record loaded into the window. Otherwise the record is the entry at `index`. */
  readonly isMissing: boolean;
}

export class ReadCursor implements ConvoyMember {
  readonly log: SlotLog;
  stop: ReadStop;
  whenAhead: WhenAhead = "wait";
  position = 0;
  isWaiting = false;
  movedMs = 0;
  /** How many loads were started for the record at `stop`. */
  loadCount = 0;
  /** Whether loading has failed. The next read then blocks, and gets the disk's error itself. */
  mustBlock = false;
  #loaded: PromiseWithResolvers<void> | undefined;

  constructor(log: SlotLog, stop: ReadStop) {
    this.log = log;
    this.stop = stop;
  }

  get table(): number {
    return this.log.table;
  }

  get record(): Extent {
    const { range, offset, sizeBytes } = this.stop;
    return { segment: range.segment, start: offset, end: offset + sizeBytes };
  }

  /** Resolves at the next `notify`. */
  get loaded(): Promise<void> {
    this.#loaded ??= Promise.withResolvers();
    return this.#loaded.promise;
  }

  get hasListener(): boolean {
    return this.#loaded !== undefined;
  }

  notify(): void {
    this.#loaded?.resolve();
    this.#loaded = undefined;
  }
}

/**
 * Returns what to load for the waiting `cursor`: the next `aheadBytes` of the log, or only the places of its next entries.
 * @param all the cursors of the same reader, in ascending order of position.
 */
export function chooseExtents(cursor: ReadCursor, all: readonly ReadCursor[], aheadBytes: number): Extent[] {
  const { segment, start, end } = cursor.record;
  const { range, to } = cursor.stop;
  const first = markFrom(range, start + 1);
  const later = range.markOffsets
    .slice(first, first + SHORT_READ_COUNT - 1)
    .filter((_, at) => (range.markIndexes[first + at] as number) <= to);
  // Short reads would get only the beginnings of long entries, which may fill the log even if they are few.
  const hasLongEntries = end - start > SHORT_READ_BYTES && later.some((offset) => offset < start + aheadBytes);
  if (hasLongEntries || isDense(cursor, all)) return [{ segment, start, end: Math.max(end, start + aheadBytes) }];
  return [start, ...later].map((offset) => ({ segment, start: offset, end: Math.max(end, offset + SHORT_READ_BYTES) }));
}

function isDense(cursor: ReadCursor, all: readonly ReadCursor[]): boolean {
  const end = cursor.position + CELL_COUNT * CELL_BYTES;
  let count = 0;
  for (const { position, stop } of all.slice(all.indexOf(cursor))) {
    if (position >= end || count >= DENSE_CELLS) break;
    const { range, offset, to } = stop;
    if (range.isBusy) return true;
    count++;
    for (let cell = offset + CELL_BYTES; cell - offset < end - position; cell += CELL_BYTES) {
      const mark = markFrom(range, cell);
      const isInCell = (range.markOffsets[mark] ?? Number.POSITIVE_INFINITY) < cell + CELL_BYTES;
      if (isInCell && (range.markIndexes[mark] as number) <= to) count++;
    }
  }
  return count >= DENSE_CELLS;
}

/** Finds the first mark at or after `offset`. Returns its position in `markOffsets`. */
function markFrom({ markOffsets }: SlotRange, offset: number): number {
  return findFirst(0, markOffsets.length, (at) => (markOffsets[at] as number) >= offset);
}
