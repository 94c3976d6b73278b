/**
 * Encodes and decodes log entries (docs/formats/binlog.md). An entry is a fixed 48-byte header, followed by argument lists.
 * An entry has the same bytes on the leader, on followers and on disk.
 *
 * The encoder copies straight from an Argv into a buffer.
 * The decoder returns byte ranges of that buffer, and creates no slices or strings.
 * It returns undefined or false for a malformed entry. The caller must have checked the CRC already.
 *
 * Example: the end of binlog.md shows the 69 bytes of `SET k v` with table 1, slot 5, term 1, index 1 and level 1.
 */

import type { Argv } from "../base/argv.ts";
import { readU16, readU32 } from "../base/bytes/bytes.ts";
import { FLAG_GROUPED, GROUP_LINK_BYTES, type GroupLink, isGrouped } from "./group-link.ts";
import { FLAG_RECEIPT, hasReceipt, RECEIPT_FIELD_BYTES, type Receipt, readReplyBytes } from "./receipts/receipt.ts";
import { FLAG_SOURCED, SOURCE_TRAILER_BYTES } from "./source-trailer.ts";

export const ENTRY_HEADER_BYTES = 48;
/** An entry of at least this size is processed in steps. It gets its own buffer, which is never reused for other entries. */
export const LARGE_ENTRY_BYTES = 512 * 1024;

export const KIND_COMMANDS = 1;
export const KIND_RAFT_STATE = 2;
const KIND_CONFIG = 3;
export const KIND_NOOP = 4;

/** The random seed of the HDEL entries that a leader logs to remove expired hash fields, as opposed to a client's HDEL. */
export const FIELD_EXPIRY_SEED = 0xffff_ffff;

const U32 = 0x1_0000_0000;
/**
 * An encoded command starts with a u32, whose low 27 bits are the argument count.
 * The top five bits are the database number: 0 to 15, or 16 for the internal database.
 */
const COUNT_BITS = 27;
const COUNT_MASK = 2 ** COUNT_BITS - 1;
/** Up to this size a byte loop is faster than a native copy, which costs some 50 ns a call. */
const SMALL_COPY_BYTES = 64;

/** The fixed part of an entry. One object is reused for many entries. */
export class EntryHeader {
  kind = KIND_COMMANDS;
  slot = 0;
  table = 0;
  term = 0;
  /** The entry's index in its slot's log. In a Raft state entry, this field holds the commit index instead. */
  index = 0;
  nowMs = 0;
  seed = 0;
  previousCrc = 0;
  level = 0;
  /** Number of commands. */
  count = 0;
}

export interface EntryCommands {
  readonly commands: readonly { readonly argv: Argv }[];
  /** If the entry belongs to a group, the link to the group's next entry. */
  readonly link?: GroupLink | undefined;
  readonly receipt?: Receipt | undefined;
  /** Whether the arguments will never change again. If so, the log writes the long arguments without copying them. */
  readonly isLent?: boolean | undefined;
}

/** Where bytes are encoded to: a buffer and a view of the same memory. */
export interface Output {
  readonly buf: Buffer;
  readonly view: DataView;
}

/** A DataView of the same bytes as `buf`. */
export function viewOf(buf: Uint8Array): DataView {
  return new DataView(buf.buffer, buf.byteOffset, buf.byteLength);
}

export function readU64(view: DataView, at: number): number {
  return view.getUint32(at) * U32 + view.getUint32(at + 4);
}

export function writeU64(view: DataView, at: number, value: number): void {
  view.setUint32(at, Math.floor(value / U32));
  view.setUint32(at + 4, value >>> 0);
}

/** Bytes of one command within an entry's payload. */
export function commandSizeBytes(argv: Argv): number {
  return 4 + 4 * argv.count + argv.sizeBytes();
}

/** Writes the header at `at`; returns the position behind it. */
export function writeHeader(view: DataView, at: number, header: EntryHeader): number {
  view.setUint32(at, header.kind * 0x1000000 + header.slot);
  view.setUint32(at + 4, header.table);
  writeU64(view, at + 8, header.term);
  writeU64(view, at + 16, header.index);
  writeU64(view, at + 24, header.nowMs);
  view.setUint32(at + 32, header.seed);
  view.setUint32(at + 36, header.previousCrc);
  view.setUint32(at + 40, header.level * 0x10000);
  view.setUint32(at + 44, header.count);
  return at + ENTRY_HEADER_BYTES;
}

/** Decodes the entry header at `at` into `header`. `view` must have at least ENTRY_HEADER_BYTES from there on. */
export function readHeader(view: DataView, at: number, header: EntryHeader): void {
  header.kind = view.getUint8(at);
  header.slot = view.getUint16(at + 2);
  header.table = view.getUint32(at + 4);
  header.term = readU64(view, at + 8);
  header.index = readU64(view, at + 16);
  header.nowMs = readU64(view, at + 24);
  header.seed = view.getUint32(at + 32);
  header.previousCrc = view.getUint32(at + 36);
  header.level = view.getUint16(at + 40);
  header.count = view.getUint32(at + 44);
}

/**
 * Like `readHeader`, but reads from a Buffer.
 * For a small entry, creating a DataView would take longer than reading the whole entry.
 */
export function readHeaderOf(body: Buffer, header: EntryHeader): void {
  header.kind = body[0] as number;
  header.slot = readU16(body, 2);
  header.table = readU32(body, 4);
  header.term = readU32(body, 8) * U32 + readU32(body, 12);
  header.index = readU32(body, 16) * U32 + readU32(body, 20);
  header.nowMs = readU32(body, 24) * U32 + readU32(body, 28);
  header.seed = readU32(body, 32);
  header.previousCrc = readU32(body, 36);
  header.level = readU16(body, 40);
  header.count = readU32(body, 44);
}

/** Returns the first u32 of an encoded command, which combines its database number and its argument count. */
export function commandWord(argv: Argv): number {
  return ((argv.database << COUNT_BITS) | argv.count) >>> 0;
}

/** Encodes one command into `out` at `at`, and returns the position after it. `out` must have enough room. */
export function writeCommand(out: Output, at: number, argv: Argv): number {
  const { buf, view } = out;
  const source = argv.buf;
  const { offsets, base } = argv;
  const count = argv.count;
  view.setUint32(at, commandWord(argv));
  let to = at + 4;
  for (let i = 0; i < count; i++) {
    const start = offsets[base + 2 * i] as number;
    const end = offsets[base + 2 * i + 1] as number;
    view.setUint32(to, end - start);
    to += 4;
    if (end - start <= SMALL_COPY_BYTES) {
      for (let from = start; from < end; from++) buf[to++] = source[from] as number;
    } else {
      source.copy(buf, to, start, end);
      to += end - start;
    }
  }
  return to;
}

/**
 * Points `argv` at the command that starts at `range.at` of `buf` and ends before `range.end`.
 * Returns the position after the command, or -1 if the bytes are not a command.
 */
export function readCommand(
  { buf }: Pick<Output, "buf">,
  range: { readonly at: number; readonly end: number },
  argv: Argv,
): number {
  const { end } = range;
  argv.reset(buf);
  if (range.at + 4 > end) return -1;
  const word = readU32(buf, range.at);
  const count = word & COUNT_MASK;
  argv.database = word >>> COUNT_BITS;
  let at = range.at + 4;
  for (let i = 0; i < count; i++) {
    if (at + 4 > end) return -1;
    const size = readU32(buf, at);
    at += 4;
    if (at + size > end) return -1;
    argv.push(at, at + size);
    at += size;
  }
  return at;
}

/** The size of what follows the entry's commands: a source trailer, or a receipt and a group link, as its flags announce. */
export function trailerBytesOf(body: Buffer): number {
  if (body[1] === FLAG_SOURCED) return SOURCE_TRAILER_BYTES;
  return (hasReceipt(body) ? RECEIPT_FIELD_BYTES + readReplyBytes(body) : 0) + (isGrouped(body) ? GROUP_LINK_BYTES : 0);
}

/** Whether the entry has commands. One of KIND_COMMANDS has none if it only carries a receipt, or belongs to a ring that does. */
export function hasCommands(body: Buffer): boolean {
  return body[0] === KIND_COMMANDS && readU32(body, 44) > 0;
}

function hasKnownFlags(kind: number, flags: number): boolean {
  if (flags === 0) return true;
  if (flags === FLAG_SOURCED || flags === FLAG_GROUPED) return kind === KIND_COMMANDS || kind === KIND_NOOP;
  return kind === KIND_COMMANDS && (flags & ~FLAG_GROUPED) === FLAG_RECEIPT;
}

/** Whether `body` has the form of an entry: a known kind, a header, and commands that fill it exactly. It fills `scratch.header`. */
export function isWellFormedEntry(
  body: Buffer,
  scratch: { readonly header: EntryHeader; readonly argv: Argv },
): boolean {
  if (body.length < ENTRY_HEADER_BYTES) return false;
  const { header, argv } = scratch;
  readHeaderOf(body, header);
  if (!hasKnownFlags(header.kind, body[1] as number)) return false;
  const trailerBytes = trailerBytesOf(body);
  switch (header.kind) {
    case KIND_COMMANDS: {
      if (header.count === 0 && !isGrouped(body) && !hasReceipt(body)) return false;
      const out = { buf: body };
      let at = ENTRY_HEADER_BYTES;
      for (let i = 0; i < header.count && at >= 0; i++) {
        at = readCommand(out, { at, end: body.length }, argv);
        if (argv.count === 0) return false;
      }
      return at >= 0 && at === body.length - trailerBytes;
    }
    case KIND_RAFT_STATE:
      return body.length === ENTRY_HEADER_BYTES + 8;
    case KIND_CONFIG:
      return true;
    case KIND_NOOP:
      return body.length === ENTRY_HEADER_BYTES + trailerBytes;
    default:
      return false;
  }
}
