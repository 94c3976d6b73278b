/**
 * WATCH of keys whose slot the acceptor leads (docs/formats/peer-wire.md): Watch and WatchReply, from protocol 5 on
 * LaneWatch and WatchMade in their place, Unwatch, and the marks that a Forward carries to a new leader.
 *
 * Example: watch `k` in slot 3 of table 1 = `00 00 00 01  00 03  01  01 6b`; made as 7 = `01 00 00 00 07`.
 */

import type { ByteReader } from "../base/byte-reader.ts";
import type { ByteWriter } from "../base/byte-writer.ts";
import { DATABASE_COUNT, type DatabaseKey } from "../meta/databases.ts";
import type { MarkedKeys, WatchMark } from "../meta/watch-mark.ts";
import { readPosition, writePosition } from "./binlog-sync.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

const MARK_BYTES = 36;

export interface Watch {
  readonly table: number;
  readonly slot: number;
  readonly keys: readonly DatabaseKey[];
}

export const watchCodec: MessageCodec<Watch> = {
  write(out, m) {
    out.u32(m.table);
    out.u16(m.slot);
    writeKeys(out, m.keys);
  },
  read: (input) => ({ table: input.u32(), slot: input.u16(), keys: readKeys(input) }),
};

export interface WatchReply {
  /** Undefined: the watch was not made. */
  readonly watchId: number | undefined;
}

export const watchReplyCodec: MessageCodec<WatchReply> = {
  write(out, m) {
    out.u8(m.watchId === undefined ? 0 : 1);
    out.u32(m.watchId ?? 0);
  },
  read(input) {
    const made = input.u8();
    const watchId = input.u32();
    if (made > 1) throw protocolError("a watch's reply that is neither yes nor no");
    return { watchId: made === 1 ? watchId : undefined };
  },
};

export interface Unwatch {
  readonly watchId: number;
}

export const unwatchCodec: MessageCodec<Unwatch> = {
  write: (out, m) => out.u32(m.watchId),
  read: (input) => ({ watchId: input.u32() }),
};

/** A Watch that keeps its place among the forwards of its client, and waits or is refused as they are. */
export interface LaneWatch extends Watch {
  readonly epoch: number;
  readonly lane: number;
}

export const laneWatchCodec: MessageCodec<LaneWatch> = {
  write(out, m) {
    out.u64(m.epoch);
    out.u32(m.lane);
    watchCodec.write(out, m);
  },
  read: (input) => ({ epoch: input.u64(), lane: input.u32(), ...watchCodec.read(input) }),
};

export interface WatchMade extends WatchReply {
  readonly mark?: WatchMark | undefined;
}

export const watchMadeCodec: MessageCodec<WatchMade> = {
  write(out, m) {
    watchReplyCodec.write(out, m);
    out.u8(m.mark === undefined ? 0 : 1);
    if (m.mark !== undefined) writeMark(out, m.mark);
  },
  read(input) {
    const { watchId } = watchReplyCodec.read(input);
    const markCount = input.u8();
    if (markCount > 1) throw protocolError("a watch with several marks");
    return { watchId, mark: markCount === 1 ? readMark(input) : undefined };
  },
};

/** A watch that the acceptor does not keep, as part of a Forward. */
export interface WatchSince {
  /** The dialer's epoch at the first WATCH. */
  readonly epoch: number;
  /** The oldest first. */
  readonly watched: readonly MarkedKeys[];
}

export function writeWatchSince(out: ByteWriter, { epoch, watched }: WatchSince): void {
  out.u64(epoch);
  out.varint(watched.length);
  for (const { mark, keys } of watched) {
    writeMark(out, mark);
    writeKeys(out, keys);
  }
}

export function readWatchSince(input: ByteReader): WatchSince {
  const epoch = input.u64();
  const length = input.count(MARK_BYTES);
  return { epoch, watched: Array.from({ length }, () => ({ mark: readMark(input), keys: readKeys(input) })) };
}

function writeMark(out: ByteWriter, mark: WatchMark): void {
  writePosition(out, mark.position);
  out.u64(mark.lastExpiredMs);
  out.u64(mark.nextExpiryMs);
}

function readMark(input: ByteReader): WatchMark {
  return { position: readPosition(input), lastExpiredMs: input.u64(), nextExpiryMs: input.u64() };
}

/** There is at least one key. So a count of 0 can say that the true one follows, and that each key has its database before it. */
function writeKeys(out: ByteWriter, keys: readonly DatabaseKey[]): void {
  const hasDatabases = keys.some(({ database }) => database !== 0);
  if (hasDatabases) out.varint(0);
  out.varint(keys.length);
  for (const { database, key } of keys) {
    if (hasDatabases) out.u8(database);
    out.bytes(key, 0, key.length);
  }
}

function readKeys(input: ByteReader): DatabaseKey[] {
  const first = input.count(1);
  const length = first || input.count(2);
  if (length === 0) throw protocolError("a watch without keys");
  return Array.from({ length }, () => {
    const database = first === 0 ? input.u8() : 0;
    if (database >= DATABASE_COUNT) throw protocolError(`a watch in the database ${database}`);
    return { database, key: input.bytes() };
  });
}
