/** LCS, the longest common subsequence of two strings. Strings that are too long for Redis's LCS are refused before they are read. */

import type { Argv } from "../../base/argv.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { commonLength, findMatches, type Match, tableBytes } from "../../datatypes/string/common-subsequence.ts";
import { copyFromString, MAX_STRING_BYTES, stringSize } from "../../datatypes/string/string.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { requireMemory } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { READ } from "../table/key-access.ts";
import { keyRange } from "../table/keys.ts";

/**
 * The maximum number of cells in the LCS table. Redis has the same limit, because its table of 4-byte cells must not exceed the
 * maximum string size.
 * In this implementation, the limit mainly bounds the running time.
 */
const MAX_CELLS = MAX_STRING_BYTES / 4;

const NOT_STRINGS = "ERR The specified keys must contain string values";
const LEN_WITH_IDX = "ERR If you want both the length and indexes, please just use IDX.";
const TOO_LONG = "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len";
const LEN = optionWord("len");
const IDX = optionWord("idx");
const MINMATCHLEN = optionWord("minmatchlen");
const WITHMATCHLEN = optionWord("withmatchlen");

interface LcsOptions {
  hasLen: boolean;
  hasIdx: boolean;
  hasMatchLen: boolean;
  minMatchLength: number;
}

const firstRecord = new LiveRecord();
const secondRecord = new LiveRecord();

function executeLcs({ argv, reply, tx }: DataContext): void {
  firstRecord.findArgument(tx, argv, 1);
  secondRecord.findArgument(tx, argv, 2);
  const areStrings = [firstRecord, secondRecord].every(({ exists, type }) => !exists || type === RECORD_STRING);
  const options = areStrings ? readOptions(argv) : NOT_STRINGS;
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  let firstSize = firstRecord.exists ? stringSize(firstRecord) : 0;
  let secondSize = secondRecord.exists ? stringSize(secondRecord) : 0;
  if ((firstSize + 1) * (secondSize + 1) > MAX_CELLS) {
    reply.error(TOO_LONG);
    return;
  }
  // If one string is empty, the other need not be read.
  if (firstSize === 0 || secondSize === 0) firstSize = secondSize = 0;
  // With LEN, the full LCS table is not built. It needs only one row per distinct byte value, so at most 256.
  const rowCount = options.hasLen ? Math.min(firstSize, 256) : firstSize;
  // Each string is in memory three times: in its pages, in the cache, and as one contiguous copy.
  requireMemory(reply, "lcs", 3 * (firstSize + secondSize) + tableBytes(rowCount, secondSize));
  const first = readString(tx, firstRecord, firstSize);
  const second = readString(tx, secondRecord, secondSize);
  if (options.hasLen) reply.integer(commonLength(first, second));
  else if (options.hasIdx) replyMatches(reply, findMatches(first, second), options);
  else replySubsequence(reply, findMatches(first, second), first);
}

function readOptions(argv: Argv): LcsOptions | string {
  const options: LcsOptions = { hasLen: false, hasIdx: false, hasMatchLen: false, minMatchLength: 0 };
  for (let at = 3; at < argv.count; at++) {
    if (isWord(argv, at, LEN)) options.hasLen = true;
    else if (isWord(argv, at, IDX)) options.hasIdx = true;
    else if (isWord(argv, at, WITHMATCHLEN)) options.hasMatchLen = true;
    else if (isWord(argv, at, MINMATCHLEN) && at + 1 < argv.count) {
      const length = readClampedInteger(argv, ++at);
      if (length === undefined) return ERRORS.notInteger;
      options.minMatchLength = length;
    } else return ERRORS.syntax;
  }
  return options.hasLen && options.hasIdx ? LEN_WITH_IDX : options;
}

function readString(tx: Transaction, record: LiveRecord, sizeBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(sizeBytes);
  copyFromString(tx, { record, offset: 0 }, bytes);
  return bytes;
}

function replySubsequence(reply: ReplyWriter, matches: readonly Match[], first: Buffer): void {
  reply.bulkBegin(totalLength(matches));
  for (const { firstStart, length } of matches.toReversed()) reply.raw(first, firstStart, firstStart + length);
  reply.bulkEnd();
}

function replyMatches(reply: ReplyWriter, matches: readonly Match[], options: LcsOptions): void {
  const shown = matches.filter(({ length }) => length >= options.minMatchLength);
  reply.map(2);
  reply.bulkText("matches");
  reply.array(shown.length);
  for (const { firstStart, secondStart, length } of shown) {
    reply.array(options.hasMatchLen ? 3 : 2);
    for (const start of [firstStart, secondStart]) {
      reply.array(2);
      reply.integer(start);
      reply.integer(start + length - 1);
    }
    if (options.hasMatchLen) reply.integer(length);
  }
  reply.bulkText("len");
  reply.integer(totalLength(matches));
}

function totalLength(matches: readonly Match[]): number {
  return matches.reduce((sum, { length }) => sum + length, 0);
}

export const lcsCommands = defineCommands("string", [
  {
    name: "lcs",
    arity: -3,
    flags: ["readonly"],
    keys: keyRange(READ, { first: 1, last: 2 }),
    execute: executeLcs,
    docs: "7.0.0 | O(N*M) where N and M are the lengths of the strings | Finds the longest common subsequence of two strings.",
  },
]);
