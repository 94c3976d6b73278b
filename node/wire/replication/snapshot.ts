/**
 * SnapshotBegin, Chunk, End, Abort, Ack, Offer, Wants: the whole state of a slot, where the leader's log cannot bring a
 * follower up (docs/formats/peer-wire.md). Keys and values are those of docs/formats/keys.md without the generation.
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

/** What every SnapshotBegin has. */
const BEGIN = record({
  term: U64,
  /** The log's position that the snapshot is the state at. */
  position: POSITION,
  /** The slot's nowMs there. */
  nowMs: U64,
  keyCount: U64,
  /** Keys that have an expiry. */
  expiringCount: U64,
  /** Estimated. */
  sizeBytes: U64,
  cause: CAUSE,
});
const TERM_ENDS = list(record({ term: U64, index: U64 }));
const DATABASE_STATE = record({ keyspace: U32, keyCount: U64, expiringCount: U64 });

export interface SnapshotBegin extends ValueOf<typeof BEGIN> {
  /** Where earlier terms ended. Slots have these only from feature level 2 on, at which every peer can read them. */
  readonly termEnds?: ValueOf<typeof TERM_ENDS> | undefined;
  /** Like term ends, these exist only from feature level 2 on. */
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
  /** From 0, without a gap. */
  readonly number: number;
  /** `sizeBytes` is that of all keys and values, where it is known without a walk. */
  readonly entries: Iterable<SnapshotEntry> & { readonly length: number; readonly sizeBytes?: number };
}

/**
 * Entries that stay in their frame until they are walked. A window of small ones would be a hundred thousand objects that
 * wait long enough to be moved by each collection of the young ones, and to need a full one.
 */
class ReceivedEntries {
  readonly length: number;
  readonly sizeBytes: number = 0;
  readonly #bytes: Buffer;

  /** Reads past the entries, so that walking them cannot fail. */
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
    // Growing by doubling would copy the chunk twice more. A number, a count and a pair of lengths take at most 8 bytes each.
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

/** Says how many chunks were taken so far. */
export const snapshotAckCodec = record({ chunkCount: U32 });
export type SnapshotAck = ValueOf<typeof snapshotAckCodec>;

const RANGE_DIGEST_BYTES = 16;

export const snapshotOfferCodec = record({
  /** Each stands for the snapshot's entries behind the range before, up to and with `lastKey`. */
  ranges: list(record({ lastKey: BYTES, digest: fixedBytes(RANGE_DIGEST_BYTES) })),
});
export type SnapshotOffer = ValueOf<typeof snapshotOfferCodec>;

/** An offer stands for a chunk's bytes, which make far fewer ranges. */
const MAX_ANSWERED_RANGES = 65_536;

/** The answer to the oldest offer that has none. Example: the second of two ranges, and no more offers = `00  02  00 01`. */
export const snapshotWantsCodec = record({
  /** Whether the follower holds anything behind these ranges. */
  hasMore: BOOLEAN,
  isWanted: list(BOOLEAN, MAX_ANSWERED_RANGES),
});
export type SnapshotWants = ValueOf<typeof snapshotWantsCodec>;
