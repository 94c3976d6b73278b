/**
 * Encodes the link from a log entry to an entry in another slot (docs/formats/binlog.md, "Groups"). Links have two uses:
 * - A transaction over several slots logs one entry in each. These entries form a group, and are linked in a ring.
 *   By following the links, a follower can tell when it has them all.
 * - In a consistent table, a no-op can link to an entry that it depends on.
 *   A new leader keeps the no-op only if it has that entry.
 *
 * The link ends an entry with FLAG_GROUPED.
 * Grammar: slot u16 · term u64 · index u64.
 * Example: entry 7 of term 2 in slot 5 → 00 05  00 00 00 00 00 00 00 02  00 00 00 00 00 00 00 07.
 */

import { readU16, readU32, writeU16, writeU64 } from "../base/bytes/bytes.ts";

export const GROUP_LINK_BYTES = 18;
/** The flag, in an entry's second byte, that marks an entry with a group link. */
export const FLAG_GROUPED = 1;

/** A reference from one log entry to an entry in another slot of the same table. */
export interface GroupLink {
  readonly slot: number;
  readonly term: number;
  readonly index: number;
}

/** Writes the link at `at`, and returns the position after it. */
export function writeGroupLink(buf: Buffer, at: number, { slot, term, index }: GroupLink): number {
  writeU16(buf, at, slot);
  return writeU64(buf, writeU64(buf, at + 2, term), index);
}

export function isGrouped(body: Buffer): boolean {
  return ((body[1] as number) & FLAG_GROUPED) !== 0;
}

/** Reads the link of a well-formed entry that belongs to a group. */
export function readGroupLink(body: Buffer): GroupLink {
  const at = body.length - GROUP_LINK_BYTES;
  const readNumber = (from: number) => readU32(body, from) * 2 ** 32 + readU32(body, from + 4);
  return { slot: readU16(body, at), term: readNumber(at + 2), index: readNumber(at + 10) };
}
