/**
 * The snapshot messages: SnapshotBegin, Chunk, End, Abort, Ack, Offer and Wants (docs/formats/peer-wire.md).
 * They transfer a slot's whole state when a follower cannot catch up from the leader's log.
 * Keys and values are as in docs/formats/keys.md, without the generation.
 *
 * Example: chunk 0 with `01` → `ff` = `00 00 00 00  01  01 01  01 ff`.
 */

import { ByteReader } from "../../base/bytes/byte-reader.ts";
import type { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { readEntry, sizeOfEntry, writeEntry } from "../../base/bytes/entry-view.ts";
import { haveOwnKeyspaces, INTERNAL_DATABASE, type SlotDatabases } from "../../meta/tables/databases.ts";
import { PART_BYTES } from "../frame.ts";
import { BOOLEAN, BYTES, fixedBytes, list, oneOf, record, TEXT, U32, U64, type ValueOf } from "../layout.ts";
import type { MessageCodec } from "../message-codec.ts";
import { protocolError } from "../protocol-error.ts";
import { POSITION } from "./binlog-sync.ts";

const CAUSE = oneOf("cause of a snapshot", ["logGone", "diverged", "emptyFollower"], 1);
export type SnapshotCause = ValueOf<typeof CAUSE>;

/** The mandatory fields of a SnapshotBegin message. */
const BEGIN = record({
  term: U64,
  /** The log position at which the snapshot was taken. */
  position: POSITION,
  /** The slot's time at `position`. */
  nowMs: U64,
  keyCount: U64,
  /** Keys that have an expiry. */
  expiringCount: U64,
  /** The estimated size of the snapshot. */
  sizeBytes: U64,
  cause: CAUSE,
});
const TERM_ENDS = list(record({ term: U64, index: U64 }));
const DATABASE_STATE = record({ keyspace: U32, keyCount: U64, expiringCount: U64 });

export interface SnapshotBegin extends ValueOf<typeof BEGIN> {
  /** The last log index of each earlier term. Absent if the slot has recorded none. */
  readonly termEnds?: ValueOf<typeof TERM_ENDS> | undefined;
  /** The state of the slot's numbered databases. Absent if the slot uses none. */
  readonly databases?: SlotDatabases | undefined;
}

export const snapshotBeginCodec: MessageCodec<SnapshotBegin> = {
  write(out, m) {
    BEGIN.write(out, m);
    if (m.termEnds === undefined && m.databases === undefined) return;
    TERM_ENDS.write(out, m.termEnds ?? []);
    if (m.databases !== undefined) writeDatabases(out, m.databases);
  },
  read(input) {
    const begin = BEGIN.read(input);
    if (input.remaining === 0) return begin;
    const termEnds = TERM_ENDS.read(input);
    if (input.remaining === 0) return { ...begin, termEnds };
    return { ...begin, ...(termEnds.length > 0 && { termEnds }), databases: readDatabases(input) };
  },
};

function writeDatabases(out: ByteWriter, { nextKeyspace, states }: SlotDatabases): void {
  out.u32(nextKeyspace);
  for (const state of states) DATABASE_STATE.write(out, state);
}

function readDatabases(input: ByteReader): SlotDatabases {
  const readState = () => DATABASE_STATE.read(input);
  const databases = { nextKeyspace: input.u32(), states: Array.from({ length: INTERNAL_DATABASE + 1 }, readState) };
  if (!haveOwnKeyspaces(databases)) throw protocolError("a snapshot in which two databases have one key space");
  return databases;
}

export interface SnapshotEntry {
  readonly key: Buffer;
  readonly value: Buffer;
}

export interface SnapshotChunk {
  /** The chunk's sequence number, counted from 0 without gaps. */
  readonly number: number;
  /** `sizeBytes` is the total size of all keys and values, if it is known without iterating. */
  readonly entries: Iterable<SnapshotEntry> & { readonly length: number; readonly sizeBytes?: number };
}

/**
 * The entries of a received snapshot chunk. They are decoded lazily, during iteration, to spare V8's garbage collector.
 * Decoding on arrival would keep about 100,000 objects alive if the entries are small.
 * Every minor GC would have to move those objects, and only a major GC would free them.
 */
class ReceivedEntries {
  readonly length: number;
  readonly sizeBytes: number = 0;
  readonly #bytes: Buffer;

  /** Validates all entries while skipping over them, so that iterating later cannot fail. */
  constructor(input: ByteReader) {
    this.length = input.count(2);
    const start = input.at;
    for (let i = 0; i < 2 * this.length; i++) {
      const sizeBytes = input.byteLength();
      input.skip(sizeBytes);
      this.sizeBytes += sizeBytes;
    }
    this.#bytes = input.buf.subarray(start, input.at);
  }

  *[Symbol.iterator](): Iterator<SnapshotEntry> {
    const input = new ByteReader(protocolError, this.#bytes);
    while (input.remaining > 0) yield readEntry(input);
  }
}

function hasLargeEntry(entries: Iterable<SnapshotEntry>): boolean {
  for (const entry of entries) if (sizeOfEntry(entry) >= PART_BYTES) return true;
  return false;
}

export const snapshotChunkCodec: MessageCodec<SnapshotChunk> = {
  isLarge: (m) => hasLargeEntry(m.entries),
  write(out, m) {
    // Reserve the space up front, so that the buffer is not copied repeatedly as it grows.
    // Allow 8 bytes for the chunk number, 8 for the entry count, and 8 for the key and value lengths of each entry.
    let sizeBytes = 16;
    for (const entry of m.entries) sizeBytes += sizeOfEntry(entry) + 8;
    out.reserve(Math.min(sizeBytes, PART_BYTES));
    out.u32(m.number);
    out.varint(m.entries.length);
    for (const entry of m.entries) writeEntry(out, entry);
  },
  read: (input) => ({ number: input.u32(), entries: new ReceivedEntries(input) }),
};

export const snapshotEndCodec = record({ chunkCount: U32, entryCount: U64 });
export type SnapshotEnd = ValueOf<typeof snapshotEndCodec>;

export const snapshotAbortCodec = record({ text: TEXT });
export type SnapshotAbort = ValueOf<typeof snapshotAbortCodec>;

/** The follower's acknowledgement during a snapshot transfer, with the number of chunks that it has accepted so far. */
export const snapshotAckCodec = record({ chunkCount: U32 });
export type SnapshotAck = ValueOf<typeof snapshotAckCodec>;

const RANGE_DIGEST_BYTES = 16;

export const snapshotOfferCodec = record({
  /** Each range covers the snapshot's keys after the previous range, up to and including `lastKey`. */
  ranges: list(record({ lastKey: BYTES, digest: fixedBytes(RANGE_DIGEST_BYTES) })),
});
export type SnapshotOffer = ValueOf<typeof snapshotOfferCodec>;

/** The limit on key ranges in a SnapshotWants. A real SnapshotOffer covers about one chunk of data, and has far fewer ranges. */
const MAX_ANSWERED_RANGES = 65_536;

/**
 * The follower's reply to the oldest unanswered SnapshotOffer: which of the offered key ranges the leader must send.
 * Example: the follower wants the second of two ranges, and needs no more offers = `00  02  00 01`.
 */
export const snapshotWantsCodec = record({
  /** Whether the follower has any keys beyond the offered ranges. If not, it needs no more SnapshotOffers. */
  hasMore: BOOLEAN,
  isWanted: list(BOOLEAN, MAX_ANSWERED_RANGES),
});
export type SnapshotWants = ValueOf<typeof snapshotWantsCodec>;
