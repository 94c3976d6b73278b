/**
 * The receipt of a forwarded write: its ticket and its reply (docs/formats/binlog.md, "Receipts").
 * A replay cannot reproduce the reply, because an EXEC logs only its writes, and a script only its effects.
 *
 * The receipt follows the commands of an entry with FLAG_RECEIPT, and precedes its group link.
 * Grammar: reply · sender u64 · number u32 · lowest u32 · the reply's size u32.
 * Example: `+OK` to number 7 of sender 9, whose lowest number is 5 →
 * 2b 4f 4b 0d 0a  00 00 00 00 00 00 00 09  00 00 00 07  00 00 00 05  00 00 00 05.
 */

import { type BufferRange, copyRange, readU32, readU64, writeU32, writeU64 } from "../../base/bytes/bytes.ts";
import type { LoggedTicket } from "../../meta/ticket.ts";
import { GROUP_LINK_BYTES, isGrouped } from "../group-link.ts";

/** The flag, in an entry's second byte, that marks an entry with a receipt. */
export const FLAG_RECEIPT = 4;
/** The size of a receipt without its reply. */
export const RECEIPT_FIELD_BYTES = 20;

/** The range is that of the reply. It is empty if the reply is too large to be logged. */
export interface Receipt extends BufferRange {
  readonly ticket: LoggedTicket;
}

export function hasReceipt(body: Buffer): boolean {
  return ((body[1] as number) & FLAG_RECEIPT) !== 0;
}

export function receiptSizeBytes({ start, end }: Receipt): number {
  return end - start + RECEIPT_FIELD_BYTES;
}

/** Writes the receipt at `at`, and returns the position after it. */
export function writeReceipt(to: Buffer, at: number, { ticket, buf, start, end }: Receipt): number {
  const fieldsAt = writeU64(to, copyRange(buf, start, end, to, at), ticket.sender);
  return writeU32(to, writeU32(to, writeU32(to, fieldsAt, ticket.number), ticket.lowest), end - start);
}

export function encodeReceipt(receipt: Receipt): Buffer {
  const bytes = Buffer.allocUnsafe(receiptSizeBytes(receipt));
  writeReceipt(bytes, 0, receipt);
  return bytes;
}

/** Reads the ticket of a well-formed entry that has a receipt. */
export function readTicket(body: Buffer): LoggedTicket {
  const at = fieldsOffsetOf(body);
  return { sender: readU64(body, at), number: readU32(body, at + 8), lowest: readU32(body, at + 12) };
}

/** The size of the reply that an entry with a receipt announces. */
export function readReplyBytes(body: Buffer): number {
  return readU32(body, fieldsOffsetOf(body) + 16);
}

/** Returns a view of the reply in a well-formed entry that has a receipt. */
export function readReply(body: Buffer): Buffer {
  const end = fieldsOffsetOf(body);
  return body.subarray(end - readReplyBytes(body), end);
}

function fieldsOffsetOf(body: Buffer): number {
  return body.length - (isGrouped(body) ? GROUP_LINK_BYTES : 0) - RECEIPT_FIELD_BYTES;
}
