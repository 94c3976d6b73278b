/**
 * The messages that stream a slot's log from its leader to a follower: BinlogSyncOpen, BinlogSync, BinlogSyncAck and
 * BinlogSyncRefused (docs/formats/peer-wire.md). Log entries are opaque bytes here; docs/formats/binlog.md has their format.
 *
 * Example: BinlogSync of term 4 up to index 12 with the one entry `ab cd` =
 * `00 00 00 00 00 00 00 04  00 00 00 00 00 00 00 0c  01  02 ab cd`.
 */

import { PART_BYTES } from "../frame.ts";
import { flags, joined, list, oneOf, record, TEXT, U16, U32, U64, type ValueOf } from "../layout.ts";
import type { MessageCodec } from "../message-codec.ts";

/** A place in a slot's log: an entry and its CRC. All 0 before the first entry. */
export const POSITION = record({ term: U64, index: U64, crc: U32 });
export type LogPosition = ValueOf<typeof POSITION>;

/** The slot for which a follower opens a replication stream. `replica` is the id of the follower's replica. */
const OPENED_SLOT = record({ table: U32, slot: U16, replica: U64, term: U64, epoch: U64 });

const OPEN_FLAGS = flags([
  // The follower cannot continue from its log, and needs a snapshot.
  "wantsSnapshot",
  // The sender is about to become the leader, and asks another follower for the log entries that it lacks.
  "isFetch",
  // The follower has kept a part of an earlier snapshot.
  "canResume",
]);

export const binlogSyncOpenCodec = joined(
  joined(OPENED_SLOT, OPEN_FLAGS),
  record({
    /** The most bytes of entries that may be in flight without an acknowledgement. */
    windowBytes: U32,
    last: POSITION,
  }),
);
export type BinlogSyncOpen = ValueOf<typeof binlogSyncOpenCodec>;

export interface BinlogSync {
  readonly term: number;
  /** The index of the last entry in the leader's log. The follower computes its lag from it. */
  readonly lastIndex: number;
  /** Bodies of consecutive entries. */
  readonly entries: readonly Buffer[];
}

export const binlogSyncCodec: MessageCodec<BinlogSync> = {
  isLarge: (m) => m.entries.some((entry) => entry.length >= PART_BYTES),
  write(out, m) {
    out.u64(m.term);
    out.u64(m.lastIndex);
    out.varint(m.entries.length);
    for (const entry of m.entries) out.bytes(entry, 0, entry.length);
  },
  read(input) {
    const term = input.u64();
    const lastIndex = input.u64();
    const count = input.count(1);
    const entries: Buffer[] = [];
    for (let i = 0; i < count; i++) entries.push(input.bytes());
    return { term, lastIndex, entries };
  },
};

export const binlogSyncProbeCodec = record({
  term: U64,
  /** Positions in the leader's log, by ascending index. */
  positions: list(POSITION),
});
export type BinlogSyncProbe = ValueOf<typeof binlogSyncProbeCodec>;

/** A follower's request for the positions (term, index and CRC) of the leader's entries between `firstIndex` and `lastIndex`. */
export const binlogSyncProbeAskCodec = record({ firstIndex: U64, lastIndex: U64 });
export type BinlogSyncProbeAsk = ValueOf<typeof binlogSyncProbeAskCodec>;

/** A leader's request that the follower sync its log as soon as that reaches `index`, and acknowledge the sync. */
export const fsyncAskCodec = record({ index: U64 });
export type FsyncAsk = ValueOf<typeof fsyncAskCodec>;

export interface StreamAck {
  readonly stream: number;
  readonly appendedIndex: number;
  readonly durableIndex: number;
}

/** A follower's acknowledgement of log entries. One message covers every replication stream on the link that advanced in a turn. */
export interface BinlogSyncAck {
  readonly streams: readonly StreamAck[];
}

const STREAM_ACK_BYTES = 20;

export const binlogSyncAckCodec: MessageCodec<BinlogSyncAck> = {
  write(out, m) {
    out.varint(m.streams.length);
    for (const ack of m.streams) {
      out.u32(ack.stream);
      out.u64(ack.appendedIndex);
      out.u64(ack.durableIndex);
    }
  },
  read(input) {
    const count = input.count(STREAM_ACK_BYTES);
    const streams: StreamAck[] = [];
    for (let i = 0; i < count; i++) {
      streams.push({ stream: input.u32(), appendedIndex: input.u64(), durableIndex: input.u64() });
    }
    return { streams };
  },
};

const REFUSALS = ["notLeader", "olderTerm", "unknownReplica", "noSuchSlot", "stopping", "behind", "ahead"] as const;
export type SyncRefusalCode = (typeof REFUSALS)[number];

export const binlogSyncRefusedCodec = record({
  code: oneOf("refusal of a BinlogSync", REFUSALS, 1),
  epoch: U64,
  term: U64,
  text: TEXT,
});
export type BinlogSyncRefused = ValueOf<typeof binlogSyncRefusedCodec>;
