/** The string commands that read or write a part of a value: APPEND, GETRANGE (and its old name SUBSTR), SETRANGE. */

import { LiveRecord } from "../../datatypes/record.ts";
import { appendToString, MAX_STRING_BYTES, overwriteString, stringSize } from "../../datatypes/string.ts";
import { RECORD_STRING } from "../../engine/record-format.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { readClampedInteger } from "../argument-reader.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands, ONE_KEY } from "../table/command-rows.ts";
import { replyStringRange } from "./string-reply.ts";

const record = new LiveRecord();
const EMPTY = Buffer.alloc(0);

function executeAppend({ argv, reply, tx }: DataContext): void {
  if (record.findArgument(tx, argv, 1) && record.type !== RECORD_STRING) {
    reply.error(ERRORS.wrongType);
    return;
  }
  const added = argv.lengthOf(2);
  const sizeBefore = record.exists ? stringSize(record) : 0;
  if (record.exists && sizeBefore + added > MAX_STRING_BYTES) {
    reply.error(ERRORS.stringTooLong);
    return;
  }
  appendToString(tx, record, argv.buf, argv.start(2), argv.end(2));
  reply.integer(sizeBefore + added);
}

function executeGetrange(context: DataContext): void {
  const { argv, reply, tx } = context;
  const first = readClampedInteger(argv, 2);
  const last = readClampedInteger(argv, 3);
  if (first === undefined || last === undefined) {
    reply.error(ERRORS.notInteger);
    return;
  }
  if (!record.findArgument(tx, argv, 1)) {
    reply.bulk(EMPTY);
    return;
  }
  if (record.type !== RECORD_STRING) {
    reply.error(ERRORS.wrongType);
    return;
  }
  const size = stringSize(record);
  const isReversed = first < 0 && last < 0 && first > last;
  const start = Math.max(0, first < 0 ? size + first : first);
  const end = Math.min(size, Math.max(0, last < 0 ? size + last : last) + 1);
  if (isReversed || start >= end) reply.bulk(EMPTY);
  else replyStringRange(context, { record, start, end });
}

function executeSetrange({ argv, reply, tx }: DataContext): void {
  const offset = readClampedInteger(argv, 2);
  if (offset === undefined || offset < 0) {
    reply.error(offset === undefined ? ERRORS.notInteger : ERRORS.offsetOutOfRange);
    return;
  }
  if (record.findArgument(tx, argv, 1) && record.type !== RECORD_STRING) {
    reply.error(ERRORS.wrongType);
    return;
  }
  const added = argv.lengthOf(3);
  if (added === 0) {
    reply.integer(record.exists ? stringSize(record) : 0);
    return;
  }
  if (offset + added > MAX_STRING_BYTES) {
    reply.error(ERRORS.stringTooLong);
    return;
  }
  reply.integer(overwriteString(tx, record, { offset, buf: argv.buf, start: argv.start(3), end: argv.end(3) }));
}

export const stringRangeCommands = defineCommands("string", [
  ["append", 3, ["write", "denyoom", "fast"], ONE_KEY, executeAppend],
  ["getrange", 4, ["readonly"], ONE_KEY, executeGetrange],
  ["substr", 4, ["readonly"], ONE_KEY, executeGetrange],
  ["setrange", 4, ["write", "denyoom"], ONE_KEY, executeSetrange],
]);
