/**
 * The entries that one transaction makes in several slots are a group. Each of them names the next one, and the last names
 * the first, so a follower can tell when it has them all (docs/formats/binlog.md, "Groups").
 * In a consistent table a noop may have a link, too. It names an entry without which it must not be kept.
 *
 * Grammar, behind the commands of an entry whose flags are 1: slot u16 · term u64 · index u64.
 * Example: entry 7 of term 2 in slot 5 → 00 05  00 00 00 00 00 00 00 02  00 00 00 00 00 00 00 07.
 */

import { readU16, readU32, writeU16, writeU64 } from "../base/bytes/bytes.ts";

export const GROUP_LINK_BYTES = 18;
/** The flag, in an entry's second byte, that marks an entry with a group link. */
export const FLAG_GROUPED = 1;

/** An entry of another slot of the same table. */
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
  return body[1] === FLAG_GROUPED;
}

/** Reads the link of a well-formed entry that belongs to a group. */
export function readGroupLink(body: Buffer): GroupLink {
  const at = body.length - GROUP_LINK_BYTES;
  const readNumber = (from: number) => readU32(body, from) * 2 ** 32 + readU32(body, from + 4);
  return { slot: readU16(body, at), term: readNumber(at + 2), index: readNumber(at + 10) };
}
