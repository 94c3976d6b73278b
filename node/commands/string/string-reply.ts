/**
 * Writes string values to a reply. A short string is copied from its record, and a long one page by page,
 * with no intermediate buffer.
 */

import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitString } from "../../datatypes/string/string.ts";
import type { Transaction } from "../../engine/transaction.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { WHOLE_REPLY } from "../steps/reply-part.ts";
import type { DataContext } from "../table/command.ts";

/** Replies with the whole value of `record`, which must be an existing string. */
export function replyString(tx: Transaction, reply: ReplyWriter, record: LiveRecord): void {
  if (record.isTree) replyStringRange({ tx, reply }, { record, start: 0, end: stringSize(record) });
  else reply.bulk(record.buf, record.payloadStart, record.payloadEnd);
}

/** Bytes [start, end) of a string; they must lie within it. */
export interface StringRange {
  readonly record: LiveRecord;
  readonly start: number;
  readonly end: number;
}

/** Replies with a range of a string. For a long string, it writes only the bytes that `part` allows in this execution. */
export function replyStringRange(
  { tx, reply, part = WHOLE_REPLY }: Omit<DataContext, "argv">,
  { record, start, end }: StringRange,
): void {
  if (!record.isTree) {
    reply.bulk(record.buf, record.payloadStart + start, record.payloadStart + end);
    return;
  }
  const { from, to, count } = part.chooseBytes(end - start);
  if (from === 0) reply.bulkBegin(count, to);
  visitString(tx, { record, start: start + from, end: start + to }, (buf, first, last) => reply.raw(buf, first, last));
  if (to === count) reply.bulkEnd();
}
