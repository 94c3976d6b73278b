/**
 * Scans the log at startup, and builds the index of where each slot's entries are stored.
 * It truncates an incomplete write and zeros at the log's end (docs/formats/binlog.md, "Damage").
 * It writes the bytes after the last proven sync again, because a sync of them may have failed.
 * It executes no entries. The replay does that later, using the index.
 *
 * It throws an OperatingError with the file and offset in these cases:
 * - Data that had been synced is corrupt, or a segment is missing.
 * - An entry does not continue its slot's log.
 * - The database has applied entries beyond the log's end.
 * - The log belongs to another node, or has a newer format.
 */

import { crc32InView } from "../base/bytes/crc32.ts";
import { OperatingError } from "../base/errors.ts";
import type { ReplicaId, TableId } from "../meta/ids.ts";
import { ENTRY_HEADER_BYTES, EntryHeader, KIND_RAFT_STATE, readHeaderOf, viewOf } from "./entry.ts";
import type { FileSystem } from "./file-system.ts";
import {
  DURABLE_BODY_BYTES,
  decodeCheckpoint,
  decodeDurable,
  decodePosition,
  decodeRaftState,
  FIRST_LOCAL_KIND,
  isBehind,
  isWellFormedLocal,
  KIND_CHECKPOINT,
  KIND_DURABLE,
  KIND_GROUP_BEGIN,
  KIND_GROUP_END,
  KIND_POSITION,
  type LogPlace,
  type SlotPositionRecord,
  sealOf,
} from "./local-record.ts";
import { LogIndex, type Segment, SlotLog } from "./log-index.ts";
import { RaftStates } from "./raft-states.ts";
import { hasReceipt, readTicket } from "./receipts/receipt.ts";
import type { ReceiptIndex } from "./receipts/receipt-index.ts";
import {
  checkIdentity,
  decodeSegmentHeader,
  type LogIdentity,
  MAX_BODY_BYTES,
  parseSegmentName,
  RECORD_HEADER_BYTES,
  SEGMENT_HEADER_BYTES,
} from "./segment.ts";

/** A slot's replica and last applied entry, as stored in the database. */
export interface StoredSlot {
  readonly replica: ReplicaId;
  readonly term: number;
  readonly index: number;
  readonly crc: number;
}

export interface RecoveryOptions {
  readonly directory: string;
  readonly identity: LogIdentity;
  /**
   * Each slot's replica id and last applied entry, as stored in the database.
   * A replica that was never flushed is missing here. Recovery learns of it from its position record in the log.
   */
  readonly storedSlots: Iterable<readonly [{ readonly table: TableId; readonly slot: number }, StoredSlot]>;
  /** Called after each segment has been read. Recovery blocks the thread, for minutes if much log waits for the archiver. */
  readonly onProgress?: (() => void) | undefined;
}

export interface RecoveredLog {
  readonly index: LogIndex;
  readonly raftStates: RaftStates;
  /** The end of the recovered log. Recovery has synced everything up to this position. */
  readonly durable: LogPlace;
  /** The number of bytes that recovery truncated from the log's end, because a crash had left them incomplete. Trailing zeros do not count. */
  readonly cutBytes: number;
  readonly entryCount: number;
}

/** Reads the log in `directory`, which exists, and adds its receipts to `receipts`. */
export function recoverLog(options: RecoveryOptions, files: FileSystem, receipts?: ReceiptIndex): RecoveredLog {
  return new Recovery(options, files, receipts).run();
}

interface SlotScan {
  readonly log: SlotLog;
  /**
   * The slot's replica id and last applied entry in the database.
   * That id can differ from `log.replica`, if the replica was replaced.
   */
  readonly stored: StoredSlot | undefined;
  /** Whether any entry of this replica was found. */
  hasEntries: boolean;
  /**
   * The error for the first entry whose index or previous CRC does not continue the slot's log.
   * It is thrown only after the scan, because a later position record, as for a new replica,
   * makes the entry irrelevant and clears it.
   */
  misfit: OperatingError | undefined;
  /**
   * The values of these fields before the scan read a snapshot's position record.
   * They are kept until an entry follows that record.
   * If the snapshot turns out not to have been installed, `undoPosition` restores them and calls `log.restore`.
   */
  before: Pick<SlotScan, "hasEntries" | "misfit"> | undefined;
}

const NO_REPLICA = 0 as ReplicaId;
const NOTHING = { term: 0, index: 0, crc: 0 };

class Recovery {
  readonly #options: RecoveryOptions;
  readonly #files: FileSystem;
  readonly #receipts: ReceiptIndex | undefined;
  readonly #index = new LogIndex();
  readonly #raftStates = new RaftStates();
  readonly #scans = new Map<SlotLog, SlotScan>();
  readonly #header = new EntryHeader();
  #durable: LogPlace = { segment: 0, offset: 0 };
  #cutBytes = 0;
  #entryCount = 0;

  constructor(options: RecoveryOptions, files: FileSystem, receipts: ReceiptIndex | undefined) {
    this.#receipts = receipts;
    this.#options = options;
    this.#files = files;
    for (const [{ table, slot }, stored] of options.storedSlots) {
      this.#addScan(new SlotLog(table, slot, stored.replica), stored);
    }
  }

  run(): RecoveredLog {
    const names = this.#segmentNames();
    if (names.length === 0) this.#refuseLostLog();
    let cut = () => {};
    for (let i = 0; i < names.length; i++) {
      const name = names[i] as string;
      const path = `${this.#options.directory}/${name}`;
      const bytes = this.#readAll(path);
      const damage = this.#scanSegment(name, bytes);
      this.#options.onProgress?.();
      if (damage === undefined) continue;
      // The only segment has no valid header, so treat the log as missing. A crash while starting a further segment cannot cause
      // this, because older segments are deleted only after the new one's first record is synced.
      if (names.length === 1 && damage === 0) this.#refuseLostLog();
      this.#refuseDurableDamage(
        { path, firstSequence: parseSegmentName(name) as number, offset: damage },
        bytes,
        names.slice(i + 1),
      );
      cut = () => {
        // Delete the newest segment first, so that a crash in between leaves no gap.
        for (const later of names.slice(i + 1).reverse()) this.#files.remove(`${this.#options.directory}/${later}`);
        this.#cut(path, damage);
        this.#cutBytes = Math.max(0, bytes.findLastIndex((byte) => byte !== 0) + 1 - damage);
      };
      break;
    }
    for (const scan of this.#scans.values()) this.#finishSlot(scan);
    // Truncate only after all checks have passed, so that a refused log stays unchanged.
    cut();
    this.#removeEmptyLast();
    this.#rewriteUnproven();
    return {
      index: this.#index,
      raftStates: this.#raftStates,
      durable: this.#durable,
      cutBytes: this.#cutBytes,
      entryCount: this.#entryCount,
    };
  }

  /**
   * Called when the log is missing or empty. Throws BinlogMissing if the database has applied any entries.
   * In that case a log existed and has been lost, because the node never deletes its newest segment.
   */
  #refuseLostLog(): void {
    for (const { stored } of this.#scans.values()) {
      if (stored === undefined || stored.index === 0) continue;
      throw new OperatingError(
        "BinlogMissing",
        `${this.#options.directory}: there is no log, or an empty one, but the database holds entries of one; restore the log, or remove this node's data so that it resyncs from the other replicas`,
      );
    }
  }

  #addScan(log: SlotLog, stored: StoredSlot | undefined): SlotScan {
    const scan = { log, stored, hasEntries: false, misfit: undefined, before: undefined };
    this.#index.add(log);
    this.#scans.set(log, scan);
    return scan;
  }

  #segmentNames(): readonly string[] {
    return this.#files.list(this.#options.directory).filter((name) => parseSegmentName(name) !== undefined);
  }

  /** Reads a file from the offset `from` to its end. */
  #readAll(path: string, from = 0): Buffer {
    const file = this.#files.open(path, "read");
    try {
      const bytes = Buffer.allocUnsafeSlow(Math.max(0, file.sizeBytes() - from));
      return bytes.subarray(0, file.read(bytes, from));
    } finally {
      file.close();
    }
  }

  /** Adds a segment to the index. Returns the offset of the first damage, or undefined. */
  #scanSegment(name: string, bytes: Buffer): number | undefined {
    const path = `${this.#options.directory}/${name}`;
    const header = decodeSegmentHeader(bytes, path);
    if (header === undefined) return 0;
    checkIdentity(header, this.#options.identity, path);
    const before = this.#index.segments.at(-1);
    const isNext = before === undefined || header.firstSequence === before.firstSequence + before.recordCount;
    if (!isNext || header.firstSequence !== parseSegmentName(name)) return 0;
    const segment: Segment = {
      firstSequence: header.firstSequence,
      path,
      sizeBytes: SEGMENT_HEADER_BYTES,
      recordCount: 0,
    };
    this.#index.addSegment(segment);
    this.#noteDurable(header.durable);
    const view = viewOf(bytes);
    for (let at = SEGMENT_HEADER_BYTES; at < bytes.length;) {
      const end = recordEnd(bytes, view, at);
      if (end === undefined) return at;
      if (bytes[at + RECORD_HEADER_BYTES] === KIND_GROUP_BEGIN && !hasGroupEnd(bytes, view, end)) return at;
      this.#takeRecord(
        { segment, offset: at, crc: view.getUint32(at + 4) },
        bytes.subarray(at + RECORD_HEADER_BYTES, end),
      );
      segment.recordCount++;
      segment.sizeBytes = end;
      at = end;
    }
    return undefined;
  }

  #takeRecord(place: { segment: Segment; offset: number; crc: number }, body: Buffer): void {
    const kind = body[0] as number;
    if (kind >= FIRST_LOCAL_KIND) {
      if (!isWellFormedLocal(body)) throw misfit(place, `a local record of kind ${kind} and ${body.length} bytes`);
      if (kind === KIND_DURABLE) this.#noteDurable(decodeDurable(body));
      if (kind === KIND_CHECKPOINT) for (const state of decodeCheckpoint(body)) this.#raftStates.set(state);
      if (kind === KIND_POSITION) this.#takePosition(body);
      return;
    }
    if (body.length < ENTRY_HEADER_BYTES) throw misfit(place, `an entry of ${body.length} bytes`);
    if (kind === KIND_RAFT_STATE) this.#raftStates.set(decodeRaftState(body));
    else this.#takeEntry(place, body);
  }

  #takeEntry(place: { segment: Segment; offset: number; crc: number }, body: Buffer): void {
    const header = this.#header;
    readHeaderOf(body, header);
    const log = this.#index.find(header.table, header.slot);
    const scan = log && this.#scans.get(log);
    // Skip the entries of a slot that has no replica on this node. Retention will delete them.
    if (!log || !scan || log.replica === NO_REPLICA) return;
    if (scan.misfit && scan.hasEntries) return;
    const { index, previousCrc } = header;
    const isFirst = !scan.hasEntries && log.index === 0 && index > 1;
    const misfit = misfitOf(scan, header, { ...place, isFirst });
    if (misfit && scan.before) {
      // The last position record belonged to a snapshot that the database never switched to.
      // Undo that record, and try the entry again.
      undoPosition(scan);
      this.#takeEntry(place, body);
      return;
    }
    // If earlier entries of this slot did not fit its log, they have been overridden, and readers must skip them.
    // They are the end of an overridden sequence whose beginning was in a deleted segment.
    log.hasVoidEntries ||= scan.misfit !== undefined;
    scan.misfit = misfit && (scan.misfit ?? misfit);
    if (misfit) return;
    scan.before = undefined;
    if (isFirst) log.index = index - 1;
    else if (index <= log.index) log.cutBehind({ term: header.term, index: index - 1, crc: previousCrc });
    scan.hasEntries = true;
    log.term = header.term;
    log.crc = previousCrc;
    log.advance(place.segment, place.offset);
    log.crc = place.crc;
    if (hasReceipt(body)) this.#receipts?.note(log, readTicket(body));
    this.#entryCount++;
  }

  #takePosition(body: Buffer): void {
    const position = decodePosition(body);
    const { replica, index, crc, replacedCrc } = position;
    // A removed replica's Raft state is removed with it.
    if (replica === NO_REPLICA) this.#raftStates.remove(position.table, position.slot);
    const log = this.#index.find(position.table, position.slot);
    const scan =
      (log && this.#scans.get(log)) ?? this.#addScan(new SlotLog(position.table, position.slot, replica), undefined);
    const isSame = scan.log.replica === replica;
    // Ignore a position record that is only repeated at the start of a segment.
    if (isSame && scan.hasEntries && scan.log.index === index && scan.log.crc === crc) return;
    const isSnapshot = index > 0 || replacedCrc !== 0;
    if (isSnapshot && !hasSwitched(scan.stored, position)) return;
    // Check the previous snapshot, if no entry has followed its position record.
    // `replacedCrc` says where the database was before the current record.
    // If that is not the snapshot's position, the snapshot was never installed, so undo its record.
    if (scan.before && scan.log.crc !== replacedCrc) undoPosition(scan);
    scan.before = isSnapshot ? { hasEntries: scan.hasEntries, misfit: scan.misfit } : undefined;
    scan.log.save(0);
    scan.log.reset(replica, position);
    scan.hasEntries = true;
    scan.misfit = undefined;
  }

  /**
   * Finishes a slot after the scan, by checking its log against the position in the database.
   * Throws if an entry does not continue the log, or if the database has applied an entry that the log lacks.
   */
  #finishSlot(scan: SlotScan): void {
    const { log, stored } = scan;
    // `scan.before` is set if the slot's log ends with a snapshot's position record.
    // Unless the database is exactly at that position, the snapshot was never installed, so undo the record.
    const isThere = stored?.index === log.index && stored.crc === log.crc;
    if (scan.before && !isThere) undoPosition(scan);
    const { hasEntries, misfit } = scan;
    log.savedRanges = undefined;
    if (log.replica === NO_REPLICA) {
      this.#index.remove(log);
      return;
    }
    if (misfit) throw misfit;
    const known = stored?.replica === log.replica ? stored : NOTHING;
    if (!hasEntries) {
      log.term = known.term;
      log.index = known.index;
      log.crc = known.crc;
      return;
    }
    if (log.index > known.index || (log.index === known.index && log.crc === known.crc)) return;
    throw new OperatingError(
      "BinlogBehindDatabase",
      `${this.#options.directory}: slot ${log.slot} of table ${log.table} ends at entry ${log.index} in the log, but the database holds entry ${known.index}: the end of the log is missing; restore it, or remove this node's data so that it resyncs from the other replicas`,
      { data: { table: log.table, slot: log.slot, logIndex: log.index, databaseIndex: known.index } },
    );
  }

  #noteDurable(place: LogPlace): void {
    if (isBehind(place, this.#durable)) this.#durable = place;
  }

  /**
   * Searches a segment for proof of how far the log had been synced, and advances `#durable` to that position.
   * It checks the header, and tries every byte offset from `from` on, because damage hides where records begin.
   */
  #noteDurableIn(path: string, bytes: Buffer, from: number): void {
    const header = decodeSegmentHeader(bytes, path);
    if (header) this.#noteDurable(header.durable);
    for (const place of durablePlacesIn(bytes, from, header?.seal ?? 0)) this.#noteDurable(place);
  }

  /**
   * Throws BinlogCorrupt if a later header or record proves that the damaged bytes had been synced.
   * A crash can only damage unsynced bytes, so this is corruption, and truncating the log would lose data.
   */
  #refuseDurableDamage(
    damage: { readonly path: string; readonly firstSequence: number; readonly offset: number },
    bytes: Buffer,
    laterNames: readonly string[],
  ): void {
    this.#noteDurableIn(damage.path, bytes, damage.offset);
    for (const name of laterNames) {
      const path = `${this.#options.directory}/${name}`;
      this.#noteDurableIn(path, this.#readAll(path), 0);
    }
    const last = this.#index.segments.at(-1);
    const end = { segment: last?.firstSequence ?? damage.firstSequence, offset: last?.sizeBytes ?? 0 };
    if (!isBehind(this.#durable, end)) return;
    const expected = last && damage.offset === 0 ? last.firstSequence + last.recordCount : damage.firstSequence;
    const isMissing = expected !== damage.firstSequence;
    throw new OperatingError(
      "BinlogCorrupt",
      isMissing
        ? `${damage.path}: begins with record ${damage.firstSequence}, but record ${expected} should follow: a segment is missing; restore it, or remove this node's data so that it resyncs from the other replicas`
        : `${damage.path}: no valid record at offset ${damage.offset}, where the log was durable: the file is damaged; restore it, or remove this node's data so that it resyncs from the other replicas`,
      { data: { path: damage.path, offset: damage.offset } },
    );
  }

  /** Deletes the last segment if it has no record, because the next segment would get the same file name. */
  #removeEmptyLast(): void {
    const last = this.#index.segments.at(-1);
    if (last === undefined || last.recordCount > 0) return;
    this.#files.remove(last.path);
    this.#index.segments.pop();
  }

  /**
   * Makes the log durable from the last proven sync on.
   * Its entries are about to be replayed, and the database must never get ahead of the log on disk.
   * A sync alone would prove nothing. After a failed write-back, Linux marks the pages clean and keeps their bytes readable.
   */
  #rewriteUnproven(): void {
    const proven = this.#durable;
    for (const segment of this.#index.segments) {
      if (segment.firstSequence < proven.segment) continue;
      this.#rewrite(segment, segment.firstSequence === proven.segment ? proven.offset : 0);
    }
    this.#files.syncDirectory(this.#options.directory);
    const last = this.#index.segments.at(-1);
    this.#durable = { segment: last?.firstSequence ?? 0, offset: last?.sizeBytes ?? 0 };
  }

  /** Writes and syncs a segment from the offset `from` on, which is 0 or the start of a record. */
  #rewrite({ path, sizeBytes }: Segment, from: number): void {
    // Keeping every scanned segment would take too much memory, so the bytes are read and checked again.
    const bytes = this.#readAll(path, from);
    const hasHeader = from > 0 || decodeSegmentHeader(bytes, path) !== undefined;
    if (!hasHeader || from + validRecordsEnd(bytes, from > 0 ? 0 : SEGMENT_HEADER_BYTES) < sizeBytes) {
      throw new OperatingError(
        "BinlogChanged",
        `${path}: unsynced records have vanished during recovery, because the disk had failed to store them; check the kernel log, and start the node again`,
        { data: { path } },
      );
    }
    const file = this.#files.open(path, "write");
    try {
      file.write(bytes, { start: 0, end: bytes.length }, from);
      file.syncNow();
    } finally {
      file.close();
    }
  }

  /** Truncates a file at `offset`, or deletes it if `offset` is 0. */
  #cut(path: string, offset: number): void {
    if (offset === 0) {
      this.#files.remove(path);
      return;
    }
    const file = this.#files.open(path, "write");
    file.truncate(offset);
    file.syncNow();
    file.close();
  }
}

/**
 * Whether the snapshot that a position record announces was actually installed.
 * This is judged from `stored`, the slot's state in the database.
 */
function hasSwitched(stored: StoredSlot | undefined, snapshot: SlotPositionRecord): boolean {
  if (stored?.replica !== snapshot.replica || stored.index < snapshot.index) return false;
  return snapshot.replacedCrc === 0 || stored.crc !== snapshot.replacedCrc;
}

/** Restores the slot's log to its state before the last position record. */
function undoPosition(scan: SlotScan): void {
  scan.log.restore();
  Object.assign(scan, scan.before, { before: undefined });
}

/** Returns an error that says why the entry does not fit its slot's log, or undefined if it fits. */
function misfitOf(
  { log, stored }: SlotScan,
  { index, previousCrc }: EntryHeader,
  place: { readonly segment: Segment; readonly offset: number; readonly isFirst: boolean },
): OperatingError | undefined {
  const what = `entry ${index} of slot ${log.slot}, table ${log.table}`;
  if (place.isFirst) {
    // This is the slot's oldest entry in the log, so the database must have applied all earlier entries.
    const known = stored?.replica === log.replica ? stored.index : 0;
    return index > known + 1
      ? misfit(place, `${what}; the database ends at ${known}: a segment is missing`)
      : undefined;
  }
  if (index > log.index + 1) return misfit(place, `${what} behind ${log.index}: entries are missing`);
  if (index === log.index + 1 && previousCrc !== log.crc) {
    return misfit(place, `${what}, which does not follow the one before it`);
  }
  return undefined;
}

/** Returns the end offset of the record that starts at `at`, or undefined if the record is incomplete or fails its CRC check. */
function recordEnd(bytes: Buffer, view: DataView, at: number): number | undefined {
  if (at + RECORD_HEADER_BYTES > bytes.length) return undefined;
  const size = view.getUint32(at);
  const end = at + RECORD_HEADER_BYTES + size;
  if (size === 0 || size > MAX_BODY_BYTES || end > bytes.length) return undefined;
  return crc32InView(view, at + RECORD_HEADER_BYTES, end) === view.getUint32(at + 4) ? end : undefined;
}

/** Returns the offset at which the valid records that start at `from` end. */
function validRecordsEnd(bytes: Buffer, from: number): number {
  const view = viewOf(bytes);
  let at = from;
  for (let end = recordEnd(bytes, view, at); end !== undefined; end = recordEnd(bytes, view, at)) at = end;
  return at;
}

/**
 * Whether a "group end" record follows the offset `from`, with no damaged record before it.
 * If not, the transaction is incomplete.
 */
function hasGroupEnd(bytes: Buffer, view: DataView, from: number): boolean {
  for (let at = from, end = recordEnd(bytes, view, at); end !== undefined; at = end, end = recordEnd(bytes, view, at)) {
    if (bytes[at + RECORD_HEADER_BYTES] === KIND_GROUP_END) return true;
  }
  return false;
}

/**
 * Searches `bytes` from `from` on for "durable" records, and returns the log positions that they report as synced.
 * It tries every byte offset, because record boundaries are unknown after damage.
 * Bytes in a client's value could look like such a record, so a record counts only if it has the segment's random `seal`.
 * If `seal` is 0, that check is skipped.
 */
function durablePlacesIn(bytes: Buffer, from: number, seal: number): readonly LogPlace[] {
  const lengthBytes = Buffer.from([0, 0, 0, DURABLE_BODY_BYTES]);
  const view = viewOf(bytes);
  const places: LogPlace[] = [];
  for (let at = bytes.indexOf(lengthBytes, from); at >= 0; at = bytes.indexOf(lengthBytes, at + 1)) {
    if (bytes[at + RECORD_HEADER_BYTES] !== KIND_DURABLE) continue;
    const end = recordEnd(bytes, view, at);
    if (end === undefined) continue;
    const body = bytes.subarray(at + RECORD_HEADER_BYTES, end);
    if (seal === 0 || sealOf(body) === seal) places.push(decodeDurable(body));
  }
  return places;
}

function misfit(place: { readonly segment: Segment; readonly offset: number }, what: string): OperatingError {
  return new OperatingError(
    "BinlogCorrupt",
    `${place.segment.path}: at offset ${place.offset} ${what}; restore the file, or remove this node's data so that it resyncs from the other replicas`,
    { data: { path: place.segment.path, offset: place.offset } },
  );
}
