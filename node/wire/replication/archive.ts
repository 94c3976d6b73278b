/**
 * ArchiveFetch, ArchiveEntries, ArchiveCopy, ArchiveKeep: how an archiver reads a table (docs/formats/peer-wire.md).
 * A node keeps no state between two fetches. ArchiveEnding says that logs end. ArchiveHold and ArchiveRelease have no fields.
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

/** Slots in one message, so that a node works on it for a few milliseconds at most. */
export const MAX_ARCHIVE_SLOTS = 1024;
const MAX_KNOWN_POSITIONS = 32;

/** Restored metadata can give an id to a second table, but not with the same hash seed. */
const TABLE = record({ table: TABLE_ID, hashSeed: fixedBytes(8) });
export type ArchiveTable = ValueOf<typeof TABLE>;

export const archiveFetchCodec = joined(
  TABLE,
  record({
    /** A replica that does not lead may answer, too. */
    acceptsFollower: BOOLEAN,
    /** `known` has archived positions, newest first. Without any, the archive starts where the log ends. */
    slots: list(record({ slot: U16, known: list(POSITION, MAX_KNOWN_POSITIONS) }), MAX_ARCHIVE_SLOTS),
  }),
);
export type ArchiveFetch = ValueOf<typeof archiveFetchCodec>;

const SLOT_ANSWER = record({
  /** `refused`: ask another replica. `unknown`: this log continues none of the positions. `all`: nothing follows `entries`. */
  state: oneOf("state of an archived slot", ["refused", "unknown", "more", "all"]),
  /** The position that `entries` follow. */
  from: POSITION,
  /** The slot's time at its leader: no earlier entry is later, and no future one is earlier. 0 from a follower. */
  nowMs: U64,
  entries: list(BYTES),
});
export type SlotAnswer = ValueOf<typeof SLOT_ANSWER>;

const ENTRIES = record({
  /** For the first slots of the request, in its order. At least one is answered. */
  slots: list(SLOT_ANSWER, MAX_ARCHIVE_SLOTS),
});
export type ArchiveEntries = ValueOf<typeof ENTRIES>;

export const archiveEntriesCodec: MessageCodec<ArchiveEntries> = {
  ...ENTRIES,
  isLarge: ({ slots }) => slots.some(({ entries }) => entries.some((entry) => entry.length >= PART_BYTES)),
};

/** Is answered with a snapshot at `leastIndex` or later, or with SnapshotAbort. */
export const archiveCopyCodec = joined(TABLE, record({ slot: U16, leastIndex: U64 }));
export type ArchiveCopy = ValueOf<typeof archiveCopyCodec>;

export const archiveKeepCodec = joined(
  TABLE,
  record({ slots: list(record({ slot: U16, fromIndex: U64 }), MAX_ARCHIVE_SLOTS) }),
);
export type ArchiveKeep = ValueOf<typeof archiveKeepCodec>;

/** In place of a table's id: the node stops. */
export const ALL_TABLES = 0;
/** The longest time for which a node keeps a final log for an archiver. */
export const ARCHIVE_END_MS = 10_000;

export const archiveEndingCodec = record({
  table: U32,
  /** The node acknowledges no more writes, and waits for an ArchiveRelease with this message's id. */
  isFinal: BOOLEAN,
});
export type ArchiveEnding = ValueOf<typeof archiveEndingCodec>;
