/**
 * Reads a slot's entries for replication and recovery. They come from the in-memory tail or the window of old log if those have
 * them. Otherwise a read waits for log-loader.ts if its caller can wait, and reads the file on this thread if not.
 * Only written entries are visible, not those of a turn that is still being encoded.
 * A record that has been damaged since recovery, or that the disk cannot read, causes the OperatingError BinlogCorrupt, which
 * names the file and offset.
 */

import { assert } from "../base/assert.ts";
import { crc32InView } from "../base/bytes/crc32.ts";
import { codeOf, OperatingError } from "../base/errors.ts";
import { findFirst } from "../base/find-first.ts";
import { ENTRY_HEADER_BYTES, KIND_RAFT_STATE, LARGE_ENTRY_BYTES, type Output, readU64, viewOf } from "./entry.ts";
import type { FileSystem, LogFile } from "./file-system.ts";
import type { LargeBodies, LargeRecord, RecordPlace } from "./large-bodies.ts";
import { FIRST_LOCAL_KIND } from "./local-record.ts";
import type { Segment, SlotLog, SlotRange } from "./log-index.ts";
import type { LogLoader } from "./log-loader.ts";
import type { Piece } from "./log-window.ts";
import type { ReadStop, WhenAhead } from "./read-cursor.ts";
import { RECORD_HEADER_BYTES } from "./segment.ts";
import type { LogTail } from "./tail.ts";

/** The maximum read-ahead of a blocking read. The reader uses this size while successive reads are close together. */
const READ_BYTES = 256 * 1024;
/** The smallest read-ahead. It is used for the first read, and where a slot's entries are far apart. */
const LEAST_READ_BYTES = 16 * 1024;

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

/** Lets a read stop before an entry that is not in memory, instead of blocking. */
export interface ReadWait {
  /**
   * Identifies who reads, such as the link to a follower. The slots of one reader pass through old log together, so that it is
   * read once. A reader must therefore keep asking for each slot that has more entries.
   */
  readonly reader: object;
  /** The default is `wait`. */
  readonly whenAhead?: WhenAhead | undefined;
  /**
   * Is called if the read has stopped for a load. Read again when `loaded` resolves. That promise never rejects.
   * If `isLarge`, the load is that of a large entry, which stays in memory only until the microtasks end.
   */
  readonly onLoading: (loaded: Promise<void>, isLarge: boolean) => void;
}

export interface ReadSpan {
  readonly from: number;
  readonly to: number;
  readonly wait?: ReadWait | undefined;
  /** The read ends before an entry of this kind that is not in memory, and does not load it. */
  readonly endsAtMissing?: "large" | "any" | undefined;
}

/** What a read does about a record that is not in memory. With neither field, it blocks. */
interface Misses extends Pick<ReadSpan, "wait" | "endsAtMissing"> {
  /** Whether small records are read on this thread in spite of `wait`. */
  readonly mustBlock?: boolean;
}

/** The part of a read that lies in one range. */
interface RangeRead extends Misses {
  readonly from: number;
  readonly to: number;
  /** The last index of the whole read. */
  readonly lastIndex: number;
  readonly visit: EntryVisitor;
  /** Where the reader's previous read of this slot has stopped. */
  readonly previous: ReadStop | undefined;
}

/**
 * The result of locating a record: its bytes are known to be valid, still need a CRC check, or are not in memory.
 * A `missing` record is small, or of unknown size.
 */
type Found = "checked" | "unchecked" | "missing" | "missingLarge";

export interface LogReaderDeps {
  readonly files: FileSystem;
  readonly tail: LogTail;
  readonly largeBodies: LargeBodies;
  readonly loader: LogLoader;
}

export class LogReader {
  onDamage: ((error: OperatingError) => void) | undefined;
  readonly #files: FileSystem;
  readonly #tail: LogTail;
  readonly #largeBodies: LargeBodies;
  readonly #loader: LogLoader;
  readonly #entry = new EntryBytes();
  /** The piece of the window that `#entry` points into, if any. */
  #piece: Piece | undefined;
  /** The size of the last record that was not in memory, as far as it is known. */
  #missingBytes = 0;
  #buffer: Buffer = Buffer.alloc(0);
  #open: { readonly segment: Segment; readonly file: LogFile } | undefined;

  constructor({ files, tail, largeBodies, loader }: LogReaderDeps) {
    this.#largeBodies = largeBodies;
    this.#files = files;
    this.#tail = tail;
    this.#loader = loader;
  }

  /**
   * Calls `visit` for the slot's entries from `span.from` to `span.to`, inclusive and in order.
   * Returns false, without calling `visit`, if the log no longer has `span.from` or does not have `span.to` yet.
   */
  read(log: SlotLog, span: ReadSpan, visit: EntryVisitor): boolean {
    const { from, to, wait, endsAtMissing } = span;
    const isHeld = from > to || (from >= log.firstIndex() && to <= log.index);
    const loader = this.#loader;
    const cursor = wait && loader.find(wait.reader, log);
    const mustBlock = loader.isStopped || cursor?.mustBlock === true;
    const previous = cursor?.stop;
    let end: ReadStop | "stopped" | undefined;
    try {
      let next = from;
      for (let at = log.findRange(from); at < log.ranges.length; at++) {
        if (!isHeld || next > to || end !== undefined) break;
        const range = log.ranges[at] as SlotRange;
        const last = Math.min(range.lastIndex, to);
        const read = { from: next, to: last, lastIndex: to, wait, endsAtMissing, mustBlock, visit, previous };
        end = this.#readRange(log, range, read);
        next = last + 1;
      }
      assert(!isHeld || next > to || end !== undefined, "the ranges of a slot have no gaps");
    } finally {
      this.#close();
      if (wait !== undefined && typeof end === "object" && !loader.isStopped) {
        const moved = loader.move(wait.reader, log, { stop: end, whenAhead: wait.whenAhead ?? "wait" });
        if (end.isMissing) wait.onLoading(moved.loaded, false);
      } else if (wait !== undefined && cursor !== undefined) loader.forget(wait.reader, log);
    }
    return isHeld;
  }

  /** Declares that `reader` does not go on with this slot. Its wait ends, and its other slots stop waiting for this one. */
  leave(log: SlotLog, reader: object): void {
    this.#loader.forget(reader, log);
  }

  /** The crc and term of the entry at `index`, or undefined where the log does not hold it. */
  positionAt(log: SlotLog, index: number): { term: number; index: number; crc: number } | undefined {
    if (index === log.index) return { term: log.term, index, crc: log.crc };
    if (index === 0) return { term: 0, index: 0, crc: 0 };
    let found: { term: number; index: number; crc: number } | undefined;
    // The entry itself must still be in the log.
    // Having only the next entry is not enough: that has this entry's CRC, but not its term.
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
    const found = this.#point(segment, offset, { endsAtMissing: "large" });
    if (found === "unchecked") this.#check(segment, offset);
    return found === "checked" || found === "unchecked" ? this.#entry : undefined;
  }

  /** Closes the file that `readRecord` left open. */
  release(): void {
    this.#close();
  }

  /**
   * Visits the entries of `read`, which lie in `range`. Returns undefined if it has visited them all, and the visitor wants more.
   * Otherwise it returns where it has stopped, or just `stopped` if a later read will not need the window to go on from there.
   */
  #readRange(log: SlotLog, range: SlotRange, read: RangeRead): ReadStop | "stopped" | undefined {
    const { segment, markIndexes, markOffsets } = range;
    const { from, previous, lastIndex: to } = read;
    const entry = this.#entry;
    let mark = markBefore(range, from);
    let next = markIndexes[mark] as number;
    let at = markOffsets[mark++] as number;
    // Resume behind the previous read if that is nearer than the mark, whose bytes may have left the window.
    if (previous?.range === range && previous.index <= from) {
      const isPassed = !previous.isMissing && previous.index < from;
      const index = previous.index + (isPassed ? 1 : 0);
      if (index > next) [next, at] = [index, previous.offset + (isPassed ? previous.sizeBytes : 0)];
    }
    while (next <= read.to) {
      if (markIndexes[mark] === next) at = markOffsets[mark++] as number;
      const found = this.#point(segment, at, read);
      if (found === "missing" || found === "missingLarge") {
        return { range, index: next, offset: at, sizeBytes: this.#missingBytes, to, isMissing: found === "missing" };
      }
      const piece = this.#piece;
      const { view, start, end } = entry;
      const sizeBytes = RECORD_HEADER_BYTES + end - start;
      if (isEntryOf(view, { start, end }, log) && readU64(view, start + 16) === next) {
        if (found === "unchecked") this.#check(segment, at);
        entry.index = next;
        if (next >= from && !read.visit(entry)) {
          const isInMemory = found === "checked" && sizeBytes < LARGE_ENTRY_BYTES;
          if (isInMemory || next === log.index) return "stopped";
          return { range, index: next, offset: at, sizeBytes, to, isMissing: false };
        }
        next++;
        at += sizeBytes;
      } else at = piece === undefined ? at + sizeBytes : skipOtherSlots(piece, at + sizeBytes, log.slot);
    }
    return undefined;
  }

  /** Locates the record at `offset` of `segment`, in memory or in the file, and sets the reusable `#entry` to its bytes. */
  #point(segment: Segment, offset: number, misses: Misses = {}): Found {
    const entry = this.#entry;
    const chunk = this.#tail.find(segment, offset);
    if (chunk) {
      const at = offset - chunk.baseOffset;
      entry.buf = chunk.buf;
      entry.view = chunk.view;
      entry.start = at + RECORD_HEADER_BYTES;
      entry.end = entry.start + chunk.view.getUint32(at);
      entry.crc = chunk.view.getUint32(at + 4);
      this.#piece = undefined;
      return "checked";
    }
    const place = { segment, offset };
    const at = this.#locate(place, RECORD_HEADER_BYTES, misses);
    if (at === undefined) return "missing";
    const size = entry.view.getUint32(at);
    const crc = entry.view.getUint32(at + 4);
    if (size >= LARGE_ENTRY_BYTES) return this.#pointAtLarge({ segment, offset, sizeBytes: size, crc }, misses);
    const again = this.#locate(place, RECORD_HEADER_BYTES + size, misses);
    if (again === undefined) return "missing";
    entry.start = again + RECORD_HEADER_BYTES;
    entry.end = entry.start + size;
    entry.crc = crc;
    return "unchecked";
  }

  /**
   * Points `#entry` at a buffer with the `sizeBytes` bytes at `place`, and returns their position in it.
   * Returns undefined if they are not in memory, and the read must not block.
   */
  #locate(place: RecordPlace, sizeBytes: number, misses: Misses): number | undefined {
    const { segment, offset } = place;
    const { window } = this.#loader;
    const entry = this.#entry;
    const piece = window.find(segment, offset);
    if (piece?.isLoaded && offset + sizeBytes <= piece.end) {
      this.#piece = piece;
      entry.buf = piece.buf;
      entry.view = piece.view;
      return offset - piece.start;
    }
    this.#piece = undefined;
    const extent = { segment, start: offset, end: offset + sizeBytes };
    if (piece !== undefined && window.stateOf(extent) === "loaded") {
      entry.buf = window.join(extent);
      entry.view = viewOf(entry.buf);
      return 0;
    }
    // A large entry of the current turn is neither in the tail nor in the file yet.
    if (offset >= segment.sizeBytes && misses.endsAtMissing !== undefined) return undefined;
    if (extent.end > segment.sizeBytes) throw this.#corrupt(segment.path, offset);
    const mayBlock = misses.endsAtMissing !== "any" && (misses.wait === undefined || misses.mustBlock);
    // A large body that is in memory has just been written or loaded, so the page cache has its header.
    if (mayBlock || this.#largeBodies.find(place) !== undefined) return this.#readFile(segment, offset, sizeBytes);
    this.#missingBytes = sizeBytes;
    return undefined;
  }

  #pointAtLarge(record: LargeRecord, { wait, endsAtMissing }: Misses): Found {
    const known = this.#largeBodies.find(record);
    this.#missingBytes = RECORD_HEADER_BYTES + record.sizeBytes;
    if (known === undefined && endsAtMissing !== undefined) return "missingLarge";
    const loaded = known === undefined && wait !== undefined ? this.#largeBodies.load(record) : undefined;
    if (loaded !== undefined) {
      wait?.onLoading(loaded, true);
      return "missingLarge";
    }
    this.#piece = undefined;
    const buf = known ?? unlessUnreadable(() => this.#largeBodies.readNow(record));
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

  #bufferSegment: Segment | undefined;
  #bufferOffset = 0;
  #bufferBytes = 0;

  /** Loads `sizeBytes` bytes at `offset` into the read buffer `#buffer`. Returns their position in that buffer. */
  #readFile(segment: Segment, offset: number, sizeBytes: number): number {
    const entry = this.#entry;
    const isHeld =
      this.#bufferSegment === segment &&
      offset >= this.#bufferOffset &&
      offset + sizeBytes <= this.#bufferOffset + this.#bufferBytes;
    if (!isHeld) {
      // Open the file before enlarging the read buffer. `#fileOf` frees an enlarged buffer when it switches to another file.
      const file = this.#fileOf(segment);
      if (this.#buffer.length < sizeBytes) this.#buffer = Buffer.allocUnsafeSlow(Math.max(READ_BYTES, sizeBytes));
      const wantedBytes = Math.max(sizeBytes, this.#nextReadBytes(segment, offset));
      this.#bufferBytes = unlessUnreadable(() => file.read(this.#buffer.subarray(0, wantedBytes), offset)) ?? 0;
      this.#bufferBytes = Math.min(this.#bufferBytes, segment.sizeBytes - offset);
      this.#bufferSegment = segment;
      this.#bufferOffset = offset;
      if (this.#bufferBytes < sizeBytes) throw this.#corrupt(segment.path, offset);
    }
    if (entry.buf !== this.#buffer) {
      entry.buf = this.#buffer;
      entry.view = viewOf(this.#buffer);
    }
    return offset - this.#bufferOffset;
  }

  /** Returns the size of the next read-ahead. It doubles, up to READ_BYTES, while each read is near the previous one. */
  #nextReadBytes(segment: Segment, offset: number): number {
    const distance = offset - this.#bufferOffset - this.#bufferBytes;
    const isNear = this.#bufferSegment === segment && Math.abs(distance) <= this.#bufferBytes;
    return isNear ? Math.min(READ_BYTES, 2 * this.#bufferBytes) : LEAST_READ_BYTES;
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
    this.#bufferSegment = undefined;
    // Free the read buffer if it was enlarged for a large entry.
    if (this.#buffer.length > READ_BYTES) this.#buffer = Buffer.alloc(0);
    this.#piece = undefined;
    if (this.#entry.buf.length >= LARGE_ENTRY_BYTES) Object.assign(this.#entry, new EntryBytes());
  }
}

/** Returns the result of `read`, or undefined after an I/O error. The background check counts that error as damage too. */
function unlessUnreadable<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (codeOf(error) !== "EIO") throw error;
    return undefined;
  }
}

/** Finds the last entry at or before `index` whose file offset is indexed. Returns its position in `range.markIndexes`. */
function markBefore(range: SlotRange, index: number): number {
  return findFirst(1, range.markIndexes.length, (at) => (range.markIndexes[at] as number) > index) - 1;
}

/** Returns the offset of the first record from `offset` on that may be of `slot`, or that does not lie wholly in the piece. */
function skipOtherSlots({ view, start }: Piece, offset: number, slot: number): number {
  const { byteLength } = view;
  let at = offset - start;
  while (at + RECORD_HEADER_BYTES + 4 <= byteLength && view.getUint16(at + RECORD_HEADER_BYTES + 2) !== slot) {
    const end = at + RECORD_HEADER_BYTES + view.getUint32(at);
    if (end > byteLength) break;
    at = end;
  }
  return start + at;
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
