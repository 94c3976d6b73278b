/**
 * Encodes and decodes the log records that are never sent to other nodes (docs/formats/binlog.md).
 * These are the "checkpoint", "durable" and "position" records, and Raft states.
 * They are rare, so each is encoded into a new buffer.
 * The decoders validate nothing. The caller must have checked a record's CRC and size.
 */

import { readU16, readU32, readU64, writeU16, writeU32, writeU64 } from "../base/bytes/bytes.ts";
import type { ReplicaId, TableId } from "../meta/ids.ts";
import { ENTRY_HEADER_BYTES, EntryHeader, KIND_RAFT_STATE, readHeaderOf, viewOf, writeHeader } from "./entry.ts";

export const FIRST_LOCAL_KIND = 0x80;
export const KIND_CHECKPOINT = 0x81;
export const KIND_DURABLE = 0x82;
export const KIND_POSITION = 0x83;
/** The records that begin and end a group of entries, which recovery keeps only as a whole. Their body is this one byte. */
export const KIND_GROUP_BEGIN = 0x84;
export const KIND_GROUP_END = 0x85;

const CHECKPOINT_HEADER_BYTES = 8;
const CHECKPOINT_SLOT_BYTES = 32;
export const DURABLE_BODY_BYTES = 24;
const POSITION_BODY_BYTES = 40;

/** A replica's Raft term, vote and commit index. They are persisted in the log, not in the database. */
export interface RaftState {
  readonly table: TableId;
  readonly slot: number;
  readonly term: number;
  /** The id of the candidate that this replica voted for in `term`, or 0 if it has not voted. */
  readonly vote: number;
  readonly commit: number;
}

/** A byte position in the log. `segment` is the file's `firstSequence`, or 0 for the position before all segments. */
export interface LogPlace {
  readonly segment: number;
  readonly offset: number;
}

/** A record that names a slot's replica, and the position from which the slot's log continues. */
export interface SlotPositionRecord {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
  readonly term: number;
  readonly index: number;
  readonly crc: number;
  /**
   * Set when a snapshot is installed: the CRC of the last entry that the database had applied before.
   * If recovery finds the database still at that entry, the installation did not complete.
   */
  readonly replacedCrc?: number;
}

export function encodeRaftState(state: RaftState): Buffer {
  const body = Buffer.alloc(ENTRY_HEADER_BYTES + 8);
  const header = new EntryHeader();
  header.kind = KIND_RAFT_STATE;
  header.table = state.table;
  header.slot = state.slot;
  header.term = state.term;
  header.index = state.commit;
  writeHeader(viewOf(body), 0, header);
  writeU64(body, ENTRY_HEADER_BYTES, state.vote);
  return body;
}

export function decodeRaftState(body: Buffer): RaftState {
  const header = new EntryHeader();
  readHeaderOf(body, header);
  return {
    table: header.table as TableId,
    slot: header.slot,
    term: header.term,
    vote: readU64(body, ENTRY_HEADER_BYTES),
    commit: header.index,
  };
}

export function encodeCheckpoint(states: readonly RaftState[]): Buffer {
  const body = Buffer.alloc(CHECKPOINT_HEADER_BYTES + CHECKPOINT_SLOT_BYTES * states.length);
  body[0] = KIND_CHECKPOINT;
  writeU32(body, 4, states.length);
  let at = CHECKPOINT_HEADER_BYTES;
  for (const state of states) {
    writeU32(body, at, state.table);
    writeU16(body, at + 4, state.slot);
    writeU64(body, at + 8, state.term);
    writeU64(body, at + 16, state.vote);
    writeU64(body, at + 24, state.commit);
    at += CHECKPOINT_SLOT_BYTES;
  }
  return body;
}

export function decodeCheckpoint(body: Buffer): readonly RaftState[] {
  return Array.from({ length: readU32(body, 4) }, (_, i) => {
    const at = CHECKPOINT_HEADER_BYTES + CHECKPOINT_SLOT_BYTES * i;
    return {
      table: readU32(body, at) as TableId,
      slot: readU16(body, at + 4),
      term: readU64(body, at + 8),
      vote: readU64(body, at + 16),
      commit: readU64(body, at + 24),
    };
  });
}

/** Encodes a record that says that the log is durable up to `place`. `seal` is the seal of the segment that gets the record. */
export function encodeDurable(place: LogPlace, seal: number): Buffer {
  const body = Buffer.alloc(DURABLE_BODY_BYTES);
  body[0] = KIND_DURABLE;
  writeU32(body, 4, seal);
  writeU64(body, 8, place.segment);
  writeU64(body, 16, place.offset);
  return body;
}

export function decodeDurable(body: Buffer): LogPlace {
  // Do not use `readU64`, whose assertion fails for huge numbers.
  // After damage, recovery may pass in bytes of a client's value that only look like a "durable" record.
  return { segment: Number(body.readBigUInt64BE(8)), offset: Number(body.readBigUInt64BE(16)) };
}

/** Reads the seal from the body of a "durable" record. In a genuine record, it equals `SegmentHeader.seal`. */
export function sealOf(body: Buffer): number {
  return readU32(body, 4);
}

export function encodePosition(position: SlotPositionRecord): Buffer {
  const body = Buffer.alloc(POSITION_BODY_BYTES);
  body[0] = KIND_POSITION;
  writeU16(body, 2, position.slot);
  writeU32(body, 4, position.table);
  writeU64(body, 8, position.replica);
  writeU64(body, 16, position.term);
  writeU64(body, 24, position.index);
  writeU32(body, 32, position.crc);
  writeU32(body, 36, position.replacedCrc ?? 0);
  return body;
}

export function decodePosition(body: Buffer): SlotPositionRecord {
  return {
    slot: readU16(body, 2),
    table: readU32(body, 4) as TableId,
    replica: readU64(body, 8) as ReplicaId,
    term: readU64(body, 16),
    index: readU64(body, 24),
    crc: readU32(body, 32),
    replacedCrc: readU32(body, 36),
  };
}

/** Whether `body` is a local record of a known kind, and has the correct size for that kind. */
export function isWellFormedLocal(body: Buffer): boolean {
  switch (body[0]) {
    case KIND_CHECKPOINT:
      return (
        body.length >= CHECKPOINT_HEADER_BYTES &&
        body.length === CHECKPOINT_HEADER_BYTES + CHECKPOINT_SLOT_BYTES * body.readUInt32BE(4)
      );
    case KIND_DURABLE:
      return body.length === DURABLE_BODY_BYTES;
    case KIND_POSITION:
      return body.length === POSITION_BODY_BYTES;
    case KIND_GROUP_BEGIN:
    case KIND_GROUP_END:
      return body.length === 1;
    default:
      return false;
  }
}

/** Whether place `a` comes after place `b` in the log. */
export function isBehind(a: LogPlace, b: LogPlace): boolean {
  return a.segment !== b.segment ? a.segment > b.segment : a.offset > b.offset;
}
