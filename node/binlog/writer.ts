/**
 * Writes the log. Records are encoded into the turn's buffer as commands execute. The end of the turn writes the buffer with one
 * synchronous call, which measured cheaper than an asynchronous call, and applies the fsync policy.
 * A large entry is not copied into that buffer, but written from its own memory.
 *
 * Invariants
 * 1. A turn is in the file as a whole or not at all. After a failed write the file is truncated, and nothing more is written
 *    until that has succeeded.
 * 2. A slot's `index` advances with each append, and is rolled back if the turn fails.
 * 3. A segment opens with its header and the checkpoint. A turn spans two segments only if an entry was staged (staging.ts).
 *    Renaming the staged file is the turn's last step, so a failed turn leaves no new segment.
 * 4. A durable record is written right after each sync. If a turn is open then, the record follows that turn.
 *    If the disk refuses the record, the next turn begins with it.
 * Callers keep a body within the limit of a record, MAX_BODY_BYTES.
 */

import type { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { copyRange } from "../base/bytes/bytes.ts";
import { crc32, crc32InView, joinCrc32 } from "../base/bytes/crc32.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import {
  commandSizeBytes,
  ENTRY_HEADER_BYTES,
  type EntryCommands,
  EntryHeader,
  KIND_COMMANDS,
  KIND_NOOP,
  LARGE_ENTRY_BYTES,
  readHeaderOf,
  viewOf,
  writeCommand,
  writeHeader,
} from "./entry.ts";
import type { LogFile } from "./file-system.ts";
import { FLAG_GROUPED, GROUP_LINK_BYTES, writeGroupLink } from "./group-link.ts";
import type { LargeBodies } from "./large-bodies.ts";
import {
  encodeDurable,
  encodePosition,
  encodeRaftState,
  isBehind,
  type LogPlace,
  type RaftState,
  type SlotPositionRecord,
} from "./local-record.ts";
import type { Segment, SlotLog, SlotPosition } from "./log-index.ts";
import { PreparedCommands } from "./prepared-commands.ts";
import { frameRecord, type LogIdentity, RECORD_HEADER_BYTES } from "./segment.ts";
import { SegmentFile, type SegmentFileDeps } from "./segment-file.ts";
import { makeSegmentStart, type SegmentStart, type StartSource } from "./segment-start.ts";
import type { StagedFile, Staging } from "./staging.ts";
import type { LogSyncer } from "./syncer.ts";
import type { Chunk, LogTail } from "./tail.ts";

export interface WriterOptions {
  readonly directory: string;
  readonly identity: LogIdentity;
  /** A segment that has reached this size is followed by a new one. */
  readonly segmentBytes: number;
}

export interface WriterDeps extends StartSource, SegmentFileDeps {
  readonly tail: LogTail;
  readonly largeBodies: LargeBodies;
  readonly syncer: LogSyncer;
  readonly staging: Staging;
}

/** Bytes of the current turn, and where they belong. */
interface Write {
  readonly segment: Segment;
  readonly offset: number;
  readonly pieces: readonly Buffer[];
}

/** A staged file that becomes the next segment when the current turn is written. */
interface NextSegment extends SegmentStart {
  readonly staged: StagedFile;
  /** The size and record count that the previous segment will have once the turn is written. */
  readonly before: Pick<Segment, "sizeBytes" | "recordCount">;
}

export class LogWriter {
  /** See WriterOptions; a change holds from the next record on. */
  segmentBytes: number;
  /** The bytes of all records that this process has written. */
  writtenBytes = 0;
  readonly #options: WriterOptions;
  readonly #deps: WriterDeps;
  readonly #header = new EntryHeader();
  readonly #current: SegmentFile;
  #chunk: Chunk | undefined;
  /** The turn's large entries, which are not copied into the tail. `body` lists the pieces of an entry's body. */
  #outside: (Write & { readonly body?: readonly Buffer[] })[] = [];
  #next: NextSegment | undefined;
  /** Number of the turn, from 1. */
  #turn = 1;
  /** The number of records in the current turn. If the turn spans two segments, only the records in the second count. */
  #turnRecordCount = 0;
  #touched: SlotLog[] = [];
  /** The slot logs that the previous turn touched. This array and `#touched` are swapped after each turn. */
  #written: SlotLog[] = [];
  /** The latest durable place that has been recorded in the log. */
  #recordedDurable: LogPlace = { segment: 0, offset: 0 };

  constructor(options: WriterOptions, deps: WriterDeps) {
    this.segmentBytes = options.segmentBytes;
    this.#options = options;
    this.#deps = deps;
    this.#current = new SegmentFile(options.directory, deps);
  }

  /** Opens a new segment after the recovered ones. Call this before the first append. */
  start(): void {
    const last = this.#deps.index.segments.at(-1);
    this.#deps.syncer.recordDurable = (place) => this.#recordDurable(place);
    this.#openSegment(last ? last.firstSequence + last.recordCount : 1);
  }

  /** The logs of slots that were touched in the current turn. */
  get touched(): readonly SlotLog[] {
    return this.#touched;
  }

  /** Whether the current turn has records that are not written yet. */
  get hasUnwritten(): boolean {
    return this.#turnRecordCount > 0;
  }

  /** The index of the slot's last entry that is in the file. */
  writtenIndex(log: SlotLog): number {
    return log.turn === this.#turn ? log.savedIndex : log.index;
  }

  /**
   * Appends one command as the slot's next entry, of the term `log.leadTerm`; `stamp` gives nowMs, seed and level.
   * The position in `log` has moved when it returns.
   */
  append(log: SlotLog, stamp: EntryStamp, argv: Argv): void {
    if (log.findDependency !== undefined) this.appendDependency(log, stamp);
    const bodyBytes = ENTRY_HEADER_BYTES + commandSizeBytes(argv);
    const chunk = this.#room(RECORD_HEADER_BYTES + bodyBytes);
    const at = chunk.length;
    this.#stamp(log, stamp, 1);
    const start = writeHeader(chunk.view, at + RECORD_HEADER_BYTES, this.#header);
    const end = writeCommand(chunk, start, argv);
    this.#finish(log, chunk, end);
  }

  /** Appends several commands (EXEC) as one entry. */
  appendAll(log: SlotLog, stamp: EntryStamp, { commands, link, isLent }: EntryCommands): void {
    if (isLent) {
      const prepared = new PreparedCommands(commands.map(({ argv }) => argv));
      if (link) prepared.addLink(link);
      this.#appendCommandsOutside(log, stamp, { prepared, flags: link ? FLAG_GROUPED : 0 });
      return;
    }
    let bodyBytes = ENTRY_HEADER_BYTES + (link ? GROUP_LINK_BYTES : 0);
    for (const { argv } of commands) bodyBytes += commandSizeBytes(argv);
    const chunk = this.#room(RECORD_HEADER_BYTES + bodyBytes);
    const start = chunk.length + RECORD_HEADER_BYTES;
    this.#stamp(log, stamp, commands.length);
    let at = writeHeader(chunk.view, start, this.#header);
    for (const { argv } of commands) at = writeCommand(chunk, at, argv);
    if (link) chunk.buf[start + 1] = FLAG_GROUPED;
    this.#finish(log, chunk, link ? writeGroupLink(chunk.buf, at, link) : at);
  }

  /** Appends a local record that is framed already, such as the brackets of a group (group-writer.ts). */
  appendFramed(record: Buffer): void {
    const chunk = this.#room(record.length);
    chunk.length = copyRange(record, 0, record.length, chunk.buf, chunk.length);
    this.#turnRecordCount++;
  }

  /** Begins the work that a large entry needs before `appendPrepared` or `appendBody`. */
  prepare(source: readonly Argv[] | Buffer): PreparedCommands {
    const startBytes = () => this.#startOf(0).bytes.length;
    return new PreparedCommands(source, { staging: this.#deps.staging, startBytes });
  }

  /** As `appendAll`, for commands that were encoded in steps. It does the steps that are left. */
  appendPrepared(log: SlotLog, stamp: EntryStamp, prepared: PreparedCommands): void {
    this.appendDependency(log, stamp);
    this.#appendCommandsOutside(log, stamp, { prepared, flags: 0 });
  }

  /** Appends an entry without commands, which moves the slot's term and time on. */
  appendNoop(log: SlotLog, stamp: EntryStamp, link = log.findDependency?.()): void {
    const chunk = this.#room(RECORD_HEADER_BYTES + ENTRY_HEADER_BYTES + (link ? GROUP_LINK_BYTES : 0));
    const start = chunk.length + RECORD_HEADER_BYTES;
    this.#stamp(log, stamp, 0);
    this.#header.kind = KIND_NOOP;
    const end = writeHeader(chunk.view, start, this.#header);
    if (link) chunk.buf[start + 1] = FLAG_GROUPED;
    this.#finish(log, chunk, link ? writeGroupLink(chunk.buf, end, link) : end);
  }

  /**
   * If `log.findDependency` names an entry of another slot, appends a no-op that links to it.
   * This slot's later entries are then kept only with that entry.
   */
  appendDependency(log: SlotLog, stamp: EntryStamp): void {
    const link = log.findDependency?.();
    if (link !== undefined) this.appendNoop(log, stamp, link);
  }

  /**
   * Appends an entry that a leader has encoded. The caller has checked that it follows the slot's last entry.
   * A large `body` is not copied, so it must never change. `prepared` is the result of `prepare(body)`.
   */
  appendBody(log: SlotLog, body: Buffer, prepared?: PreparedCommands): void {
    readHeaderOf(body, this.#header);
    assert(
      this.#header.index === log.index + 1 && this.#header.previousCrc === log.crc,
      "an entry follows the one before it",
    );
    this.#touch(log);
    if (body.length >= LARGE_ENTRY_BYTES) {
      this.#appendOutside(log, body, prepared ?? new PreparedCommands(body));
      return;
    }
    const chunk = this.#room(RECORD_HEADER_BYTES + body.length);
    const end = chunk.length + RECORD_HEADER_BYTES + body.copy(chunk.buf, chunk.length + RECORD_HEADER_BYTES);
    this.#finish(log, chunk, end);
  }

  /**
   * Makes the entries after `position` void. The slot's next entry overrides them.
   * That entry may never come, so a position record is written too. Without it, recovery would see a gap once the segment with
   * the first void entries is deleted.
   */
  cutBehind(log: SlotLog, position: SlotPosition): void {
    const { term, index, crc } = position;
    const { table, slot, replica } = log;
    this.#touch(log);
    this.appendFramed(frameRecord(encodePosition({ table, slot, replica, term, index, crc, replacedCrc: 0 })));
    log.cutBehind(position);
  }

  /**
   * Records that the slot's log continues after `position`, for `replica`. Replica 0 means that this node no longer holds the
   * slot. The caller must sync the log before it switches the database to the new position.
   */
  appendPosition(
    log: SlotLog,
    replica: SlotLog["replica"],
    position: SlotPosition & Pick<SlotPositionRecord, "replacedCrc">,
  ): void {
    this.#touch(log);
    this.appendFramed(frameRecord(encodePosition({ ...position, table: log.table, slot: log.slot, replica })));
    log.reset(replica, position);
  }

  /** Records a replica's term and vote. The caller must sync the log before it sends a reply that relies on them. */
  appendRaftState(state: RaftState): void {
    this.#deps.raftStates.set(state);
    this.appendFramed(frameRecord(encodeRaftState(state)));
  }

  /**
   * Writes the turn's records, and begins a new turn. Returns the slot logs that the turn touched.
   * The array is valid until the next turn ends.
   * @throws OperatingError BinlogFull (no space) or BinlogWriteFailed. Nothing of the turn is then in the log, and the slots'
   * positions are rolled back. `touched` still lists those slots until `forgetTurn`.
   */
  endTurn(): readonly SlotLog[] {
    if (this.#turnRecordCount === 0) {
      if (this.#touched.length > 0) this.forgetTurn();
      return [];
    }
    try {
      this.#writeRecords();
    } catch (thrown) {
      this.#undo(thrown);
    }
    const { segment } = this.#current;
    const written = this.#touched;
    this.#touched = this.#written;
    this.#written = written;
    this.forgetTurn();
    this.#deps.syncer.afterWrite(segment.sizeBytes);
    if (segment.sizeBytes >= this.segmentBytes) this.#roll(segment);
    return written;
  }

  /** Clears `touched`, and begins a new turn. After a failed turn, call this once the effects on those slots are undone. */
  forgetTurn(): void {
    this.#touched.length = 0;
    this.#turnRecordCount = 0;
    this.#turn++;
  }

  #stamp(log: SlotLog, stamp: EntryStamp, count: number): void {
    this.#touch(log);
    const header = this.#header;
    header.kind = KIND_COMMANDS;
    header.slot = log.slot;
    header.table = log.table;
    header.term = log.leadTerm;
    header.index = log.index + 1;
    header.nowMs = stamp.nowMs;
    header.seed = stamp.seed;
    header.previousCrc = log.crc;
    header.level = stamp.level;
    header.count = count;
  }

  #touch(log: SlotLog): void {
    if (log.turn === this.#turn) return;
    log.save(this.#turn);
    this.#touched.push(log);
  }

  /** Frames the body that ends at `end` and makes it the slot's last entry. */
  #finish(log: SlotLog, chunk: Chunk, end: number): void {
    const at = chunk.length;
    const start = at + RECORD_HEADER_BYTES;
    const crc = crc32InView(chunk.view, start, end);
    chunk.view.setUint32(at, end - start);
    chunk.view.setUint32(at + 4, crc);
    chunk.length = end;
    this.#turnRecordCount++;
    log.appendedBytes += end - start;
    log.advance(chunk.segment, chunk.baseOffset + at);
    log.term = this.#header.term;
    log.crc = crc;
  }

  #appendCommandsOutside(
    log: SlotLog,
    stamp: EntryStamp,
    { prepared, flags }: { prepared: PreparedCommands; flags: number },
  ): void {
    const head = Buffer.allocUnsafe(ENTRY_HEADER_BYTES);
    this.#stamp(log, stamp, prepared.count);
    writeHeader(viewOf(head), 0, this.#header);
    head[1] = flags;
    this.#appendOutside(log, head, prepared);
  }

  /**
   * Appends a large entry without copying it into the tail. `head` starts with the entry's header.
   * The tail resumes at the file offset after the entry.
   */
  #appendOutside(log: SlotLog, head: Buffer, prepared: PreparedCommands): void {
    while (!prepared.step());
    const sizeBytes = ENTRY_HEADER_BYTES + prepared.sizeBytes;
    const crc = joinCrc32(crc32(head, 0, ENTRY_HEADER_BYTES), prepared.crc, prepared.sizeBytes);
    const headers = Buffer.allocUnsafe(RECORD_HEADER_BYTES + ENTRY_HEADER_BYTES);
    headers.writeUInt32BE(sizeBytes, 0);
    headers.writeUInt32BE(crc, 4);
    head.copy(headers, RECORD_HEADER_BYTES, 0, ENTRY_HEADER_BYTES);
    const chunk = this.#room(0);
    const next = prepared.staged && this.#beginNext(prepared.staged, chunk);
    prepared.discard();
    const segment = next ?? chunk.segment;
    const offset = next?.sizeBytes ?? chunk.baseOffset + chunk.length;
    const pieces = next ? [headers] : [headers, ...prepared.pieces];
    this.#outside.push({
      segment,
      offset,
      pieces,
      body: head.length === sizeBytes ? [head] : [head, ...prepared.pieces],
    });
    this.#chunk = this.#deps.tail.open(segment, offset + RECORD_HEADER_BYTES + sizeBytes, 0);
    this.#turnRecordCount++;
    log.appendedBytes += sizeBytes;
    log.advance(segment, offset);
    log.term = this.#header.term;
    log.crc = crc;
  }

  /**
   * Continues the turn, after the chunk `last`, in the staged file, and returns that file's segment.
   * Returns undefined if the file cannot be used, as when the segment's start has outgrown the room left for it.
   */
  #beginNext(staged: StagedFile, last: Chunk): Segment | undefined {
    if (this.#next !== undefined) return undefined;
    const recordCount = last.segment.recordCount + this.#turnRecordCount;
    const start = this.#startOf(last.segment.firstSequence + recordCount, staged.recordOffset);
    if (start.bytes.length !== staged.recordOffset || !this.#deps.staging.take(staged)) return undefined;
    this.#next = { ...start, staged, before: { sizeBytes: last.baseOffset + last.length, recordCount } };
    this.#outside.push({ segment: start.segment, offset: 0, pieces: [start.bytes] });
    this.#turnRecordCount = 0;
    return start.segment;
  }

  /** The chunk to encode `sizeBytes` into. */
  #room(sizeBytes: number): Chunk {
    if (this.#turnRecordCount === 0) this.#appendDurable(this.#deps.syncer.durable);
    return this.#chunkFor(sizeBytes);
  }

  #appendDurable(place: LogPlace): void {
    if (!isBehind(place, this.#recordedDurable)) return;
    this.#recordedDurable = place;
    const body = encodeDurable(place, this.#current.seal);
    const chunk = this.#chunkFor(RECORD_HEADER_BYTES + body.length);
    chunk.length += frameRecord(body).copy(chunk.buf, chunk.length);
    this.#turnRecordCount++;
  }

  /**
   * Implements `LogSyncer.recordDurable`. It cannot write during an open turn, whose records already own the offsets after the
   * file's end.
   */
  #recordDurable(place: LogPlace): boolean {
    if (this.hasUnwritten) return false;
    this.#appendDurable(place);
    try {
      if (this.hasUnwritten) this.#writeRecords();
    } catch (thrown) {
      if (codeOf(thrown) === undefined) throw thrown;
      // The sync counts even though its record could not be written. Otherwise the flushes that free a full disk would keep
      // waiting.
      this.#dropRecords();
    }
    return true;
  }

  /** Writes what was appended. After an error, `#dropRecords` must follow. */
  #writeRecords(): void {
    this.#current.cutBack();
    const unwritten = this.#deps.tail.unwritten();
    if (this.#outside.length > 0) this.#writeWithOutside(unwritten);
    else for (const chunk of unwritten) this.#writeChunk(chunk);
    const { segment } = this.#current;
    const chunk = this.#chunk as Chunk;
    this.#deps.tail.noteWritten();
    this.writtenBytes += chunk.baseOffset + chunk.length - segment.sizeBytes;
    segment.sizeBytes = chunk.baseOffset + chunk.length;
    segment.recordCount += this.#turnRecordCount;
    this.#turnRecordCount = 0;
  }

  #chunkFor(sizeBytes: number): Chunk {
    const chunk = this.#chunk;
    if (chunk !== undefined && chunk.length + sizeBytes <= chunk.buf.length) return chunk;
    const segment = chunk?.segment ?? this.#current.segment;
    const baseOffset = chunk === undefined ? segment.sizeBytes : chunk.baseOffset + chunk.length;
    this.#chunk = this.#deps.tail.open(segment, baseOffset, sizeBytes);
    return this.#chunk;
  }

  #writeChunk(chunk: Chunk): void {
    const range = { start: chunk.writtenBytes, end: chunk.length };
    this.#current.file.write(chunk.buf, range, chunk.baseOffset + chunk.writtenBytes);
  }

  /** Writes the turn's chunks and the records between them, in the order of the file. */
  #writeWithOutside(unwritten: readonly Chunk[]): void {
    const next = this.#next;
    const writes: Write[] = [...this.#outside];
    for (const { segment, baseOffset, buf, writtenBytes: from, length } of unwritten) {
      writes.push({ segment, offset: baseOffset + from, pieces: [buf.subarray(from, length)] });
    }
    writes.sort((a, b) => a.segment.firstSequence - b.segment.firstSequence || a.offset - b.offset);
    for (let { segment, offset, pieces } of writes) {
      const file = segment === next?.segment ? next.staged.file : this.#current.file;
      for (const piece of pieces) {
        file.write(piece, { start: 0, end: piece.length }, offset);
        offset += piece.length;
      }
    }
    if (next !== undefined) {
      this.#deps.files.rename(next.staged.path, next.segment.path);
      this.#next = undefined;
      Object.assign(this.#current.segment, next.before);
      this.#enter(next, next.staged.file);
    }
    // Cache the large bodies. A follower executes them next and a leader sends them, and neither should have to read the file.
    for (const record of this.#outside.splice(0))
      if (record.body) this.#deps.largeBodies.noteWritten(record, record.body);
  }

  #dropRecords(): void {
    if (this.#next !== undefined) this.#deps.staging.remove(this.#next.staged);
    this.#next = undefined;
    this.#outside = [];
    this.#deps.tail.dropUnwritten();
    const last = this.#deps.tail.chunks.at(-1);
    const isAtEnd =
      last && last.segment === this.#current.segment && last.baseOffset + last.length === last.segment.sizeBytes;
    this.#chunk = isAtEnd ? last : undefined;
    this.#recordedDurable = { segment: 0, offset: 0 };
    this.#current.discardFailedWrite();
    this.#turnRecordCount = 0;
  }

  #undo(cause: unknown): never {
    this.#dropRecords();
    for (const log of this.#touched) log.restore();
    this.#deps.syncer.publish();
    const { path } = this.#current.segment;
    const isFull = codeOf(cause) === "ENOSPC" || codeOf(cause) === "EDQUOT";
    throw new OperatingError(
      isFull ? "BinlogFull" : "BinlogWriteFailed",
      `${path}: ${messageOf(cause)}; the pending writes were rejected and rolled back${isFull ? "; free some disk space" : ""}`,
      { data: { path }, cause },
    );
  }

  #roll(full: Segment): void {
    try {
      this.#openSegment(full.firstSequence + full.recordCount);
    } catch (thrown) {
      // If a new segment cannot be created, keep using the old segment. The next write will report a full disk.
      if (codeOf(thrown) === undefined) throw thrown;
    }
  }

  #startOf(firstSequence: number, leastBytes = 0): SegmentStart {
    return makeSegmentStart({ ...this.#options, firstSequence }, this.#deps, leastBytes);
  }

  #openSegment(firstSequence: number): void {
    const start = this.#startOf(firstSequence);
    this.#enter(start, this.#current.create(start));
    this.#chunk = undefined;
    this.#deps.syncer.afterWrite(start.segment.sizeBytes);
  }

  #enter(start: SegmentStart, file: LogFile): void {
    this.#recordedDurable = start.durable;
    this.#current.enter(start, file);
  }
}

/** The time, random seed and feature level with which an entry is executed. One object is reused for many entries. */
export interface EntryStamp {
  readonly nowMs: number;
  readonly seed: number;
  readonly level: number;
}
