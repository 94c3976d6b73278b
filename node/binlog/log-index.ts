/**
 * The in-memory index that says where each slot's entries are in the log's files.
 *
 * There is one `SlotRange` per slot, segment and term. It holds the first and the last entry's index, and the file offsets of some
 * entries, called "marks".
 * A reader finds any other entry by reading record headers from the preceding mark on.
 * Marks are at least 2 KiB apart in the newest segments, which restarts and lagging followers read.
 * In older segments, they are at least 64 KiB apart. Far back in the log, where only an archiver reads, busy slots keep fewer still.
 *
 * Invariants:
 * - A slot's ranges are in file order and in index order, without gaps or overlaps.
 * - An entry that a later entry has overridden is called void, and is in no range.
 * - A slot's `term`, `index` and `crc` are those of its last entry.
 */

import { assert } from "../base/assert.ts";
import { findFirst } from "../base/find-first.ts";
import type { ReplicaId, TableId } from "../meta/ids.ts";
import type { GroupLink } from "./group-link.ts";

/**
 * In the newest segments, the index stores an entry's file offset ("mark") if the slot's previous mark is at least this far back.
 * So a reader scans at most this many bytes from a mark to an entry, however many slots share the segment.
 */
export const MARK_EVERY_BYTES = 2 * 1024;
/**
 * In all but the newest DENSE_SEGMENTS segments, a slot's indexed entry offsets ("marks") are thinned to at least this distance.
 * That saves memory: with many slots, every entry gets a mark, and the marks can take up to a tenth of the log's size.
 * It saves nothing with thousands of slots, whose entries are already this far apart.
 */
const OLD_MARK_EVERY_BYTES = 64 * 1024;
const DENSE_SEGMENTS = 4;
/**
 * Behind the newest FAR_BYTES of the log, a range whose marks let a reader skip little is thinned to FAR_MARK_EVERY_BYTES.
 * Otherwise the index of 64 busy slots would take 16 MiB for each GiB that waits for the archiver, instead of half a MiB.
 */
const FAR_BYTES = 2 * 1024 ** 3;
const FAR_MARK_EVERY_BYTES = 4 * 1024 * 1024;
/** The approximate memory of a range without its marks, and of a mark. */
const RANGE_BYTES = 250;
const MARK_BYTES = 16;

/** One file of the log. */
export interface Segment {
  readonly firstSequence: number;
  readonly path: string;
  /** The file's size up to the end of its last complete record. It grows as records are appended. */
  sizeBytes: number;
  recordCount: number;
  /** The memory of the segment's ranges. It is set once the segment is FAR_BYTES behind the log's end. */
  indexBytes?: number;
}

/** The entries of one slot and term in one segment. */
export interface SlotRange {
  readonly segment: Segment;
  readonly term: number;
  /** The CRC of the entry before the first. */
  readonly previousCrc: number;
  readonly firstIndex: number;
  lastIndex: number;
  /**
   * A sparse index into the segment: the entry with the log index `markIndexes[i]` starts at the file offset `markOffsets[i]`.
   * The indexes are ascending, and begin with `firstIndex`.
   */
  readonly markIndexes: number[];
  readonly markOffsets: number[];
  lastMarkOffset: number;
  /** Whether the slot has entries all over the range, although its marks are far apart. */
  isBusy: boolean;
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
  /** The log's last entry when this node began to lead in `leadTerm`. */
  leadOrigin = { term: 0, index: 0 };
  /**
   * Returns the entry of another slot on which this slot's next entry depends, if any.
   * A new leader keeps the next entry only if it also has that other entry.
   * This callback is set only in a consistent table, while this node leads the slot.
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
   * Whether the next entry must start a new `SlotRange`.
   * `cutBehind` sets this, because the entries that it drops stay in the file.
   * If the old range were extended across them, a reader could return them.
   */
  #startsRange = false;
  #savedStartsRange = false;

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
    this.#savedStartsRange = this.#startsRange;
  }

  /** Rolls back all changes since `save`. */
  restore(): void {
    this.term = this.savedTerm;
    this.index = this.savedIndex;
    this.crc = this.savedCrc;
    this.replica = this.savedReplica;
    this.#startsRange = this.#savedStartsRange;
    if (this.savedRanges) this.ranges = this.savedRanges;
    this.#cutRanges(this.index);
    this.savedRanges = undefined;
  }

  /** Records that the slot's next entry is at `offset` of `segment`. Set `term` before this call, and `crc` after it. */
  advance(segment: Segment, offset: number): void {
    const index = this.index + 1;
    const last = this.ranges.at(-1);
    if (last === undefined || last.segment !== segment || last.term !== this.term || this.#startsRange) {
      this.#startsRange = false;
      this.ranges.push({
        segment,
        term: this.term,
        previousCrc: this.crc,
        firstIndex: index,
        lastIndex: index,
        markIndexes: [index],
        markOffsets: [offset],
        lastMarkOffset: offset,
        isBusy: false,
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
   * Removes the slot's entries after `position` from the index, so that new entries replace them. They stay in the file.
   * `position` must be an entry in the log, or the log's very beginning.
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

  /** Returns the index of the slot's oldest entry that is still in the log, or `this.index + 1` if the log has none. */
  firstIndex(): number {
    return this.ranges[0]?.firstIndex ?? this.index + 1;
  }

  /** Returns the position in `ranges` of the first range that ends at or after `index`, or their number if there is none. */
  findRange(index: number): number {
    const { ranges } = this;
    return findFirst(0, ranges.length, (at) => (ranges[at] as SlotRange).lastIndex >= index);
  }

  /** Returns the term of the entry at `index`, or undefined if the log does not hold it. */
  termAt(index: number): number | undefined {
    return index > this.index ? undefined : this.ranges.findLast(({ firstIndex }) => firstIndex <= index)?.term;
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

/** Keeps the first mark, and drops each mark that is closer than `everyBytes` to the last kept mark. */
function thinMarks({ markIndexes, markOffsets }: SlotRange, everyBytes: number): void {
  let kept = 1;
  for (let i = 1; i < markIndexes.length; i++) {
    const offset = markOffsets[i] as number;
    if (offset - (markOffsets[kept - 1] as number) < everyBytes) continue;
    markIndexes[kept] = markIndexes[i] as number;
    markOffsets[kept++] = offset;
  }
  markIndexes.length = kept;
  markOffsets.length = kept;
}

/** Thins the marks of a range that is far back in the log, if the slot is busy there. Returns the range's memory afterwards. */
function thinFarRange(range: SlotRange): number {
  const { markOffsets } = range;
  const spanBytes = (markOffsets.at(-1) as number) - (markOffsets[0] as number);
  range.isBusy = spanBytes < 2 * OLD_MARK_EVERY_BYTES * (markOffsets.length - 1);
  if (range.isBusy) thinMarks(range, FAR_MARK_EVERY_BYTES);
  return RANGE_BYTES + MARK_BYTES * markOffsets.length;
}

function copyRange(range: SlotRange): SlotRange {
  return { ...range, markIndexes: range.markIndexes.slice(), markOffsets: range.markOffsets.slice() };
}

/** All slots and segments of the node's log. */
export class LogIndex {
  readonly #slots = new Map<number, SlotLog>();
  /** The log's segments, oldest first. New records go to the last one. */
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

  /**
   * Adds a new segment at the log's end. Only the newest DENSE_SEGMENTS segments keep all their indexed entry offsets ("marks"),
   * so this drops some marks of older segments.
   */
  addSegment(segment: Segment): void {
    this.segments.push(segment);
    const old = this.segments.at(-1 - DENSE_SEGMENTS);
    if (old === undefined) return;
    for (const range of this.#rangesIn(old)) thinMarks(range, OLD_MARK_EVERY_BYTES);
    let newerBytes = 0;
    for (const far of this.segments.toReversed()) {
      if (far.indexBytes !== undefined) break;
      if (newerBytes >= FAR_BYTES)
        far.indexBytes = this.#rangesIn(far).reduce((sum, range) => sum + thinFarRange(range), 0);
      newerBytes += far.sizeBytes;
    }
  }

  *#rangesIn(segment: Segment): Generator<SlotRange> {
    for (const { ranges } of this.#slots.values()) {
      const isReached = (at: number) => (ranges[at] as SlotRange).segment.firstSequence >= segment.firstSequence;
      for (let at = findFirst(0, ranges.length, isReached); ranges[at]?.segment === segment; at++)
        yield ranges[at] as SlotRange;
    }
  }

  /** Removes the segments before `segment`, and their entries, from the index. Returns the removed segments. */
  dropBefore(segment: Segment): readonly Segment[] {
    const count = this.segments.indexOf(segment);
    const dropped = this.segments.splice(0, Math.max(0, count));
    if (dropped.length > 0) for (const log of this.#slots.values()) log.forgetBefore(segment);
    return dropped;
  }
}
