/** BITFIELD and BITFIELD_RO. All operations are parsed before the first one runs, so a wrong one changes nothing. */

import type { Argv } from "../../base/argv.ts";
import { visitAhead } from "../../datatypes/lookahead.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import {
  type BitField,
  fieldEndBytes,
  fitToField,
  type Overflow,
  readField,
  valueOfSetArgument,
  writeField,
} from "../../datatypes/string/bit-field.ts";
import { StringEditor } from "../../datatypes/string/editor.ts";
import { stringSize } from "../../datatypes/string/string.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import { LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, parseInteger, readInteger } from "../argument-reader.ts";
import { requireMemory } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";
import { BAD_BIT_OFFSET, readFieldOffset } from "./bit-offset.ts";

const BAD_TYPE = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.";
const BAD_OVERFLOW = "ERR Invalid OVERFLOW type specified";
const ONLY_GET = "ERR BITFIELD_RO only supports the GET subcommand";

const OVERFLOW = optionWord("overflow");
const OVERFLOWS = (["wrap", "sat", "fail"] as const).map((name) => ({ name, word: optionWord(name) }));
const VERBS = (["get", "set", "incrby"] as const).map((name) => ({ name, word: optionWord(name) }));
const SIGNED = "i".charCodeAt(0);
const UNSIGNED = "u".charCodeAt(0);

interface Operation extends BitField {
  readonly verb: (typeof VERBS)[number]["name"];
  /** The value or the increment; 0 for GET. */
  readonly argument: bigint;
  readonly overflow: Overflow;
}

const record = new LiveRecord();

export function executeBitfield(context: DataContext): void {
  const operations = readOperations(context.argv);
  if (typeof operations === "string") context.reply.error(operations);
  else runOperations(context, operations);
}

export function executeBitfieldRo(context: DataContext): void {
  const operations = readOperations(context.argv);
  if (typeof operations === "string") context.reply.error(operations);
  else if (operations.some(({ verb }) => verb !== "get")) context.reply.error(ONLY_GET);
  else runOperations(context, operations);
}

function readOperations(argv: Argv): Operation[] | string {
  const operations: Operation[] = [];
  let overflow: Overflow = "wrap";
  for (let at = 2; at < argv.count;) {
    if (isWord(argv, at, OVERFLOW) && at + 1 < argv.count) {
      const named = OVERFLOWS.find(({ word }) => isWord(argv, at + 1, word));
      if (named === undefined) return BAD_OVERFLOW;
      overflow = named.name;
      at += 2;
      continue;
    }
    const operation = readOperation(argv, at, overflow);
    if (typeof operation === "string") return operation;
    operations.push(operation);
    at += operation.verb === "get" ? 3 : 4;
  }
  return operations;
}

function readOperation(argv: Argv, at: number, overflow: Overflow): Operation | string {
  const verb = VERBS.find(({ word }) => isWord(argv, at, word))?.name;
  if (verb === undefined || at + (verb === "get" ? 2 : 3) >= argv.count) return ERRORS.syntax;
  const sign = argv.buf[argv.start(at + 1)];
  const width = parseInteger(argv.buf, argv.start(at + 1) + 1, argv.end(at + 1));
  const isSigned = sign === SIGNED;
  // `u64` is not allowed, because RESP integers are signed 64-bit numbers.
  const maxWidth = isSigned ? 64 : 63;
  if ((!isSigned && sign !== UNSIGNED) || typeof width !== "number" || width < 1 || width > maxWidth) return BAD_TYPE;
  const offset = readFieldOffset(argv, at + 2, width);
  if (offset === undefined) return BAD_BIT_OFFSET;
  const argument = verb === "get" ? 0 : readInteger(argv, at + 3);
  if (argument === undefined) return ERRORS.notInteger;
  return { verb, isSigned, width, offset, argument: BigInt(argument), overflow };
}

function runOperations({ argv, reply, tx }: DataContext, operations: readonly Operation[]): void {
  if (record.findArgument(tx, argv, 1) && record.type !== RECORD_STRING) {
    reply.error(ERRORS.wrongType);
    return;
  }
  let neededBytes = 0;
  for (const one of operations) if (one.verb !== "get") neededBytes = Math.max(neededBytes, fieldEndBytes(one));
  // In the worst case each field is in a different page. Each page is held twice: in the transaction and in the cache.
  const sizeBytes = Math.max(neededBytes, record.exists ? stringSize(record) : 0);
  requireMemory(reply, "bitfield", 2 * Math.min(sizeBytes, operations.length * LEAF_MAX_BYTES));
  const string = new StringEditor(tx, record);
  // Extend the string for all writes first. As in Redis, it grows even if OVERFLOW FAIL then rejects a write.
  string.extend(neededBytes);
  reply.array(operations.length);
  const lookUp = (operation: Operation) => readField(string, operation);
  visitAhead(operations, { tx, lookUp }, (operation) => {
    const result = runOperation(string, operation);
    if (result === undefined) reply.nil();
    else reply.integer(result);
  });
  string.finish();
}

/** Runs one operation and returns the value to reply, or undefined if it fails because of an overflow. */
function runOperation(string: StringEditor, operation: Operation): bigint | undefined {
  const { verb, argument, overflow } = operation;
  const before = readField(string, operation);
  if (verb === "get") return before;
  const wanted = verb === "set" ? valueOfSetArgument(operation, argument) : before + argument;
  const after = fitToField(operation, wanted, overflow);
  if (after === undefined) return undefined;
  if (after !== before) writeField(string, operation, after);
  return verb === "set" ? before : after;
}
