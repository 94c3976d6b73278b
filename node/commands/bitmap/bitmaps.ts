/**
 * The bitmap commands, which take a string as a row of bits: SETBIT, GETBIT and BITOP here, the others in bit-scans.ts
 * and bit-fields.ts. A SETBIT or BITFIELD that changes no bit and no length is not logged and does not disturb a WATCH.
 */

import type { Steps } from "../../base/steps.ts";
import { BitCombination } from "../../datatypes/bit-combination.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { copyFromString, MAX_STRING_BYTES, overwriteString, stringSize } from "../../datatypes/string.ts";
import { RECORD_STRING } from "../../engine/record-format.ts";
import { NEW_COMMANDS_LEVEL } from "../../meta/protocol-version.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readInteger } from "../argument-reader.ts";
import { inSteps } from "../steps/in-steps.ts";
import { refuseWork, requireMemory } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands, keyRange, ONE_KEY } from "../table/command-rows.ts";
import { executeBitfield, executeBitfieldRo } from "./bit-fields.ts";
import { BAD_BIT_OFFSET, readBitOffset } from "./bit-offset.ts";
import { executeBitcount, executeBitpos } from "./bit-scans.ts";

/** BITOP holds all that it reads until it ends. This is enough for two of the longest strings. */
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
  for (let index = 3; index < argv.count; index++) {
    const source = new LiveRecord();
    if (source.findArgument(tx, argv, index) && source.type !== RECORD_STRING) {
      reply.error(ERRORS.wrongType);
      return;
    }
    yield* combination.add(source);
    if (combination.storedBytes > MAX_OPERAND_BYTES) refuseWork(reply, OPERANDS_TOO_LARGE);
  }
  // What is read and what is written lies in the transaction, and is copied into the cache when that ends.
  requireMemory(reply, "bitop", 2 * combination.plan());
  target.findArgument(tx, argv, 2);
  if (combination.sizeBytes === 0) target.delete(tx);
  else yield* combination.store(target);
  reply.integer(combination.sizeBytes);
}

export const bitmapCommands = defineCommands(
  "bitmap",
  [
    ["setbit", 4, ["write", "denyoom"], ONE_KEY, executeSetbit],
    ["getbit", 3, ["readonly", "fast"], ONE_KEY, executeGetbit],
    ["bitcount", -2, ["readonly"], ONE_KEY, executeBitcount],
    ["bitpos", -3, ["readonly"], ONE_KEY, executeBitpos],
    ["bitop", -4, ["write", "denyoom"], keyRange(2, -1), inSteps(() => new LiveRecord(), executeBitop)],
    ["bitfield", -2, ["write", "denyoom"], ONE_KEY, executeBitfield],
    ["bitfield_ro", -2, ["readonly", "fast"], ONE_KEY, executeBitfieldRo],
  ],
  NEW_COMMANDS_LEVEL,
);
