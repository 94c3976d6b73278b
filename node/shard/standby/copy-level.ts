/**
 * Determines which feature level a cluster needs to store a slot's copy (docs/formats/standby.md, "The level of a copy").
 * Release 0.5.0 lacks this check. It would accept a long inline collection, and corrupt it at a later write.
 * So the sender puts a pseudo-entry, the mark, before the first such record. Release 0.5.0 refuses the mark as an unknown entry.
 *
 * Grammar of the mark: the key is the byte fe, and the value is the level u8. Example, with length prefixes: `01 fe  01 06`.
 * The copy of an approximate slot begins with a mark whose value has a second byte: `01 fe  02 07 01`.
 */

import { type Entry, EntryView } from "../../base/bytes/entry-view.ts";
import { isIndexKind, KIND_PAGE } from "../../engine/format/key-codec.ts";
import { isLongCollection } from "../../engine/format/record-format.ts";
import { BUFFER, WRITE_BUFFER_LEVEL } from "../../engine/trees/buffer-page.ts";
import { LONG_RECORDS_LEVEL } from "../../meta/protocol-version.ts";
import { KEY_COUNT_LEVEL } from "../../meta/tables/key-count.ts";

/**
 * The byte that identifies a level mark: a pseudo-entry that states which feature level a copy needs.
 * It is the mark's key in a snapshot, and its tag in a restore's chunk. Marks are never stored in the database.
 */
export const KIND_LEVEL_MARK = 0xfe;

export const LEVEL_MARK: Entry = { key: Buffer.of(KIND_LEVEL_MARK), value: Buffer.of(LONG_RECORDS_LEVEL) };

/** Marks a copy that has no expiry index, and whose counts may be too high. */
export const APPROXIMATE_MARK: Entry = { key: LEVEL_MARK.key, value: Buffer.of(KEY_COUNT_LEVEL, 1) };

/** Returns the feature level that a cluster needs to store this snapshot entry. Returns 0 if any cluster with standbys can. */
export function levelOfEntry(entry: Entry): number {
  const isView = entry instanceof EntryView;
  const kind = (isView ? entry.buf[entry.keyStart] : entry.key[0]) ?? 0;
  const buf = isView ? entry.buf : entry.value;
  const start = isView ? entry.valueStart : 0;
  const end = isView ? entry.valueEnd : buf.length;
  if (start === end) return 0;
  if (kind === KIND_LEVEL_MARK) return buf[start] as number;
  if (kind === KIND_PAGE) return buf[start] === BUFFER ? WRITE_BUFFER_LEVEL : 0;
  // Apart from pages, only records and index blocks have long values. Exclude the blocks, so that none is mistaken for a record.
  return !isIndexKind(kind) && isLongCollection(buf, start, end) ? LONG_RECORDS_LEVEL : 0;
}

export function needsLevelMark(entry: Entry): boolean {
  return levelOfEntry(entry) >= LONG_RECORDS_LEVEL;
}
