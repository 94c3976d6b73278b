/**
 * SnapshotBegin, Chunk, End, Abort, Ack, Offer, Wants: the whole state of a slot, where the leader's log cannot bring a
 * follower up (docs/formats/peer-wire.md). Keys and values are those of docs/formats/keys.md without the generation.
 *
 * Example: chunk 0 with `01` → `ff` = `00 00 00 00  01  01 01  01 ff`.
 */

import { ByteReader } from "../base/byte-reader.ts";
import type { ByteWriter } from "../base/byte-writer.ts";
import { haveOwnKeyspaces, INTERNAL_DATABASE, type SlotDatabases } from "../meta/databases.ts";
import { type LogPosition, readPosition, writePosition } from "./binlog-sync.ts";
import { PART_BYTES } from "./frame.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

const CAUSES = { logGone: 1, diverged: 2, emptyFollower: 3 } as const;

export type SnapshotCause = keyof typeof CAUSES;

const CAUSE_BY_NUMBER = new Map<number, SnapshotCause>(
  Object.entries(CAUSES).map(([name, number]) => [number, name as SnapshotCause]),
);

export interface SnapshotBegin {
  readonly term: number;
  /** The log's position that the snapshot is the state at. */
  readonly position: LogPosition;
  /** The slot's nowMs there. */
  readonly nowMs: number;
  readonly keyCount: number;
  /** Keys that have an expiry. */
  readonly expiringCount: number;
  /** Estimated. */
  readonly sizeBytes: number;
  readonly cause: SnapshotCause;
  /** Where earlier terms ended. Slots have these only from feature level 2 on, at which every peer can read them. */
  readonly termEnds?: readonly Omit<LogPosition, "crc">[] | undefined;
  /** Like term ends, these exist only from feature level 2 on. */
  readonly databases?: SlotDatabases | undefined;
}

export const snapshotBeginCodec: MessageCodec<SnapshotBegin> = {
  write(out, m) {
    out.u64(m.term);
    writePosition(out, m.position);
    out.u64(m.nowMs);
    out.u64(m.keyCount);
    out.u64(m.expiringCount);
    out.u64(m.sizeBytes);
    out.u8(CAUSES[m.cause]);
    if (m.termEnds === undefined && m.databases === undefined) return;
    out.varint(m.termEnds?.length ?? 0);
    for (const { term, index } of m.termEnds ?? []) {
      out.u64(term);
      out.u64(index);
    }
    if (m.databases !== undefined) writeDatabases(out, m.databases);
  },
  read(input) {
    const term = input.u64();
    const position = readPosition(input);
    const nowMs = input.u64();
    const keyCount = input.u64();
    const expiringCount = input.u64();
    const sizeBytes = input.u64();
    const cause = CAUSE_BY_NUMBER.get(input.u8());
    if (cause === undefined) throw protocolError("a snapshot of an unknown cause");
    const begin = { term, position, nowMs, keyCount, expiringCount, sizeBytes, cause };
    if (input.remaining === 0) return begin;
    const termEnds = Array.from({ length: input.count(16) }, () => ({ term: input.u64(), index: input.u64() }));
    if (input.remaining === 0) return { ...begin, termEnds };
    return { ...begin, ...(termEnds.length > 0 && { termEnds }), databases: readDatabases(input) };
  },
};

function writeDatabases(out: ByteWriter, { nextKeyspace, states }: SlotDatabases): void {
  out.u32(nextKeyspace);
  for (const { keyspace, keyCount, expiringCount } of states) {
    out.u32(keyspace);
    out.u64(keyCount);
    out.u64(expiringCount);
  }
}

function readDatabases(input: ByteReader): SlotDatabases {
  const readState = () => ({ keyspace: input.u32(), keyCount: input.u64(), expiringCount: input.u64() });
  const databases = { nextKeyspace: input.u32(), states: Array.from({ length: INTERNAL_DATABASE + 1 }, readState) };
  if (!haveOwnKeyspaces(databases)) throw protocolError("a snapshot in which two databases have one key space");
  return databases;
}

export interface SnapshotEntry {
  readonly key: Buffer;
  readonly value: Buffer;
}

export interface SnapshotChunk {
  /** From 0, without a gap. */
  readonly number: number;
  readonly entries: Iterable<SnapshotEntry> & { readonly length: number };
}

/**
 * Entries that stay in their frame until they are walked. A window of small ones would be a hundred thousand objects that
 * wait long enough to be moved by each collection of the young ones, and to need a full one.
 */
class ReceivedEntries {
  readonly length: number;
  readonly #bytes: Buffer;

  /** Reads past the entries, so that walking them cannot fail. */
  constructor(input: ByteReader) {
    this.length = input.count(2);
    const start = input.at;
    for (let i = 0; i < 2 * this.length; i++) input.skip(input.byteLength());
    this.#bytes = input.buf.subarray(start, input.at);
  }

  *[Symbol.iterator](): Iterator<SnapshotEntry> {
    const input = new ByteReader(protocolError, this.#bytes);
    while (input.remaining > 0) yield { key: input.bytes(), value: input.bytes() };
  }
}

export const snapshotChunkCodec: MessageCodec<SnapshotChunk> = {
  isLarge: (m) => Iterator.from(m.entries).some(({ value }) => value.length >= PART_BYTES),
  write(out, m) {
    // Growing by doubling would copy the chunk twice more. A number, a count and a pair of lengths take at most 8 bytes each.
    let sizeBytes = 16;
    for (const { key, value } of m.entries) sizeBytes += key.length + value.length + 8;
    out.reserve(Math.min(sizeBytes, PART_BYTES));
    out.u32(m.number);
    out.varint(m.entries.length);
    for (const { key, value } of m.entries) {
      out.bytes(key, 0, key.length);
      out.bytes(value, 0, value.length);
    }
  },
  read: (input) => ({ number: input.u32(), entries: new ReceivedEntries(input) }),
};

export interface SnapshotEnd {
  readonly chunkCount: number;
  readonly entryCount: number;
}

export const snapshotEndCodec: MessageCodec<SnapshotEnd> = {
  write(out, m) {
    out.u32(m.chunkCount);
    out.u64(m.entryCount);
  },
  read: (input) => ({ chunkCount: input.u32(), entryCount: input.u64() }),
};

export interface SnapshotAbort {
  readonly text: string;
}

export const snapshotAbortCodec: MessageCodec<SnapshotAbort> = {
  write: (out, m) => out.text(m.text),
  read: (input) => ({ text: input.text() }),
};

export interface SnapshotAck {
  /** Chunks taken so far. */
  readonly chunkCount: number;
}

export const snapshotAckCodec: MessageCodec<SnapshotAck> = {
  write: (out, m) => out.u32(m.chunkCount),
  read: (input) => ({ chunkCount: input.u32() }),
};

const RANGE_DIGEST_BYTES = 16;

/** The snapshot's entries behind the range before, up to and with `lastKey`. */
interface SnapshotRange {
  readonly lastKey: Buffer;
  readonly digest: Buffer;
}

export interface SnapshotOffer {
  readonly ranges: readonly SnapshotRange[];
}

export const snapshotOfferCodec: MessageCodec<SnapshotOffer> = {
  write(out, m) {
    out.varint(m.ranges.length);
    for (const { lastKey, digest } of m.ranges) {
      out.bytes(lastKey, 0, lastKey.length);
      out.raw(digest, 0, RANGE_DIGEST_BYTES);
    }
  },
  read(input) {
    const length = input.count(1 + RANGE_DIGEST_BYTES);
    return {
      ranges: Array.from({ length }, () => ({ lastKey: input.bytes(), digest: input.raw(RANGE_DIGEST_BYTES) })),
    };
  },
};

/** The answer to the oldest offer that has none. Example: the second of two ranges, and no more offers = `00  02  00 01`. */
export interface SnapshotWants {
  /** Whether the follower holds anything behind these ranges. */
  readonly hasMore: boolean;
  readonly isWanted: readonly boolean[];
}

/** An offer stands for a chunk's bytes, which make far fewer ranges. */
const MAX_ANSWERED_RANGES = 65_536;

export const snapshotWantsCodec: MessageCodec<SnapshotWants> = {
  write(out, m) {
    out.u8(Number(m.hasMore));
    out.varint(m.isWanted.length);
    for (const isWanted of m.isWanted) out.u8(Number(isWanted));
  },
  read(input) {
    const hasMore = input.u8() !== 0;
    const length = input.count(1);
    if (length > MAX_ANSWERED_RANGES) throw protocolError("an answer for more ranges than an offer has");
    return { hasMore, isWanted: Array.from({ length }, () => input.u8() !== 0) };
  },
};
