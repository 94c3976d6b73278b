/**
 * Writes the log. As commands execute, their records are encoded into a buffer. A large entry stays in its own memory instead.
 * At the end of the turn, the buffer is written and the fsync policy is applied.
 * The write is one synchronous call, which was measured to be cheaper than an asynchronous one.
 *
 * Invariants
 * 1. Either all of a turn's records are in the file, or none. After a failed write the file is truncated, and nothing more is
 *    written until the truncation has succeeded.
 * 2. A slot's `index` advances with each append, and is rolled back if the turn fails.
 * 3. A segment begins with its header and a checkpoint of the Raft states. A turn spans two segments only if an entry was staged
 *    (staging.ts). Renaming the staged file is the turn's last step, so a failed turn leaves no new segment.
 * 4. Each fsync is followed by a "durable" record that says how far the log is synced.
 *    If the current turn has unwritten records, it comes after them. If writing it fails, the next turn begins with it.
 * 5. A segment is truncated to its last record before the next one exists (zero-fill.ts). The syncer syncs them in that order.
 *
 * Callers must not append a body that is larger than MAX_BODY_BYTES.
 */

import type { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { copyRange } from "../base/bytes/bytes.ts";
import { crc32, crc32InView, joinCrc32 } from "../base/bytes/crc32.ts";
import { codeOf, messageOf, OperatingError, unlessDiskFails } from "../base/errors.ts";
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
  DURABLE_BODY_BYTES,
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
import { FLAG_RECEIPT, hasReceipt, readTicket, receiptSizeBytes, writeReceipt } from "./receipts/receipt.ts";
import type { ReceiptIndex } from "./receipts/receipt-index.ts";
import { frameRecord, type LogIdentity, RECORD_HEADER_BYTES } from "./segment.ts";
import { SegmentFile, type SegmentFileDeps } from "./segment-file.ts";
import { makeSegmentStart, type SegmentStart, type StartSource } from "./segment-start.ts";
import type { StagedFile, Staging } from "./staging.ts";
import type { LogSyncer } from "./syncer.ts";
import type { Chunk, LogTail } from "./tail.ts";
import { ZeroFill } from "./zero-fill.ts";

const MAX_NOOP_BYTES = RECORD_HEADER_BYTES + ENTRY_HEADER_BYTES + GROUP_LINK_BYTES;
/** A turn may begin with the "durable" record of an earlier sync, and a sync that ends meanwhile writes another. */
const TURN_DURABLE_BYTES = 2 * (RECORD_HEADER_BYTES + DURABLE_BODY_BYTES);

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
  readonly receipts: ReceiptIndex;
}

/** A pending file write of the current turn: `pieces` go to `segment`, one after the other, starting at `offset`. */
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
  /** The size at which a new segment is started. It is checked at the end of each turn, and may be changed at run time. */
  segmentBytes: number;
  /** The bytes of all records that this process has written. */
  writtenBytes = 0;
  readonly #options: WriterOptions;
  readonly #deps: WriterDeps;
  readonly #header = new EntryHeader();
  readonly #current: SegmentFile;
  readonly #zeros: ZeroFill;
  #chunk: Chunk | undefined;
  /**
   * The pending writes for this turn's large entries,
   * which stay in their own buffers instead of being copied into the in-memory tail.
   * `body` lists the buffers that make up an entry's body.
   */
  #outside: (Write & { readonly body?: readonly Buffer[] })[] = [];
  #next: NextSegment | undefined;
  /** Number of the turn, from 1. */
  #turn = 1;
  /** The number of records in the current turn. If the turn spans two segments, only the records in the second count. */
  #turnRecordCount = 0;
  #touched: SlotLog[] = [];
  /** The slot logs that the previous turn touched. This array and `#touched` are swapped after each turn. */
  #written: SlotLog[] = [];
  /** The synced position that was last written to the log, in a "durable" record or a segment header. */
  #recordedDurable: LogPlace = { segment: 0, offset: 0 };

  constructor(options: WriterOptions, deps: WriterDeps) {
    this.segmentBytes = options.segmentBytes;
    this.#options = options;
    this.#deps = deps;
    this.#current = new SegmentFile(options.directory, deps, () => this.#zeros.noteCut());
    this.#zeros = new ZeroFill({ files: deps.files, staging: deps.staging, current: this.#current, writer: this });
  }

  /** Opens a new segment after the recovered ones. Call this before the first append. */
  start(): void {
    const last = this.#deps.index.segments.at(-1);
    this.#deps.syncer.recordDurable = (place) => this.#recordDurable(place);
    this.#deps.syncer.onAwaitedSync = () => {
      if (this.#next === undefined) this.#zeros.noteAwaitedSync();
    };
    this.#openSegment(last ? last.firstSequence + last.recordCount : 1);
  }

  /** Removes the zeros ahead of the log. If that fails, the next recovery removes them. Call this before the last sync. */
  async stop(): Promise<void> {
    await this.#zeros.stop();
    const last = this.#deps.index.segments.at(-1);
    if (last !== undefined) unlessDiskFails(() => this.#zeros.trim(last.sizeBytes));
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
   * Appends one command as the slot's next entry, in the term `log.leadTerm`.
   * It advances `log` to the new entry at once, although the entry is written only at the end of the turn.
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

  /** Appends any number of commands as one entry, with its receipt and its link. */
  appendAll(log: SlotLog, stamp: EntryStamp, { commands, link, receipt, isLent }: EntryCommands): void {
    const flags = (link ? FLAG_GROUPED : 0) | (receipt ? FLAG_RECEIPT : 0);
    if (isLent) {
      const prepared = new PreparedCommands(commands.map(({ argv }) => argv));
      if (receipt) prepared.addReceipt(receipt);
      if (link) prepared.addLink(link);
      this.#appendCommandsOutside(log, stamp, { prepared, flags });
    } else {
      let bodyBytes = ENTRY_HEADER_BYTES + (receipt ? receiptSizeBytes(receipt) : 0) + (link ? GROUP_LINK_BYTES : 0);
      for (const { argv } of commands) bodyBytes += commandSizeBytes(argv);
      const chunk = this.#room(RECORD_HEADER_BYTES + bodyBytes);
      const start = chunk.length + RECORD_HEADER_BYTES;
      this.#stamp(log, stamp, commands.length);
      let at = writeHeader(chunk.view, start, this.#header);
      chunk.buf[start + 1] = flags;
      for (const { argv } of commands) at = writeCommand(chunk, at, argv);
      if (receipt) at = writeReceipt(chunk.buf, at, receipt);
      this.#finish(log, chunk, link ? writeGroupLink(chunk.buf, at, link) : at);
    }
    if (receipt) this.#deps.receipts.note(log, receipt.ticket);
  }

  /**
   * Appends a record that already has its length and CRC (`frameRecord`),
   * such as the begin or end record of a group (group-writer.ts).
   */
  appendFramed(record: Buffer): void {
    const chunk = this.#room(record.length);
    chunk.length = copyRange(record, 0, record.length, chunk.buf, chunk.length);
    this.#turnRecordCount++;
  }

  /** Returns an object that encodes and checksums a large entry in steps. Afterwards, pass it to `appendPrepared` or `appendBody`. */
  prepare(source: readonly Argv[] | Buffer): PreparedCommands {
    const startBytes = () => this.#startOf(0).bytes.length;
    return new PreparedCommands(source, { staging: this.#deps.staging, startBytes });
  }

  /** Like `appendAll`, but for commands that `prepare` is encoding in steps. It finishes the encoding first, if necessary. */
  appendPrepared(log: SlotLog, stamp: EntryStamp, prepared: PreparedCommands): void {
    const { ticket } = prepared;
    this.appendDependency(log, stamp);
    this.#appendCommandsOutside(log, stamp, { prepared, flags: ticket ? FLAG_RECEIPT : 0 });
    if (ticket) this.#deps.receipts.note(log, ticket);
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
   * Takes the disk space for `count` no-ops, so that a full disk does not fail a turn that has no other records.
   * Does nothing once the turn has records, because these decide whether it can be written.
   * @throws the file system's errors.
   */
  reserveNoops(count: number): void {
    if (this.hasUnwritten) return;
    this.#current.cutBack();
    this.#zeros.reserve(TURN_DURABLE_BYTES + count * MAX_NOOP_BYTES);
  }

  /**
   * If this slot's next entry depends on an entry of another slot (`log.findDependency`),
   * appends a no-op that links to that entry.
   * A new leader that lacks the linked entry drops the no-op, and with it this slot's later entries.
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
    if (body.length >= LARGE_ENTRY_BYTES) this.#appendOutside(log, body, prepared ?? new PreparedCommands(body));
    else {
      const chunk = this.#room(RECORD_HEADER_BYTES + body.length);
      const start = chunk.length + RECORD_HEADER_BYTES;
      this.#finish(log, chunk, start + body.copy(chunk.buf, start));
    }
    if (hasReceipt(body)) this.#deps.receipts.note(log, readTicket(body));
  }

  /**
   * Discards the slot's entries after `position`. They stay in the files, and a position record tells recovery to ignore them.
   * The slot's next entry would override them too, but it may never come.
   * Without the record, recovery would then see a gap once the segment with the first discarded entries is deleted.
   */
  cutBehind(log: SlotLog, position: SlotPosition): void {
    const { term, index, crc } = position;
    const { table, slot, replica } = log;
    this.#touch(log);
    this.appendFramed(frameRecord(encodePosition({ table, slot, replica, term, index, crc, replacedCrc: 0 })));
    log.cutBehind(position);
  }

  /**
   * Appends a position record. It says that the slot's log now belongs to `replica`, and continues after `position`.
   * Pass replica 0 if this node no longer holds the slot.
   * The caller must sync the log before it switches the database to the new position.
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
    if (segment.sizeBytes >= this.segmentBytes && !this.#zeros.isWriting) this.#roll(segment);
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

  /** Completes the entry that was just encoded into `chunk` up to `end`. Writes its length and CRC, and advances `log` to it. */
  #finish(log: SlotLog, chunk: Chunk, end: number): void {
    const at = chunk.length;
    const start = at + RECORD_HEADER_BYTES;
    const crc = crc32InView(chunk.view, start, end);
    chunk.view.setUint32(at, end - start);
    chunk.view.setUint32(at + 4, crc);
    chunk.length = end;
    this.#turnRecordCount++;
    log.appendedBytes += end - start;
    log.term = this.#header.term;
    log.advance(chunk.segment, chunk.baseOffset + at);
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
    log.term = this.#header.term;
    log.advance(segment, offset);
    log.crc = crc;
  }

  /**
   * Makes the staged file the next segment, so that the rest of this turn goes into it.
   * `last` is the current segment's last chunk.
   * Returns the new segment, or undefined if the file cannot be used.
   * That happens, for example, if the segment's header and first records no longer fit into the space reserved for them.
   */
  #beginNext(staged: StagedFile, last: Chunk): Segment | undefined {
    if (this.#next !== undefined || this.#zeros.isWriting) return undefined;
    const recordCount = last.segment.recordCount + this.#turnRecordCount;
    const start = this.#startOf(last.segment.firstSequence + recordCount, staged.recordOffset);
    if (start.bytes.length !== staged.recordOffset || !this.#deps.staging.take(staged)) return undefined;
    this.#next = { ...start, staged, before: { sizeBytes: last.baseOffset + last.length, recordCount } };
    this.#outside.push({ segment: start.segment, offset: 0, pieces: [start.bytes] });
    this.#turnRecordCount = 0;
    return start.segment;
  }

  /**
   * Returns a chunk with `sizeBytes` free for the next record.
   * At the start of a turn, it first logs any fsync that is not logged yet.
   */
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
   * Implements `LogSyncer.recordDurable`. Returns false while the current turn has unwritten records.
   * Their file offsets are already assigned, so no other record can be written before them.
   */
  #recordDurable(place: LogPlace): boolean {
    if (this.hasUnwritten) return false;
    this.#appendDurable(place);
    try {
      if (this.hasUnwritten) this.#writeRecords();
    } catch (thrown) {
      if (codeOf(thrown) === undefined) throw thrown;
      // The record that logs the fsync could not be written. Drop it, but still report success, because the fsync itself worked.
      // Otherwise, on a full disk, the flushes that would free space would wait for this fsync forever.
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

  /**
   * Writes a turn that has large records, which are in their own buffers (`#outside`) instead of the tail's chunks.
   * Both kinds of data are written in the order of their file offsets.
   */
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
      this.#zeros.trim(next.before.sizeBytes);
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
      this.#zeros.trim(full.sizeBytes);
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
