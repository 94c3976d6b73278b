/**
 * The sparse index of each slot's entries in the log. For each slot and segment, a range holds the first index, the last index
 * and marks. A mark is the file offset of one entry. Entries between two marks are found by reading record headers.
 * Marks are at least 2 KiB apart in the newest segments, which a restart replays and followers catch up from.
 * In older segments, they are at least 64 KiB apart.
 * Invariants:
 * - A slot's ranges are in file order and in index order, without gaps or overlaps.
 * - An entry that a later entry has overridden is void, and is in no range.
 * - A slot's `term`, `index` and `crc` are those of its last entry.
 */

import { assert } from "../base/assert.ts";
import type { ReplicaId, TableId } from "../meta/ids.ts";
import type { GroupLink } from "./group-link.ts";

/**
 * In the newest segments, a reader skips at most this many bytes of other slots' records to find an entry, however many slots
 * there are.
 */
export const MARK_EVERY_BYTES = 2 * 1024;
/**
 * The least distance between marks in older segments. If many slots share a segment, each entry has a mark, and the marks need
 * memory of up to a tenth of the log's size. With thousands of slots, marks are already this far apart, so none is dropped.
 */
const OLD_MARK_EVERY_BYTES = 64 * 1024;
const DENSE_SEGMENTS = 4;

/** One file of the log. */
export interface Segment {
  readonly firstSequence: number;
  readonly path: string;
  /** Bytes that hold whole records; grows while it is written. */
  sizeBytes: number;
  recordCount: number;
}

/** The entries of one slot in one segment. */
export interface SlotRange {
  readonly segment: Segment;
  readonly firstIndex: number;
  lastIndex: number;
  /** Ascending: entry `markIndexes[i]` is the record at `markOffsets[i]`; the first is `firstIndex`. */
  readonly markIndexes: number[];
  readonly markOffsets: number[];
  lastMarkOffset: number;
}

/** The position of a slot's log: its last entry. */
export interface SlotPosition {
  readonly term: number;
  readonly index: number;
  readonly crc: number;
}

/** The log of one slot. */
export class SlotLog {
  readonly table: TableId;
  readonly slot: number;
  replica: ReplicaId;
  /** The term of the last entry. */
  term = 0;
  index = 0;
  crc = 0;
  /** The term of the entries that this node makes while it leads. */
  leadTerm = 0;
  /**
   * Set while this node leads this slot of a consistent table.
   * Returns the entry of another slot, if any, without which this slot's next entry must not be kept.
   */
  findDependency: (() => GroupLink | undefined) | undefined = undefined;
  /** The total size of the entries appended since startup, including those that were rolled back. */
  appendedBytes = 0;
  ranges: SlotRange[] = [];
  /** The last turn that changed this log. The `saved…` fields hold the state before that turn. */
  turn = 0;
  savedTerm = 0;
  savedIndex = 0;
  savedCrc = 0;
  savedReplica: ReplicaId;
  savedRanges: SlotRange[] | undefined;
  /**
   * Whether the files may hold void (overridden) entries of this slot.
   * If so, the slot is read only through `ranges`, never by a sequential scan.
   */
  hasVoidEntries = false;
  /**
   * Set by `cutBehind`, so that the next entry starts a new range. The void entries stay in the file, and a read must not run
   * through them.
   */
  #startsRange = false;

  constructor(table: TableId, slot: number, replica: ReplicaId) {
    this.table = table;
    this.slot = slot;
    this.replica = replica;
    this.savedReplica = replica;
  }

  /** Remembers the state before `turn`. Call before the first change of the turn. */
  save(turn: number): void {
    this.turn = turn;
    this.savedTerm = this.term;
    this.savedIndex = this.index;
    this.savedCrc = this.crc;
    this.savedReplica = this.replica;
    this.savedRanges = undefined;
  }

  /** Rolls back all changes since `save`. */
  restore(): void {
    this.term = this.savedTerm;
    this.index = this.savedIndex;
    this.crc = this.savedCrc;
    this.replica = this.savedReplica;
    if (this.savedRanges) this.ranges = this.savedRanges;
    this.#cutRanges(this.index);
    this.savedRanges = undefined;
  }

  /** Records that the slot's next entry is at `offset` of `segment`. */
  advance(segment: Segment, offset: number): void {
    const index = this.index + 1;
    const last = this.ranges.at(-1);
    if (last === undefined || last.segment !== segment || this.#startsRange) {
      this.#startsRange = false;
      this.ranges.push({
        segment,
        firstIndex: index,
        lastIndex: index,
        markIndexes: [index],
        markOffsets: [offset],
        lastMarkOffset: offset,
      });
    } else {
      last.lastIndex = index;
      if (offset - last.lastMarkOffset >= MARK_EVERY_BYTES) {
        last.markIndexes.push(index);
        last.markOffsets.push(offset);
        last.lastMarkOffset = offset;
      }
    }
    this.index = index;
  }

  /**
   * Makes all entries after `position` void, so that the next entry overrides them.
   * `position` must be in the log, or be its very beginning.
   */
  cutBehind(position: SlotPosition): void {
    assert(position.index <= this.index, "a slot's log is cut at or before its end");
    this.savedRanges ??= this.ranges.map(copyRange);
    this.#cutRanges(position.index);
    this.hasVoidEntries = true;
    this.#startsRange = true;
    this.term = position.term;
    this.index = position.index;
    this.crc = position.crc;
  }

  /** Forgets all entries, and continues the log after `position`. Used for a new replica or an installed snapshot. */
  reset(replica: ReplicaId, position: SlotPosition): void {
    this.savedRanges ??= this.ranges;
    this.hasVoidEntries ||= this.ranges.length > 0;
    this.ranges = [];
    this.replica = replica;
    this.term = position.term;
    this.index = position.index;
    this.crc = position.crc;
  }

  /** The first index that the log still holds; `index + 1` where it holds none. */
  firstIndex(): number {
    return this.ranges[0]?.firstIndex ?? this.index + 1;
  }

  /** Forgets what lies in segments before `segment`. */
  forgetBefore(segment: Segment): void {
    while (this.ranges[0] && this.ranges[0].segment.firstSequence < segment.firstSequence) this.ranges.shift();
  }

  #cutRanges(lastIndex: number): void {
    while (this.ranges.length > 0) {
      const last = this.ranges[this.ranges.length - 1] as SlotRange;
      if (last.firstIndex <= lastIndex) {
        last.lastIndex = Math.min(last.lastIndex, lastIndex);
        while ((last.markIndexes.at(-1) as number) > lastIndex) {
          last.markIndexes.pop();
          last.markOffsets.pop();
        }
        last.lastMarkOffset = last.markOffsets.at(-1) as number;
        return;
      }
      this.ranges.pop();
    }
  }
}

/** Keeps the first mark, and drops each mark that is closer than OLD_MARK_EVERY_BYTES to the last kept mark. */
function thinMarks({ markIndexes, markOffsets }: SlotRange): void {
  let kept = 1;
  for (let i = 1; i < markIndexes.length; i++) {
    const offset = markOffsets[i] as number;
    if (offset - (markOffsets[kept - 1] as number) < OLD_MARK_EVERY_BYTES) continue;
    markIndexes[kept] = markIndexes[i] as number;
    markOffsets[kept++] = offset;
  }
  markIndexes.length = kept;
  markOffsets.length = kept;
}

function copyRange(range: SlotRange): SlotRange {
  return { ...range, markIndexes: range.markIndexes.slice(), markOffsets: range.markOffsets.slice() };
}

/** All slots and segments of the node's log. */
export class LogIndex {
  readonly #slots = new Map<number, SlotLog>();
  /** In the order of their sequences; the last one is written to. */
  readonly segments: Segment[] = [];

  find(table: number, slot: number): SlotLog | undefined {
    return this.#slots.get(table * 16_384 + slot);
  }

  add(log: SlotLog): void {
    this.#slots.set(log.table * 16_384 + log.slot, log);
  }

  remove(log: SlotLog): void {
    this.#slots.delete(log.table * 16_384 + log.slot);
  }

  slots(): Iterable<SlotLog> {
    return this.#slots.values();
  }

  /** Adds the newest segment, and thins the marks of the segment that now counts as old. */
  addSegment(segment: Segment): void {
    this.segments.push(segment);
    const old = this.segments.at(-1 - DENSE_SEGMENTS);
    if (old === undefined) return;
    for (const { ranges } of this.#slots.values()) {
      for (const range of ranges) if (range.segment === old) thinMarks(range);
    }
  }

  /** Forgets the segments before `segment` and what lies in them; returns them. */
  dropBefore(segment: Segment): readonly Segment[] {
    const count = this.segments.indexOf(segment);
    const dropped = this.segments.splice(0, Math.max(0, count));
    if (dropped.length > 0) for (const log of this.#slots.values()) log.forgetBefore(segment);
    return dropped;
  }
}
