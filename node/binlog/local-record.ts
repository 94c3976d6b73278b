/**
 * The codec of the records that concern this node alone (docs/formats/binlog.md): checkpoint, durable, position,
 * and the raft state entry's vote. They are rare, so they are made as buffers of their own.
 * Refuses nothing: what is read here has passed its CRC, and its size is checked by the reader.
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
  /** The replica that got this replica's vote in `term`, or 0 for none. */
  readonly vote: number;
  readonly commit: number;
}

/** A place in the log: a segment by its first sequence (0: before everything), and a byte offset in it. */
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
   * Set for a snapshot: the CRC of the last entry that the database had before the snapshot.
   * A database that is still at that entry has not switched to the snapshot.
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
  // Recovery may also decode bytes of a client's value that look like a durable record.
  // So a huge number must not fail an assertion.
  return { segment: Number(body.readBigUInt64BE(8)), offset: Number(body.readBigUInt64BE(16)) };
}

/** The seal of a durable record. */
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

/** Whether a local record's body has the size that its kind wants. */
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
