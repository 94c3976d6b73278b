/**
 * SETBIT, GETBIT and BITOP. The other bitmap commands are in bit-scans.ts and bit-fields.ts.
 * A SETBIT or BITFIELD that leaves the string unchanged is not logged, and does not count as a change for WATCH.
 */

import type { Steps } from "../../base/steps.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { BitCombination } from "../../datatypes/string/bit-combination.ts";
import { copyFromString, MAX_STRING_BYTES, overwriteString, stringSize } from "../../datatypes/string/string.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readInteger } from "../argument-reader.ts";
import { missesSources, storeEvents, when, written } from "../events/event-rules.ts";
import { inSteps } from "../steps/in-steps.ts";
import { refuseWork, requireMemory } from "../steps/work-memory.ts";
import { stringsAhead } from "../string/strings-ahead.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { byArguments, OVERWRITE, READ, READ_AND_UPDATE } from "../table/key-access.ts";
import { allKeys, joinKeys, oneKey } from "../table/keys.ts";
import { executeBitfield, executeBitfieldRo } from "./bit-fields.ts";
import { BAD_BIT_OFFSET, readBitOffset } from "./bit-offset.ts";
import { executeBitcount, executeBitpos } from "./bit-scans.ts";

/** The limit on the stored size of BITOP's sources, which all stay in memory until it ends. Two strings of maximum size fit. */
const MAX_OPERAND_BYTES = 2 * MAX_STRING_BYTES;

const BAD_BIT = "ERR bit is not an integer or out of range";
const NOT_OF_SEVERAL = "ERR BITOP NOT must be called with a single source key.";
const OPERANDS_TOO_LARGE = `ERR the sources of BITOP store more than ${MAX_OPERAND_BYTES} bytes: combine fewer at once`;
const OPERATORS = (["and", "or", "xor", "not"] as const).map((name) => ({ name, word: optionWord(name) }));

const record = new LiveRecord();
const oneByte = Buffer.alloc(1);

function executeSetbit({ argv, reply, tx }: DataContext): void {
  const position = readBitOffset(argv, 2);
  const bit = readInteger(argv, 3);
  if (position === undefined || (bit !== 0 && bit !== 1)) {
    reply.error(position === undefined ? BAD_BIT_OFFSET : BAD_BIT);
    return;
  }
  if (record.findArgument(tx, argv, 1) && record.type !== RECORD_STRING) {
    reply.error(ERRORS.wrongType);
    return;
  }
  const offset = position >>> 3;
  const mask = 0x80 >>> (position & 7);
  copyFromString(tx, { record, offset }, oneByte);
  const before = oneByte[0] as number;
  oneByte[0] = bit === 1 ? before | mask : before & ~mask;
  if (oneByte[0] !== before || !record.exists || offset >= stringSize(record)) {
    overwriteString(tx, record, { offset, buf: oneByte, start: 0, end: 1 });
  }
  reply.integer((before & mask) === 0 ? 0 : 1);
}

function executeGetbit({ argv, reply, tx }: DataContext): void {
  const position = readBitOffset(argv, 2);
  if (position === undefined) reply.error(BAD_BIT_OFFSET);
  else if (record.findArgument(tx, argv, 1) && record.type !== RECORD_STRING) reply.error(ERRORS.wrongType);
  else {
    copyFromString(tx, { record, offset: position >>> 3 }, oneByte);
    reply.integer(((oneByte[0] as number) >>> (7 - (position & 7))) & 1);
  }
}

function* executeBitop({ argv, reply, tx }: DataContext, target: LiveRecord): Steps {
  const operator = OPERATORS.find(({ word }) => isWord(argv, 1, word))?.name;
  if (operator === undefined || (operator === "not" && argv.count !== 4)) {
    reply.error(operator === undefined ? ERRORS.syntax : NOT_OF_SEVERAL);
    return;
  }
  const combination = new BitCombination(tx, operator);
  const ahead = stringsAhead(tx, argv, { from: 3, to: argv.count });
  for (let index = 3; index < argv.count; index++) {
    const source = new LiveRecord();
    if (source.findArgument(tx, argv, index) && source.type !== RECORD_STRING) {
      reply.error(ERRORS.wrongType);
      return;
    }
    yield* ahead.run(index, combination.add(source));
    if (combination.storedBytes > MAX_OPERAND_BYTES) refuseWork(reply, OPERANDS_TOO_LARGE);
  }
  // Count the pages twice: the transaction holds all pages that are read or written, and copies them into the cache when it ends.
  requireMemory(reply, "bitop", 2 * combination.plan());
  target.findArgument(tx, argv, 2);
  if (combination.sizeBytes === 0) target.delete(tx);
  else yield* combination.store(target);
  reply.integer(combination.sizeBytes);
}

/** The ACL access of BITFIELD. It needs only read access if it consists of complete GET and OVERFLOW subcommands. */
const BITFIELD_ACCESS = byArguments((argv) => {
  let at = 2;
  while (at < argv.count) {
    const word = argv.text(at).toLowerCase();
    if (word !== "get" && word !== "overflow") return READ_AND_UPDATE;
    at += word === "get" ? 3 : 2;
  }
  return at === argv.count ? READ : READ_AND_UPDATE;
});

export const bitmapCommands = defineCommands("bitmap", [
  {
    name: "setbit",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: oneKey(READ_AND_UPDATE),
    execute: executeSetbit,
    events: when(written, "$", "setbit"),
    docs: "2.2.0 | O(1) | Sets or clears one bit of a string and returns the bit before; fills a gap with zero bytes.",
  },
  {
    name: "getbit",
    arity: 3,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: executeGetbit,
    docs: "2.2.0 | O(1) | Returns one bit of a string; 0 behind its end.",
  },
  {
    name: "bitcount",
    arity: -2,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: executeBitcount,
    docs: "2.6.0 | O(N) where N is the length of the range without its holes | Counts the set bits of a string or of a range of it.",
  },
  {
    name: "bitpos",
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: executeBitpos,
    docs: "2.8.7 | O(N) where N is the length of the range without its holes | Finds the first set or clear bit of a string or of a range of it.",
  },
  {
    name: "bitop",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: joinKeys(oneKey(OVERWRITE, 2), allKeys(READ, 3)),
    execute: inSteps(() => new LiveRecord(), executeBitop),
    events: storeEvents("$", "set"),
    misses: missesSources,
    docs: "2.6.0 | O(N) where N is the length of the strings without their holes; with them for NOT | Stores the bitwise AND, OR or XOR of strings, or the NOT of one.",
  },
  {
    name: "bitfield",
    arity: -2,
    flags: ["write", "denyoom"],
    keys: oneKey(BITFIELD_ACCESS),
    execute: executeBitfield,
    events: when(written, "$", "setbit"),
    misses: (run) => (run.hasWritten ? [] : [run.at(1)]),
    docs: "3.2.0 | O(1) for each field | Reads, sets and increments integers of any width at any bit offset of a string.",
  },
  {
    name: "bitfield_ro",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: executeBitfieldRo,
    docs: "6.0.0 | O(1) for each field | Reads integers of any width at any bit offset of a string.",
  },
]);
