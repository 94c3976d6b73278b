/** The string commands that read or write a part of a value: APPEND, GETRANGE (and its old name SUBSTR), SETRANGE. */

import { LiveRecord } from "../../datatypes/record.ts";
import { appendToString, MAX_STRING_BYTES, overwriteString, stringSize } from "../../datatypes/string/string.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { readClampedInteger } from "../argument-reader.ts";
import { always, when } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { INSERT, READ, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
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
  {
    name: "append",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: oneKey(INSERT),
    execute: executeAppend,
    events: when(always, "$", "append"),
    docs: "2.0.0 | O(1) and the length of what is appended | Appends to the string value of a key; creates the key if it does not exist.",
  },
  {
    name: "getrange",
    arity: 4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: executeGetrange,
    docs: "2.4.0 | O(N) where N is the length of the part | Returns a part of the string value of a key.",
  },
  {
    name: "substr",
    arity: 4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: executeGetrange,
    docs: "1.0.0 | O(N) where N is the length of the part | Returns a part of the string value of a key; the old name of GETRANGE.",
  },
  {
    name: "setrange",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: oneKey(UPDATE),
    execute: executeSetrange,
    events: when(({ argv }) => argv.lengthOf(3) > 0, "$", "setrange"),
    docs: "2.2.0 | O(M) where M is the length of the part | Overwrites a part of the string value of a key; fills a gap with zero bytes.",
  },
]);
