/**
 * The feature level that the entries of a slot's copy need (docs/formats/standby.md, "The level of a copy").
 * A node of 0.5.0 does not check the records of a copy, and would corrupt a long inline collection at a later write.
 * So a sender puts a mark before the first such record, which that release refuses as an entry of an unknown kind.
 *
 * Grammar of the mark: the key is the byte fe, and the value is the level u8. Example: `01 fe  01 06`, with both lengths.
 */

import { type Entry, EntryView } from "../../base/bytes/entry-view.ts";
import { isIndexKind, KIND_PAGE } from "../../engine/format/key-codec.ts";
import { isLongCollection } from "../../engine/format/record-format.ts";
import { BUFFER, WRITE_BUFFER_LEVEL } from "../../engine/trees/buffer-page.ts";
import { LONG_RECORDS_LEVEL } from "../../meta/protocol-version.ts";

/** The kind of a mark's key, and its tag in a restore's chunk. No database stores it. */
export const KIND_LEVEL_MARK = 0xfe;

export const LEVEL_MARK: Entry = { key: Buffer.of(KIND_LEVEL_MARK), value: Buffer.of(LONG_RECORDS_LEVEL) };

/** The lowest level at which a cluster may store this entry of a snapshot, or 0 if every standby may. */
export function levelOfEntry(entry: Entry): number {
  const isView = entry instanceof EntryView;
  const kind = (isView ? entry.buf[entry.keyStart] : entry.key[0]) ?? 0;
  const buf = isView ? entry.buf : entry.value;
  const start = isView ? entry.valueStart : 0;
  const end = isView ? entry.valueEnd : buf.length;
  if (start === end) return 0;
  if (kind === KIND_LEVEL_MARK) return buf[start] as number;
  if (kind === KIND_PAGE) return buf[start] === BUFFER ? WRITE_BUFFER_LEVEL : 0;
  // Of the remaining kinds, only records and the blocks of an index have long values.
  return !isIndexKind(kind) && isLongCollection(buf, start, end) ? LONG_RECORDS_LEVEL : 0;
}

export function needsLevelMark(entry: Entry): boolean {
  return levelOfEntry(entry) >= LONG_RECORDS_LEVEL;
}
