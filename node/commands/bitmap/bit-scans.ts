/**
 * BITCOUNT and BITPOS, which scan a range of a string piece by piece. A hole (a run of zeros that is not stored) is one piece,
 * however long it is. A range with many chunks is scanned in several steps (reply-part.ts).
 */

import type { Argv } from "../../base/argv.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { countSetBits, findBit } from "../../datatypes/string/bit-search.ts";
import { stringSize } from "../../datatypes/string/string.ts";
import { listPieces, loadPieces } from "../../datatypes/string/string-pieces.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import { LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord, readClampedInteger, readInteger } from "../argument-reader.ts";
import { WHOLE_REPLY } from "../steps/reply-part.ts";
import { requireMemory, UNMEASURED_BYTES } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";

const BAD_BIT = "ERR The bit argument must be 1 or 0.";
const BIT = optionWord("bit");
const BYTE = optionWord("byte");
/** The maximum number of string pieces that are loaded in one batch. */
const BATCH_PIECES = 128;
/** A scan that cannot run in steps checks the available memory each time it has read this many pieces. */
const MEASURED_PIECES = UNMEASURED_BYTES / LEAF_MAX_BYTES;

/** The bits [from, to) of a string; empty where `from` is not below `to`. */
interface BitRange {
  readonly from: number;
  readonly to: number;
}

/** A range of a string's bits, stored in `buf` from bit `start` on. `buf` is undefined for a hole, which is all zeros. */
interface BitPiece extends BitRange {
  readonly buf: Buffer | undefined;
  readonly start: number;
}

/** An inclusive range of bytes or bits, as the client gave it. Negative positions count from the end of the string. */
interface UnitRange {
  readonly first: number;
  readonly last: number;
  readonly unitBits: number;
}

const NO_UNITS: UnitRange = { first: 1, last: 0, unitBits: 8 };
const NO_BITS: BitRange = { from: 0, to: 0 };
const record = new LiveRecord();

export function executeBitcount(context: DataContext): void {
  const { argv, reply, part = WHOLE_REPLY } = context;
  const range = findRange(context, readCountedRange(argv, reply.isRedis74));
  if (typeof range !== "object") {
    replyWithoutRange(reply, range ?? 0);
    return;
  }
  let count = part.from === 0 ? 0 : part.tally;
  const isOver = walkBits(context, range, ({ from, to, buf, start }) => {
    if (buf !== undefined) count += countSetBits(buf, start, start + to - from);
    return true;
  });
  if (isOver) reply.integer(count);
  else part.tally = count;
}

export function executeBitpos(context: DataContext): void {
  const { argv, reply } = context;
  const bit = readInteger(argv, 2);
  if (bit !== 0 && bit !== 1) {
    reply.error(bit === undefined ? ERRORS.notInteger : BAD_BIT);
    return;
  }
  const range = findRange(context, readSearchedRange(argv));
  if (typeof range !== "object") {
    replyWithoutRange(reply, range ?? (bit === 1 ? -1 : 0));
    return;
  }
  let position = -1;
  const isOver = walkBits(context, range, (piece) => {
    position = findInPiece(bit, piece);
    return position < 0;
  });
  if (!isOver) return;
  // If the client gave no end, the string counts as padded with zeros, so a search for 0 finds the first bit after it.
  const isBehind = position < 0 && bit === 0 && argv.count < 5 && range.from < range.to;
  reply.integer(isBehind ? range.to : position);
}

/**
 * Looks up the key, and returns the requested bit range, or an error text. Returns undefined if the key is missing.
 * Redis 7.4 checks the arguments before the key, and 7.0 after it.
 */
function findRange({ argv, reply, tx }: DataContext, asked: UnitRange | string): BitRange | string | undefined {
  if (typeof asked === "string" && reply.isRedis74) return asked;
  if (!record.findArgument(tx, argv, 1)) return undefined;
  if (record.type !== RECORD_STRING) return ERRORS.wrongType;
  if (typeof asked === "string") return asked;
  return asked === NO_UNITS ? NO_BITS : chooseBits(asked);
}

function replyWithoutRange(reply: ReplyWriter, answer: number | string): void {
  if (typeof answer === "string") reply.error(answer);
  else reply.integer(answer);
}

function findInPiece(bit: 0 | 1, { from, to, buf, start }: BitPiece): number {
  if (buf === undefined) return bit === 0 ? from : -1;
  const found = findBit(bit, buf, start, start + to - from);
  return found < 0 ? -1 : from + found - start;
}

function readCountedRange(argv: Argv, isRedis74: boolean): UnitRange | string {
  if (argv.count === 2) return { first: 0, last: -1, unitBits: 8 };
  if (argv.count !== 4 && argv.count !== 5) return ERRORS.syntax;
  const first = readInteger(argv, 2);
  const last = readInteger(argv, 3);
  if (first === undefined || last === undefined) return ERRORS.notInteger;
  const unitBits = readUnitBits(argv, 4);
  if (first < 0 && last < 0 && first > last && (unitBits !== undefined || !isRedis74)) return NO_UNITS;
  return unitBits === undefined ? ERRORS.syntax : { first: Number(first), last: Number(last), unitBits };
}

function readSearchedRange(argv: Argv): UnitRange | string {
  if (argv.count > 6) return ERRORS.syntax;
  const first = argv.count > 3 ? readClampedInteger(argv, 3) : 0;
  if (first === undefined) return ERRORS.notInteger;
  const unitBits = readUnitBits(argv, 5);
  if (unitBits === undefined) return ERRORS.syntax;
  const last = argv.count > 4 ? readClampedInteger(argv, 4) : -1;
  return last === undefined ? ERRORS.notInteger : { first, last, unitBits };
}

/** Returns the bits per unit for argument `index`: 8 for BYTE (the default), 1 for BIT, and undefined for any other word. */
function readUnitBits(argv: Argv, index: number): number | undefined {
  if (index >= argv.count || isWord(argv, index, BYTE)) return 8;
  return isWord(argv, index, BIT) ? 1 : undefined;
}

function chooseBits({ first, last, unitBits }: UnitRange): BitRange {
  const count = (8 * stringSize(record)) / unitBits;
  const from = Math.max(0, first < 0 ? count + first : first);
  const to = Math.min(count, Math.max(0, last < 0 ? count + last : last) + 1);
  return from < to ? { from: from * unitBits, to: to * unitBits } : NO_BITS;
}

/**
 * Scans `range` of the string in `record`, and calls `visit` for each piece until it returns false.
 * Returns true if the scan is finished. Returns false if this step's limit was reached, and the next step must continue.
 */
function walkBits(context: DataContext, range: BitRange, visit: (piece: BitPiece) => boolean): boolean {
  const { argv, reply, tx, part = WHOLE_REPLY } = context;
  const first = Math.floor(range.from / 8);
  const end = Math.ceil(range.to / 8);
  const maxPieces = part.maxBytes / LEAF_MAX_BYTES;
  let position = first + part.from;
  let measureAt = MEASURED_PIECES;
  for (let count = 0; position < end && count < maxPieces;) {
    // Load only one piece of the string at first, because most BITPOS searches end there. Load the later pieces in batches.
    const maxCount = position === first ? 1 : Math.min(BATCH_PIECES, maxPieces - count);
    const pieces = listPieces(tx, record, { from: position, to: end, maxCount });
    loadPieces(tx, record, pieces);
    for (const { from, to, buf, start } of pieces) {
      const fromBit = Math.max(8 * from, range.from);
      const piece = { from: fromBit, to: Math.min(8 * to, range.to), buf, start: 8 * (start - from) + fromBit };
      position = visit(piece) ? to : end;
      if (position === end) break;
    }
    count += pieces.length;
    if (count < measureAt) continue;
    // Check that there is memory for the pages read so far, and for those up to the next check.
    // The transaction holds all of them, and copies them into the cache when it ends.
    requireMemory(reply, argv.text(0).toLowerCase(), (count + MEASURED_PIECES) * LEAF_MAX_BYTES);
    measureAt += MEASURED_PIECES;
  }
  part.chooseUpTo(position - first, end - first);
  return position === end;
}
