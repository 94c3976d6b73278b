/**
 * Reads the whole log once, in file order, and visits each slot's entries.
 * Recovery uses this scan, because reading slot by slot would read every segment once for each slot.
 *
 * The scan skips:
 * - Old segments that are deleted while it is paused. Their entries are already in the database.
 * - Slots whose log has overridden entries (`hasVoidEntries`). Only the index knows which of their entries are valid.
 */

import { ENTRY_HEADER_BYTES, KIND_RAFT_STATE, readU64 } from "./entry.ts";
import { FIRST_LOCAL_KIND } from "./local-record.ts";
import type { LogIndex, Segment, SlotLog } from "./log-index.ts";
import type { EntryBytes, LogReader } from "./reader.ts";
import { RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES } from "./segment.ts";

/**
 * A visitor pauses the scan by returning `again` or `stop`. After `again`, the scan resumes with the same entry.
 * After `stop`, it resumes with the next entry.
 */
export type ScanVisitor = (log: SlotLog, entry: EntryBytes) => "again" | "stop" | void;

export class LogScan {
  readonly #index: LogIndex;
  readonly #reader: LogReader;
  /** The segment being scanned. It is held by reference, because positions in `index.segments` shift when segments are deleted. */
  #segment: Segment | undefined;
  #offset = SEGMENT_HEADER_BYTES;
  #passedCount = 0;

  /** Begins at the first segment that holds an unapplied entry. `appliedOf` returns a slot's applied index. */
  constructor(index: LogIndex, reader: LogReader, appliedOf: (log: SlotLog) => number) {
    this.#index = index;
    this.#reader = reader;
    let first = Number.POSITIVE_INFINITY;
    for (const log of index.slots()) {
      const range = log.ranges.find(({ lastIndex }) => lastIndex > appliedOf(log));
      if (range) first = Math.min(first, range.segment.firstSequence);
    }
    this.#segment = index.segments.find((segment) => segment.firstSequence >= first);
  }

  /** Visits the entries of the next `recordCount` records. False at the end of the log. */
  next(recordCount: number, visit: ScanVisitor): boolean {
    return this.#scan(recordCount, visit, false);
  }

  /**
   * Advances this scan until it is `distance` records ahead of the scan `other`, or reaches a large record.
   * If this scan has fallen behind, it first skips to the position of `other`. It never visits a record twice.
   */
  lookAhead(other: LogScan, distance: number, visit: ScanVisitor): void {
    if (this.#passedCount < other.#passedCount) {
      this.#segment = other.#segment;
      this.#offset = other.#offset;
      this.#passedCount = other.#passedCount;
    }
    this.#scan(other.#passedCount + distance - this.#passedCount, visit, true);
  }

  #scan(recordCount: number, visit: ScanVisitor, endsAtLarge: boolean): boolean {
    const reader = this.#reader;
    this.#passOverRemoved();
    try {
      for (let count = 0; count < recordCount; count++) {
        while (this.#segment !== undefined && this.#offset >= this.#segment.sizeBytes) this.#enterNext(this.#segment);
        const segment = this.#segment;
        if (segment === undefined) return false;
        const entry = endsAtLarge
          ? reader.readSmallRecord(segment, this.#offset)
          : reader.readRecord(segment, this.#offset);
        if (entry === undefined) break;
        const sizeBytes = RECORD_HEADER_BYTES + entry.end - entry.start;
        const verdict = this.#visit(entry, visit);
        if (verdict === "again") break;
        this.#offset += sizeBytes;
        this.#passedCount++;
        if (verdict === "stop") break;
      }
      return true;
    } finally {
      reader.release();
    }
  }

  #passOverRemoved(): void {
    const segment = this.#segment;
    if (segment !== undefined && !this.#index.segments.includes(segment)) this.#enterNext(segment);
  }

  /** Goes to the beginning of the segment that follows. */
  #enterNext({ firstSequence }: Segment): void {
    this.#segment = this.#index.segments.find((segment) => segment.firstSequence > firstSequence);
    this.#offset = SEGMENT_HEADER_BYTES;
  }

  #visit(entry: EntryBytes, visit: ScanVisitor): ReturnType<ScanVisitor> {
    const { view, start, end } = entry;
    const kind = view.getUint8(start);
    if (kind >= FIRST_LOCAL_KIND || kind === KIND_RAFT_STATE || end - start < ENTRY_HEADER_BYTES) return;
    const log = this.#index.find(view.getUint32(start + 4), view.getUint16(start + 2));
    if (log === undefined || log.hasVoidEntries) return;
    entry.index = readU64(view, start + 16);
    return visit(log, entry);
  }
}
