/**
 * The string commands that read or write one whole value: GET, SET and their variants, including Pika's PKSETEXAT and DELVX.
 * GET and SET without options are the hottest commands of all: they allocate no strings, closures or objects.
 */

import type { Argv } from "../../base/argv.ts";
import { isPast, MILLISECONDS, SECONDS, type TimeUnit } from "../../datatypes/expiry.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, writeString } from "../../datatypes/string/string.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import type { RecordNeed } from "../../engine/transaction.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { readClampedInteger } from "../argument-reader.ts";
import { counted, missesFirstKey, removeEvents, when } from "../events/event-rules.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import {
  byArguments,
  CREATE,
  INSPECT,
  OVERWRITE,
  READ,
  READ_AND_DELETE,
  READ_AND_UPDATE,
} from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { levelOf } from "../table/levels.ts";
import { readExpireAt, SetOptions } from "./set-options.ts";
import { stringBatchCommands } from "./string-batches.ts";
import { stringComparisonCommands } from "./string-comparisons.ts";
import { stringCounterCommands } from "./string-counters.ts";
import { emitSet, getexEvents, setEvents, setMisses } from "./string-events.ts";
import { stringRangeCommands } from "./string-ranges.ts";
import { replyString, replyStringRange } from "./string-reply.ts";
import { equalsArgument, meetsCondition, type ValueCondition } from "./value-conditions.ts";

const record = new LiveRecord();
const header = new LiveRecord("replacement");
const replaced = new LiveRecord("nothing");
const options = new SetOptions();
/** Pika stores times in 32 bits, and refuses any time from this Unix time on. */
const PIKA_END_SECONDS = 0x7fff_ffff;

function executeGet(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (!record.findArgument(tx, argv, 1)) reply.nil();
  else if (record.type !== RECORD_STRING) reply.error(ERRORS.wrongType);
  else if (record.isTree) replyStringRange(context, { record, start: 0, end: stringSize(record) });
  else reply.bulk(record.buf, record.payloadStart, record.payloadEnd);
}

/**
 * Replies with the current value of the key in argument 1, or nil, for writes such as GETSET.
 * Returns false after replying WRONGTYPE.
 */
function replyCurrent({ argv, reply, tx }: DataContext): boolean {
  if (!record.findArgument(tx, argv, 1)) {
    reply.nil();
    return true;
  }
  if (record.type !== RECORD_STRING) {
    reply.error(ERRORS.wrongType);
    return false;
  }
  replyString(tx, reply, record);
  return true;
}

function executeSet(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (argv.count > 3) {
    executeSetWithOptions(context);
    return;
  }
  replaced.findArgument(tx, argv, 1);
  replaced.expireAtMs = 0;
  writeString(tx, replaced, argv.buf, argv.start(2), argv.end(2));
  reply.ok();
}

/** Stores argument `valueIndex` under the key in argument 1, whatever that holds, and replies OK. */
function replace(context: DataContext, valueIndex: number, expireAtMs: number): void {
  const { argv, reply, tx } = context;
  // A time in the past deletes the key, so its record must be known.
  const found = expireAtMs !== 0 && isPast(expireAtMs, tx.nowMs) ? header : replaced;
  found.findArgument(tx, argv, 1);
  found.expireAtMs = expireAtMs;
  store(context, valueIndex, found);
  reply.ok();
}

function needOfSet(argv: Argv): RecordNeed {
  return argv.count === 3 || (options.readForSet(argv) && options.isUnconditional) ? "nothing" : "replacement";
}

function executeSetWithOptions(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (!options.readForSet(argv) || (options.expectedIndex > 0 && !hasReplayRule(levelOf(context), "setVx"))) {
    reply.error(ERRORS.syntax);
    return;
  }
  let expireAtMs = 0;
  if (options.unit !== undefined) {
    const read = readExpireAt(argv, { index: options.amountIndex, unit: options.unit, name: "set" }, tx.nowMs);
    if (typeof read === "string") {
      reply.error(read);
      return;
    }
    expireAtMs = read;
  }
  if (options.isUnconditional) {
    replace(context, 2, expireAtMs);
    return;
  }
  if (options.expectedIndex > 0) {
    if (!replyComparison(context, options.expectedIndex)) return;
    storeUntil(context, 2, options.keepTtl ? record.expireAtMs : expireAtMs);
    return;
  }
  if (options.condition !== undefined) {
    const error = setOnCondition(context, options.condition, expireAtMs);
    if (error !== undefined) reply.error(error);
    return;
  }
  if (options.get) {
    if (!replyCurrent(context)) return;
  } else header.findArgument(tx, argv, 1);
  const found = options.get ? record : header;
  if (found.exists ? options.nx : options.xx) {
    if (!options.get) reply.nil();
    return;
  }
  if (!options.keepTtl) found.expireAtMs = expireAtMs;
  store(context, 2, found);
  if (!options.get) reply.ok();
}

/** Runs a SET with a condition such as IFEQ. Returns an error text, or undefined after it has replied. */
function setOnCondition(context: DataContext, condition: ValueCondition, expireAtMs: number): string | undefined {
  const { argv, reply, tx } = context;
  if (!hasReplayRule(levelOf(context), "setConditions")) return ERRORS.syntax;
  const exists = record.findArgument(tx, argv, 1);
  if (exists && record.type !== RECORD_STRING) return ERRORS.wrongType;
  const isMet = exists
    ? meetsCondition(context, record, { condition, index: options.conditionIndex })
    : condition.isNegated;
  if (typeof isMet === "string") return isMet;
  if (options.get && exists) replyString(tx, reply, record);
  else if (options.get || !isMet) reply.nil();
  else reply.ok();
  if (isMet) storeUntil(context, 2, options.keepTtl ? record.expireAtMs : expireAtMs);
  return undefined;
}

/**
 * Looks up argument 1 and compares its string with argument `index`.
 * Replies as Pika does: 1 if they are equal, -1 if they differ, and 0 if the key is missing. Returns whether they are equal.
 */
function replyComparison(context: DataContext, index: number): boolean {
  const { argv, reply, tx } = context;
  if (!record.findArgument(tx, argv, 1)) {
    reply.integer(0);
    return false;
  }
  if (record.type !== RECORD_STRING) {
    reply.error(ERRORS.wrongType);
    return false;
  }
  const isEqual = equalsArgument(context, record, index);
  reply.integer(isEqual ? 1 : -1);
  return isEqual;
}

function executeDelvx(context: DataContext): void {
  if (replyComparison(context, 2)) record.delete(context.tx);
}

/** As in Pika, the time 0 means no expiry. */
function executePksetexat(context: DataContext): void {
  const { argv, reply } = context;
  const seconds = readClampedInteger(argv, 2);
  if (seconds === undefined || seconds >= PIKA_END_SECONDS) {
    reply.error(ERRORS.notInteger);
    return;
  }
  replace(context, 3, 1000 * seconds);
}

/**
 * Stores argument `valueIndex` under the key that was looked up last. If `expireAtMs` has passed, it deletes the key instead.
 * An `expireAtMs` of 0 means no expiry.
 */
function storeUntil(context: DataContext, valueIndex: number, expireAtMs: number): void {
  record.expireAtMs = expireAtMs;
  store(context, valueIndex, record);
}

/** Like `storeUntil`, for the key and the expiry in `found`. */
function store({ argv, tx }: DataContext, valueIndex: number, found: LiveRecord): void {
  if (found.expireAtMs !== 0 && isPast(found.expireAtMs, tx.nowMs)) found.delete(tx);
  else writeString(tx, found, argv.buf, argv.start(valueIndex), argv.end(valueIndex));
}

function executeSetnx(context: DataContext): void {
  const { argv, reply, tx } = context;
  if (record.findArgument(tx, argv, 1)) {
    reply.integer(0);
    return;
  }
  storeUntil(context, 2, 0);
  reply.integer(1);
}

function executeSetex(context: DataContext): void {
  setWithTime(context, SECONDS, "setex");
}

function executePsetex(context: DataContext): void {
  setWithTime(context, MILLISECONDS, "psetex");
}

function setWithTime(context: DataContext, unit: TimeUnit, name: string): void {
  const { argv, reply, tx } = context;
  const expireAtMs = readExpireAt(argv, { index: 2, unit, name }, tx.nowMs);
  if (typeof expireAtMs === "string") {
    reply.error(expireAtMs);
    return;
  }
  replace(context, 3, expireAtMs);
}

function executeGetset(context: DataContext): void {
  if (replyCurrent(context)) storeUntil(context, 2, 0);
}

function executeGetdel(context: DataContext): void {
  if (replyCurrent(context)) record.delete(context.tx);
}

function executeGetex({ argv, reply, tx }: DataContext): void {
  if (!options.readForGetex(argv)) {
    reply.error(ERRORS.syntax);
    return;
  }
  if (!record.findArgument(tx, argv, 1)) {
    reply.nil();
    return;
  }
  if (record.type !== RECORD_STRING) {
    reply.error(ERRORS.wrongType);
    return;
  }
  let expireAtMs = record.expireAtMs;
  if (options.unit !== undefined) {
    const read = readExpireAt(argv, { index: options.amountIndex, unit: options.unit, name: "getex" }, tx.nowMs);
    if (typeof read === "string") {
      reply.error(read);
      return;
    }
    expireAtMs = read;
  } else if (options.persist) expireAtMs = 0;
  replyString(tx, reply, record);
  // With a time option, write even if the expiry is unchanged. It counts as a write for WATCH and for notifications.
  if (options.unit === undefined && expireAtMs === record.expireAtMs) return;
  if (expireAtMs !== 0 && isPast(expireAtMs, tx.nowMs)) record.delete(tx);
  else record.writeExpiry(tx, expireAtMs);
}

function executeStrlen({ argv, reply, tx }: DataContext): void {
  if (!record.findArgument(tx, argv, 1)) reply.integer(0);
  else if (record.type !== RECORD_STRING) reply.error(ERRORS.wrongType);
  else reply.integer(stringSize(record));
}

/** The ACL access of SET. It needs read access only with GET, or with an option that compares the old value, such as IFEQ. */
const SET_ACCESS = byArguments((argv) => {
  for (let i = 3; i < argv.count; i++) if (/^(get|vx|ifd?(eq|ne))$/i.test(argv.text(i))) return READ_AND_UPDATE;
  return OVERWRITE;
});

export const stringCommands: readonly DataCommand[] = [
  ...defineCommands("string", [
    {
      name: "get",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: oneKey(READ),
      execute: executeGet,
      docs: "1.0.0 | O(1) | Returns the string value of a key.",
    },
    {
      name: "set",
      arity: -3,
      flags: ["write", "denyoom"],
      keys: oneKey(SET_ACCESS),
      execute: executeSet,
      slicing: { valueIndex: 2 },
      events: setEvents,
      misses: setMisses,
      need: needOfSet,
      traits: ["quick"],
      docs: "1.0.0 | O(1) | Sets the string value of a key, whatever it held, with an expiry and conditions if wanted.",
    },
    {
      name: "setnx",
      arity: 3,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(CREATE),
      execute: executeSetnx,
      slicing: { valueIndex: 2 },
      events: when(counted, "$", "set"),
      docs: "1.0.0 | O(1) | Sets the string value of a key that does not exist.",
    },
    {
      name: "setex",
      arity: 4,
      flags: ["write", "denyoom"],
      keys: oneKey(OVERWRITE),
      execute: executeSetex,
      need: "nothing",
      slicing: { valueIndex: 3 },
      events: (run) => emitSet(run, "last"),
      traits: ["quick"],
      docs: "2.0.0 | O(1) | Sets the string value and the time to live in seconds of a key.",
    },
    {
      name: "psetex",
      arity: 4,
      flags: ["write", "denyoom"],
      keys: oneKey(OVERWRITE),
      execute: executePsetex,
      need: "nothing",
      slicing: { valueIndex: 3 },
      events: (run) => emitSet(run, "last"),
      traits: ["quick"],
      docs: "2.6.0 | O(1) | Sets the string value and the time to live in milliseconds of a key.",
    },
    {
      name: "getset",
      arity: 3,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(READ_AND_UPDATE),
      execute: executeGetset,
      slicing: { valueIndex: 2 },
      events: (run) => emitSet(run, "never"),
      misses: missesFirstKey,
      traits: ["countsLookups"],
      docs: "1.0.0 | O(1) | Sets the string value of a key and returns the one before.",
    },
    {
      name: "getex",
      arity: -2,
      flags: ["write", "fast"],
      keys: oneKey(READ_AND_UPDATE),
      execute: executeGetex,
      events: getexEvents,
      misses: missesFirstKey,
      traits: ["countsLookups"],
      docs: "6.2.0 | O(1) | Returns the string value of a key and sets or removes its expiry.",
    },
    {
      name: "getdel",
      arity: 2,
      flags: ["write", "fast"],
      keys: oneKey(READ_AND_DELETE),
      execute: executeGetdel,
      events: removeEvents,
      misses: missesFirstKey,
      traits: ["countsLookups"],
      docs: "6.2.0 | O(1) | Returns the string value of a key and deletes the key.",
    },
    {
      name: "strlen",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeStrlen,
      docs: "2.2.0 | O(1) | Returns the length in bytes of the string value of a key.",
    },
    {
      name: "pksetexat",
      arity: 4,
      flags: ["write", "denyoom"],
      keys: oneKey(OVERWRITE),
      execute: executePksetexat,
      need: "nothing",
      slicing: { valueIndex: 3 },
      events: (run) => emitSet(run, Number(run.argv.text(2)) === 0 ? "never" : "last"),
      docs: "1.0.0 | O(1) | Pika's: sets the string value of a key and the Unix time in seconds at which it expires.",
    },
    {
      name: "delvx",
      arity: 3,
      flags: ["write", "fast"],
      keys: oneKey(READ_AND_DELETE),
      execute: executeDelvx,
      events: removeEvents,
      docs: "1.0.0 | O(N) where N is the length of the value | Pika's: deletes a key if it holds a given string.",
    },
  ]),
  ...stringComparisonCommands,
  ...stringRangeCommands,
  ...stringCounterCommands,
  ...stringBatchCommands,
];
