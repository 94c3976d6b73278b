/**
 * The multi-key string commands MGET, MSET, MSETNX and MSETEX.
 * If their keys are in several slots, MGET and MSET are split by slot.
 */

import type { Argv } from "../../base/argv.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { isPast } from "../../datatypes/expiry.ts";
import type { Lookahead } from "../../datatypes/lookahead.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitStringInSteps, writeString } from "../../datatypes/string/string.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { readClampedInteger } from "../argument-reader.ts";
import { viewsOf } from "../multi-slot/slot-effects.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataCommand, DataContext, EffectRule } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { CREATE, OVERWRITE, READ } from "../table/key-access.ts";
import { allKeys, keyRange, numberedKeys } from "../table/keys.ts";
import { readExpireAt, SetOptions } from "./set-options.ts";
import { msetexEvents, setPairsEvents } from "./string-events.ts";
import { stringsAhead } from "./strings-ahead.ts";

const record = new LiveRecord("replacement");
const replaced = new LiveRecord("nothing");
const options = new SetOptions();
const MAX_PAIRS = 2 ** 31 - 1;

function* executeMget({ argv, reply, tx }: DataContext, read: LiveRecord): Steps {
  let ahead: Lookahead | undefined;
  reply.array(argv.count - 1);
  for (let i = 1; i < argv.count; i++) {
    const isString = read.findArgument(tx, argv, i) && read.type === RECORD_STRING;
    if (!isString) reply.nil();
    else if (!read.isTree) reply.bulk(read.buf, read.payloadStart, read.payloadEnd);
    else {
      reply.bulkBegin(stringSize(read), 0);
      ahead ??= stringsAhead(tx, argv, { from: i, to: argv.count });
      const copying = visitStringInSteps(tx, read, (buf, start, end) => reply.raw(buf, start, end));
      yield* ahead.run(i, copying);
      reply.bulkEnd();
    }
    if (isPauseDue(isString ? read.payloadSize : 0)) yield;
  }
}

function executeMset({ argv, reply, tx }: DataContext): void {
  if (argv.count % 2 === 0) {
    reply.error(wrongArityText("mset"));
    return;
  }
  storePairs(tx, argv);
  reply.ok();
}

function executeMsetnx({ argv, reply, tx }: DataContext): void {
  if (argv.count % 2 === 0) {
    reply.error(wrongArityText("msetnx"));
    return;
  }
  for (let i = 1; i < argv.count; i += 2) {
    if (record.findArgument(tx, argv, i)) {
      reply.integer(0);
      return;
    }
  }
  storePairs(tx, argv);
  reply.integer(1);
}

function storePairs(tx: Transaction, argv: Argv): void {
  for (let i = 1; i < argv.count; i += 2) {
    replaced.findArgument(tx, argv, i);
    replaced.expireAtMs = 0;
    writeString(tx, replaced, argv.buf, argv.start(i + 1), argv.end(i + 1));
  }
}

const setPairsEffects: EffectRule = ({ argv }) =>
  Array.from({ length: argv.count >>> 1 }, (_, i) => argv.derive("SET", argv.view(2 * i + 1), argv.view(2 * i + 2)));

interface Pairs {
  /** The index of the argument after the last value. */
  readonly end: number;
  /** The expiry of all keys in ms since 1970, or 0 for never. */
  readonly expireAtMs: number;
}

/** Parses MSETEX, and leaves its options in the shared `options`. Returns the pairs or an error text. */
function readMsetex(argv: Argv, nowMs: number): Pairs | string {
  const count = readClampedInteger(argv, 1) ?? 0;
  if (count < 1 || count > MAX_PAIRS) return "ERR invalid numkeys value";
  const end = 2 + 2 * count;
  if (end > argv.count) return "ERR wrong number of key-value pairs";
  if (!options.readForMsetex(argv, end)) return ERRORS.syntax;
  const { unit, amountIndex: index } = options;
  const expireAtMs = unit === undefined ? 0 : readExpireAt(argv, { index, unit, name: "msetex" }, nowMs);
  return typeof expireAtMs === "string" ? expireAtMs : { end, expireAtMs };
}

function executeMsetex({ argv, reply, tx }: DataContext): void {
  const request = readMsetex(argv, tx.nowMs);
  if (typeof request === "string") reply.error(request);
  else reply.integer(storeAllOrNone(tx, argv, request) ? 1 : 0);
}

/** Stores all pairs. If NX or XX fails for any key, stores none and returns false. */
function storeAllOrNone(tx: Transaction, argv: Argv, { end, expireAtMs }: Pairs): boolean {
  for (let i = 2; i < end && (options.nx || options.xx); i += 2) {
    if (record.findArgument(tx, argv, i) === options.nx) return false;
  }
  const isOver = expireAtMs !== 0 && isPast(expireAtMs, tx.nowMs);
  for (let i = 2; i < end; i += 2) {
    record.findArgument(tx, argv, i);
    if (!options.keepTtl) record.expireAtMs = expireAtMs;
    if (isOver) record.delete(tx);
    else writeString(tx, record, argv.buf, argv.start(i + 1), argv.end(i + 1));
  }
  return true;
}

/** Turns MSETEX into one SET per key. A relative expiry can stay relative, because all slots of a transaction use the same time. */
const msetexEffects: EffectRule = ({ argv }) => {
  const end = 2 + 2 * Number(argv.text(1));
  options.readForMsetex(argv, end);
  const { unit, amountIndex, keepTtl } = options;
  const expiry = unit === undefined ? [] : viewsOf(argv, amountIndex - 1, amountIndex + 1);
  return Array.from({ length: (end - 2) / 2 }, (_, i) =>
    argv.derive("SET", argv.view(2 + 2 * i), argv.view(3 + 2 * i), ...(keepTtl ? ["KEEPTTL"] : expiry)),
  );
};

const laterCommands = defineCommands("string", [
  {
    name: "msetex",
    arity: -4,
    flags: ["write", "denyoom", "movablekeys"],
    keys: numberedKeys(OVERWRITE, 1, 2),
    execute: executeMsetex,
    events: msetexEvents,
    effects: msetexEffects,
    need: "replacement",
    docs: "8.4.0 | O(N) where N is the number of keys | Sets the string values of several keys at once, with one expiry and condition for all.",
  },
]);

const firstCommands = defineCommands("string", [
  {
    name: "mget",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: allKeys(READ),
    execute: inSteps(() => new LiveRecord(), executeMget),
    fanOut: { over: "keys", join: "array" },
    docs: "1.0.0 | O(N) where N is the number of keys | Returns the string values of several keys.",
  },
  {
    name: "mset",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: keyRange(OVERWRITE, { first: 1, last: -1, step: 2 }),
    execute: executeMset,
    fanOut: { over: "keys", join: "ok", neverFails: true },
    events: setPairsEvents,
    effects: setPairsEffects,
    need: "nothing",
    traits: ["quick"],
    docs: "1.0.1 | O(N) where N is the number of keys | Sets the string values of several keys.",
  },
  {
    name: "msetnx",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: keyRange(CREATE, { first: 1, last: -1, step: 2 }),
    execute: executeMsetnx,
    events: setPairsEvents,
    effects: setPairsEffects,
    need: "replacement",
    traits: ["quick"],
    docs: "1.0.1 | O(N) where N is the number of keys | Sets the string values of several keys if none of them exists.",
  },
]);

export const stringBatchCommands: readonly DataCommand[] = [...firstCommands, ...laterCommands];
