/**
 * Reads a slot's entries for replication and recovery. They come from the in-memory tail if it has them, and otherwise from the
 * files. Only written entries are visible, not those of a turn that is still being encoded.
 * A record that has been damaged since recovery causes the OperatingError BinlogCorrupt, which names the file and offset.
 */

import { assert } from "../base/assert.ts";
import { crc32InView } from "../base/bytes/crc32.ts";
import { OperatingError } from "../base/errors.ts";
import { findFirst } from "../base/find-first.ts";
import { ENTRY_HEADER_BYTES, KIND_RAFT_STATE, LARGE_ENTRY_BYTES, type Output, readU64, viewOf } from "./entry.ts";
import type { FileSystem, LogFile } from "./file-system.ts";
import type { LargeBodies, LargeRecord } from "./large-bodies.ts";
import { FIRST_LOCAL_KIND } from "./local-record.ts";
import type { Segment, SlotLog, SlotRange } from "./log-index.ts";
import { RECORD_HEADER_BYTES } from "./segment.ts";
import type { LogTail } from "./tail.ts";

/** The maximum read-ahead in a segment file. The reader uses this size while successive reads are close together. */
const WINDOW_BYTES = 256 * 1024;
/** The smallest read-ahead. It is used for the first read, and where a slot's entries are far apart. */
const LEAST_WINDOW_BYTES = 16 * 1024;

/**
 * The bytes of one log entry, in `buf[start, end)`. The buffer may be reused once the visitor has returned, unless the entry has
 * at least LARGE_ENTRY_BYTES.
 */
export class EntryBytes implements Output {
  buf: Buffer = Buffer.alloc(0);
  view: DataView = viewOf(this.buf);
  start = 0;
  end = 0;
  /** The entry's crc. */
  crc = 0;
  index = 0;
}

/** Returns false to stop. */
export type EntryVisitor = (entry: EntryBytes) => boolean;

export interface ReadSpan {
  readonly from: number;
  readonly to: number;
  /**
   * If this is set, the read stops before a large entry that is not in memory, starts loading it in steps, and calls this
   * function.
   * The caller must read again as soon as `loaded` resolves. That promise never rejects.
   */
  readonly onLoading?: ((loaded: Promise<void>) => void) | undefined;
  /** The read ends before a large entry that is not in memory, and does not load it. */
  readonly endsAtLarge?: boolean | undefined;
}

type LargeEntries = Pick<ReadSpan, "onLoading" | "endsAtLarge">;

/** The result of locating a record: its bytes are known to be valid, still need a CRC check, or are not in memory yet. */
type Found = "checked" | "unchecked" | "loading";

export class LogReader {
  onDamage: ((error: OperatingError) => void) | undefined;
  readonly #files: FileSystem;
  readonly #tail: LogTail;
  readonly #largeBodies: LargeBodies;
  readonly #entry = new EntryBytes();
  #window: Buffer = Buffer.alloc(0);
  #open: { readonly segment: Segment; readonly file: LogFile } | undefined;

  constructor(files: FileSystem, tail: LogTail, largeBodies: LargeBodies) {
    this.#largeBodies = largeBodies;
    this.#files = files;
    this.#tail = tail;
  }

  /**
   * Calls `visit` for the slot's entries from `span.from` to `span.to`, inclusive and in order.
   * Returns false, without calling `visit`, if the log no longer has `span.from` or does not have `span.to` yet.
   */
  read(log: SlotLog, span: ReadSpan, visit: EntryVisitor): boolean {
    if (span.from > span.to) return true;
    if (span.from < log.firstIndex() || span.to > log.index) return false;
    let next = span.from;
    try {
      for (const range of log.ranges) {
        if (range.lastIndex < next) continue;
        const last = Math.min(range.lastIndex, span.to);
        if (!this.#readRange(log, range, { ...span, from: next, to: last, visit })) return true;
        next = last + 1;
        if (next > span.to) return true;
      }
    } finally {
      this.#close();
    }
    assert(next > span.to, "the ranges of a slot have no gaps");
    return true;
  }

  /** The crc and term of the entry at `index`, or undefined where the log does not hold it. */
  positionAt(log: SlotLog, index: number): { term: number; index: number; crc: number } | undefined {
    if (index === log.index) return { term: log.term, index, crc: log.crc };
    if (index === 0) return { term: 0, index: 0, crc: 0 };
    let found: { term: number; index: number; crc: number } | undefined;
    // The entry itself must still be in the log. Having only the next entry is not enough: that has this entry's CRC, but not its
    // term.
    this.read(log, { from: index, to: index }, (entry) => {
      found = { term: readU64(entry.view, entry.start + 8), index, crc: entry.crc };
      return false;
    });
    return found;
  }

  /**
   * Returns the record, of any kind, that begins at `offset` of `segment`. The result is valid until the next read.
   * This serves sequential scans (log-scan.ts). Call `release` when done.
   */
  readRecord(segment: Segment, offset: number): EntryBytes {
    if (this.#point(segment, offset) === "unchecked") this.#check(segment, offset);
    return this.#entry;
  }

  /** Like `readRecord`, but returns undefined for a large record that would have to be read from the file. */
  readSmallRecord(segment: Segment, offset: number): EntryBytes | undefined {
    const found = this.#point(segment, offset, { endsAtLarge: true });
    if (found === "unchecked") this.#check(segment, offset);
    return found === "loading" ? undefined : this.#entry;
  }

  /** Closes the file that `readRecord` left open. */
  release(): void {
    this.#close();
  }

  /**
   * Visits the entries of `span` that lie in `range`.
   * Returns false if it stopped early, because the visitor returned false or a large entry is not in memory yet.
   */
  #readRange(log: SlotLog, range: SlotRange, span: ReadSpan & { readonly visit: EntryVisitor }): boolean {
    const { segment } = range;
    const { markIndexes, markOffsets } = range;
    const entry = this.#entry;
    let mark = markBefore(range, span.from);
    let next = markIndexes[mark] as number;
    for (let at = 0; next <= span.to; ) {
      if (markIndexes[mark] === next) at = markOffsets[mark++] as number;
      const found = this.#point(segment, at, span);
      if (found === "loading") return false;
      const { view, start, end } = entry;
      if (isEntryOf(view, { start, end }, log) && readU64(view, start + 16) === next) {
        if (found === "unchecked") this.#check(segment, at);
        if (next >= span.from) {
          entry.index = next;
          if (!span.visit(entry)) return false;
        }
        next++;
      }
      at += RECORD_HEADER_BYTES + end - start;
    }
    return true;
  }

  /** Locates the record at `offset` of `segment`, in memory or in the file, and sets the reusable `#entry` to its bytes. */
  #point(segment: Segment, offset: number, large: LargeEntries = {}): Found {
    const entry = this.#entry;
    const chunk = this.#tail.find(segment, offset);
    if (chunk) {
      const at = offset - chunk.baseOffset;
      entry.buf = chunk.buf;
      entry.view = chunk.view;
      entry.start = at + RECORD_HEADER_BYTES;
      entry.end = entry.start + chunk.view.getUint32(at);
      entry.crc = chunk.view.getUint32(at + 4);
      return "checked";
    }
    const at = this.#loadWindow(segment, offset, RECORD_HEADER_BYTES);
    const size = entry.view.getUint32(at);
    if (size >= LARGE_ENTRY_BYTES) {
      return this.#pointAtLarge({ segment, offset, sizeBytes: size, crc: entry.view.getUint32(at + 4) }, large);
    }
    const again = this.#loadWindow(segment, offset, RECORD_HEADER_BYTES + size);
    entry.start = again + RECORD_HEADER_BYTES;
    entry.end = entry.start + size;
    entry.crc = entry.view.getUint32(again + 4);
    return "unchecked";
  }

  #pointAtLarge(record: LargeRecord, { onLoading, endsAtLarge }: LargeEntries): Found {
    const known = this.#largeBodies.find(record);
    if (known === undefined && endsAtLarge) return "loading";
    const loaded = known === undefined && onLoading !== undefined ? this.#largeBodies.load(record) : undefined;
    if (loaded !== undefined) {
      onLoading?.(loaded);
      return "loading";
    }
    const buf = known ?? this.#largeBodies.readNow(record);
    if (buf === undefined) throw this.#corrupt(record.segment.path, record.offset);
    Object.assign(this.#entry, { buf, view: viewOf(buf), start: 0, end: buf.length, crc: record.crc });
    return "checked";
  }

  #check(segment: Segment, offset: number): void {
    const { view, start, end, crc } = this.#entry;
    if (crc32InView(view, start, end) !== crc) throw this.#corrupt(segment.path, offset);
  }

  #corrupt(path: string, offset: number): OperatingError {
    const error = corruptRecordError(path, offset);
    this.onDamage?.(error);
    return error;
  }

  #windowSegment: Segment | undefined;
  #windowOffset = 0;
  #windowBytes = 0;

  /** Loads `sizeBytes` bytes at `offset` into the read buffer `#window`. Returns their position in that buffer. */
  #loadWindow(segment: Segment, offset: number, sizeBytes: number): number {
    const entry = this.#entry;
    const isHeld =
      this.#windowSegment === segment &&
      offset >= this.#windowOffset &&
      offset + sizeBytes <= this.#windowOffset + this.#windowBytes;
    if (!isHeld) {
      if (offset + sizeBytes > segment.sizeBytes) throw this.#corrupt(segment.path, offset);
      // Open the file before enlarging the read buffer. `#fileOf` frees an enlarged buffer when it switches to another file.
      const file = this.#fileOf(segment);
      if (this.#window.length < sizeBytes) this.#window = Buffer.allocUnsafeSlow(Math.max(WINDOW_BYTES, sizeBytes));
      const wantedBytes = Math.max(sizeBytes, this.#nextWindowBytes(segment, offset));
      this.#windowBytes = file.read(this.#window.subarray(0, wantedBytes), offset);
      this.#windowBytes = Math.min(this.#windowBytes, segment.sizeBytes - offset);
      this.#windowSegment = segment;
      this.#windowOffset = offset;
      if (this.#windowBytes < sizeBytes) throw this.#corrupt(segment.path, offset);
    }
    if (entry.buf !== this.#window) {
      entry.buf = this.#window;
      entry.view = viewOf(this.#window);
    }
    return offset - this.#windowOffset;
  }

  /** Returns the size of the next read-ahead. It doubles, up to WINDOW_BYTES, while each read is near the previous window. */
  #nextWindowBytes(segment: Segment, offset: number): number {
    const distance = offset - this.#windowOffset - this.#windowBytes;
    const isNear = this.#windowSegment === segment && Math.abs(distance) <= this.#windowBytes;
    return isNear ? Math.min(WINDOW_BYTES, 2 * this.#windowBytes) : LEAST_WINDOW_BYTES;
  }

  #fileOf(segment: Segment): LogFile {
    if (this.#open?.segment !== segment) {
      this.#close();
      this.#open = { segment, file: this.#files.open(segment.path, "read") };
    }
    return this.#open.file;
  }

  #close(): void {
    this.#open?.file.close();
    this.#open = undefined;
    this.#windowSegment = undefined;
    // Free the read buffer if it was enlarged for a large entry.
    if (this.#window.length > WINDOW_BYTES) this.#window = Buffer.alloc(0);
    if (this.#entry.buf.length >= LARGE_ENTRY_BYTES) Object.assign(this.#entry, new EntryBytes());
  }
}

/** Finds the last entry at or before `index` whose file offset is indexed. Returns its position in `range.markIndexes`. */
function markBefore(range: SlotRange, index: number): number {
  return findFirst(1, range.markIndexes.length, (at) => (range.markIndexes[at] as number) > index) - 1;
}

/** Whether the record `body` is a log entry of the slot `log`. Local records and Raft states do not count. */
function isEntryOf(
  view: DataView,
  body: { readonly start: number; readonly end: number },
  log: { readonly table: number; readonly slot: number },
): boolean {
  const kind = view.getUint8(body.start);
  return (
    kind < FIRST_LOCAL_KIND &&
    kind !== KIND_RAFT_STATE &&
    body.end - body.start >= ENTRY_HEADER_BYTES &&
    view.getUint16(body.start + 2) === log.slot &&
    view.getUint32(body.start + 4) === log.table
  );
}

export function corruptRecordError(path: string, offset: number): OperatingError {
  return new OperatingError(
    "BinlogCorrupt",
    `${path}: no valid record at offset ${offset}; the file was damaged after it was written: restore it, or remove this node's data so that it resyncs from the other replicas`,
    { data: { path, offset } },
  );
}
