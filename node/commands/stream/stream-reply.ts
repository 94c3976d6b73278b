/** Ids and entries of streams in replies. An entry is the pair of its id and the array of its fields and values. */

import { FieldReader, type StreamEntries } from "../../datatypes/stream/entries.ts";
import { formatId, formatStoredId, type StreamId } from "../../datatypes/stream/id.ts";
import { View } from "../../engine/transaction.ts";
import type { TreeCursor } from "../../engine/trees/cursor.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

const field = new FieldReader();
const found = new View();

export function replyId(reply: ReplyWriter, id: StreamId): void {
  reply.bulkText(formatId(id));
}

export function replyEntryAt(reply: ReplyWriter, { key, value }: TreeCursor): void {
  reply.array(2);
  reply.bulkText(formatStoredId(key.buf, key.start));
  replyFields(reply, value);
}

/** Writes the array of the entries at the positions [from, to). */
export function replyEntries(reply: ReplyWriter, entries: StreamEntries, { from, to }: Positions): void {
  reply.array(to - from);
  for (let rank = from; rank < to; rank++) {
    if (rank === from) entries.seek(from);
    else entries.cursor.next();
    replyEntryAt(reply, entries.cursor);
  }
}

export interface Positions {
  readonly from: number;
  readonly to: number;
}

/** Writes the entry with this id. If the entry was deleted, writes nil for its fields and returns false. */
export function replyEntryOf(reply: ReplyWriter, entries: StreamEntries, id: StreamId): boolean {
  const isThere = entries.find(id, found);
  reply.array(2);
  replyId(reply, id);
  if (isThere) replyFields(reply, found);
  else reply.nilArray();
  return isThere;
}

/** Writes an array of unknown length. `writeItems` writes the items and returns their count. */
export function replyCounted(reply: ReplyWriter, writeItems: () => number): void {
  const mark = reply.mark();
  const count = writeItems();
  const header = reply.mark();
  reply.array(count);
  reply.putBefore(mark, header);
}

function replyFields(reply: ReplyWriter, value: View): void {
  const count = field.open(value);
  reply.array(count);
  for (let i = 0; i < count; i++) {
    field.next();
    reply.bulk(field.buf, field.start, field.end);
  }
}
