/**
 * The messages with which an archiver reads a table from a node (docs/formats/peer-wire.md):
 * - ArchiveFetch requests log entries, and ArchiveEntries returns them. The node keeps no state between two fetches.
 * - ArchiveCopy requests a snapshot of a slot.
 * - ArchiveKeep asks the node to retain its log from an index on.
 * - ArchiveEnding announces that the node is stopping or dropping a table.
 * - ArchiveHold makes such a node wait for the archiver, and ArchiveRelease ends the wait. Neither has fields.
 *
 * Example: keep the log of slot 3 of table 1 from index 9 on =
 * `00 00 00 01  01 02 03 04 05 06 07 08  01  00 03  00 00 00 00 00 00 00 09`, where the table's hash seed is 01…08.
 */

import { PART_BYTES } from "../frame.ts";
import {
  BOOLEAN,
  BYTES,
  fixedBytes,
  joined,
  list,
  oneOf,
  record,
  TABLE_ID,
  U16,
  U32,
  U64,
  type ValueOf,
} from "../layout.ts";
import type { MessageCodec } from "../message-codec.ts";
import { POSITION } from "./binlog-sync.ts";

/** The most slots in one message, so that a node handles it within a few milliseconds. */
export const MAX_ARCHIVE_SLOTS = 1024;
const MAX_KNOWN_POSITIONS = 32;

/** Identifies a table by id and hash seed. Restored metadata can reuse an id, but never with the same seed. */
const TABLE = record({ table: TABLE_ID, hashSeed: fixedBytes(8) });
export type ArchiveTable = ValueOf<typeof TABLE>;

export const archiveFetchCodec = joined(
  TABLE,
  record({
    /** Whether a follower may answer, and not only the leader. */
    acceptsFollower: BOOLEAN,
    /** `known` lists the positions that the archive has, newest first. If it is empty, archiving starts at the end of the log. */
    slots: list(record({ slot: U16, known: list(POSITION, MAX_KNOWN_POSITIONS) }), MAX_ARCHIVE_SLOTS),
  }),
);
export type ArchiveFetch = ValueOf<typeof archiveFetchCodec>;

const SLOT_ANSWER = record({
  /**
   * The outcome of the fetch for this slot:
   * - `refused`: the archiver must ask another replica.
   * - `unknown`: the replica's log cannot continue from any of the `known` positions in the request.
   * - `more`: the log has further entries after `entries`.
   * - `all`: `entries` reach the end of the log.
   */
  state: oneOf("state of an archived slot", ["refused", "unknown", "more", "all"]),
  /** The log position just before the first of `entries`. */
  from: POSITION,
  /**
   * The slot's current time if the leader answers, or 0 if a follower does.
   * All existing log entries have timestamps up to this time, and all future entries will have timestamps from this time on.
   */
  nowMs: U64,
  entries: list(BYTES),
});
export type SlotAnswer = ValueOf<typeof SLOT_ANSWER>;

const ENTRIES = record({
  /** The answers, in the order of the requested slots. The list may stop before the last slot, but has at least one answer. */
  slots: list(SLOT_ANSWER, MAX_ARCHIVE_SLOTS),
});
export type ArchiveEntries = ValueOf<typeof ENTRIES>;

export const archiveEntriesCodec: MessageCodec<ArchiveEntries> = {
  ...ENTRIES,
  isLarge: ({ slots }) => slots.some(({ entries }) => entries.some((entry) => entry.length >= PART_BYTES)),
};

/** Requests a snapshot of a slot at `leastIndex` or later. The node answers with the snapshot, or with SnapshotAbort. */
export const archiveCopyCodec = joined(TABLE, record({ slot: U16, leastIndex: U64 }));
export type ArchiveCopy = ValueOf<typeof archiveCopyCodec>;

export const archiveKeepCodec = joined(
  TABLE,
  record({ slots: list(record({ slot: U16, fromIndex: U64 }), MAX_ARCHIVE_SLOTS) }),
);
export type ArchiveKeep = ValueOf<typeof archiveKeepCodec>;

/** The table id in an ArchiveEnding that announces that the whole node is stopping. */
export const ALL_TABLES = 0;
/** Before a node shuts down or drops a table, it waits up to this long for the archiver to read the last log entries. */
export const ARCHIVE_END_MS = 10_000;

export const archiveEndingCodec = record({
  table: U32,
  /** True if the node has stopped acknowledging writes. It then waits for the archiver's ArchiveRelease with this message's id. */
  isFinal: BOOLEAN,
});
export type ArchiveEnding = ValueOf<typeof archiveEndingCodec>;
