/**
 * The hash commands that work on given fields.
 * Commands that iterate over a hash are in hash-readers.ts, and those for expiries are in field-expiries.ts.
 * HGET, HSET and similar commands work on the bytes in place, and allocate no strings, closures or objects.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { addLongDoubles, formatLongDouble, parseLongDouble } from "../../datatypes/long-double.ts";
import { Lookahead } from "../../datatypes/lookahead.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { addIntegers, parseInteger, readInteger } from "../argument-reader.ts";
import { missAhead } from "../elements/miss-ahead.ts";
import { openCollection, openToPut } from "../elements/open-collection.ts";
import { always, counted, when } from "../events/event-rules.ts";
import { byNames } from "../steps/element-order.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, INSERT, INSPECT, READ, READ_AND_UPDATE, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { fieldExpiryCommands } from "./field-expiries.ts";
import { hashReaderCommands } from "./hash-readers.ts";

const hash = new Hash();

function isFound({ argv }: DataContext, index: number): boolean {
  return hash.find(argv.buf, argv.start(index), argv.end(index));
}

/** Sets the field in argument `index` to the value in the next argument. Returns whether the field is new. */
function putPair({ argv }: DataContext, index: number): boolean {
  return hash.put(argv.buf, argv.start(index), argv.end(index), argv.buf, argv.start(index + 1), argv.end(index + 1));
}

function probeChange(buf: Buffer, start: number, end: number): void {
  hash.probe({ buf, start, end }, "change");
}

/** Stores all field-value pairs from argument 2 on. Returns the number of new fields, or -1 after an error reply. */
function putPairs(context: DataContext, name: string): number {
  const { argv, reply } = context;
  if (argv.count % 2 !== 0) {
    reply.error(wrongArityText(name));
    return -1;
  }
  if (!openToPut(context, hash)) return -1;
  let added = 0;
  let i = 2;
  if (argv.count > 4) hash.beginRun();
  try {
    for (; i < argv.count; i += 2) if (putPair(context, i)) added++;
  } catch (thrown) {
    throw missAhead(thrown, { context, from: i + 2, step: 2 }, probeChange);
  }
  hash.close();
  return added;
}

function executeHset(context: DataContext): void {
  const added = putPairs(context, "hset");
  if (added >= 0) context.reply.integer(added);
}

function executeHmset(context: DataContext): void {
  if (putPairs(context, "hmset") >= 0) context.reply.ok();
}

function executeHsetnx(context: DataContext): void {
  if (!openToPut(context, hash)) return;
  if (isFound(context, 2)) {
    context.reply.integer(0);
    return;
  }
  putPair(context, 2);
  hash.close();
  context.reply.integer(1);
}

function replyField(context: DataContext, index: number): void {
  if (isFound(context, index)) context.reply.bulk(hash.value.buf, hash.value.start, hash.value.end);
  else context.reply.nil();
}

function executeHget(context: DataContext): void {
  if (openCollection(context, hash)) replyField(context, 2);
}

function* executeHmget(context: DataContext, read: Hash): Steps {
  if (!openCollection(context, read)) return;
  const { argv, reply } = context;
  reply.array(argv.count - 2);
  const lookUp = (i: number) => read.probe({ buf: argv.buf, start: argv.start(i), end: argv.end(i) }, "read");
  const ahead = read.isTree ? new Lookahead({ tx: context.tx, from: 2, to: argv.count, lookUp }) : undefined;
  try {
    for (let i = 2; i < argv.count; i++) {
      if (ahead?.moveTo(i)) yield* ahead.load();
      const start = reply.length;
      if (read.find(argv.buf, argv.start(i), argv.end(i))) reply.bulk(read.value.buf, read.value.start, read.value.end);
      else reply.nil();
      if (isPauseDue(reply.length - start)) yield;
    }
  } catch (thrown) {
    throw ahead?.missAhead(thrown) ?? thrown;
  }
}

function executeHdel(context: DataContext): void {
  if (!openCollection(context, hash)) return;
  const { argv, reply } = context;
  let removed = 0;
  let i = 2;
  try {
    for (; i < argv.count && hash.storedCount() > 0; i++) {
      if (hash.remove(argv.buf, argv.start(i), argv.end(i))) removed++;
    }
  } catch (thrown) {
    throw missAhead(thrown, { context, from: i + 1, step: 1 }, probeChange);
  }
  hash.close();
  reply.integer(removed);
}

function executeHlen(context: DataContext): void {
  if (openCollection(context, hash)) context.reply.integer(hash.count());
}

function executeHexists(context: DataContext): void {
  if (openCollection(context, hash)) context.reply.integer(isFound(context, 2) ? 1 : 0);
}

function executeHstrlen(context: DataContext): void {
  if (openCollection(context, hash)) context.reply.integer(isFound(context, 2) ? hash.value.end - hash.value.start : 0);
}

function executeHincrby(context: DataContext): void {
  const { argv, reply } = context;
  const amount = readInteger(argv, 3);
  if (amount === undefined) {
    reply.error(ERRORS.notInteger);
    return;
  }
  if (!openToPut(context, hash)) return;
  const { value } = hash;
  const isThere = isFound(context, 2);
  const current = isThere ? parseInteger(value.buf, value.start, value.end) : 0;
  if (current === undefined) {
    reply.error(ERRORS.hashNotInteger);
    return;
  }
  const sum = addIntegers(current, amount);
  if (sum === undefined) {
    reply.error(ERRORS.incrementOverflow);
    return;
  }
  putText(context, String(sum), isThere ? hash.expireAtMs : 0);
  reply.integer(sum);
}

function executeHincrbyfloat(context: DataContext): void {
  const { argv, reply } = context;
  const amount = parseLongDouble(argv.text(3));
  if (amount === undefined) {
    reply.error(ERRORS.notFloat);
    return;
  }
  if (!Number.isFinite(amount.exponent)) {
    reply.error(ERRORS.floatNotFinite);
    return;
  }
  if (!openToPut(context, hash)) return;
  const { value } = hash;
  const isThere = isFound(context, 2);
  const current = isThere ? value.buf.toString("latin1", value.start, value.end) : "0";
  const parsed = parseLongDouble(current);
  if (parsed === undefined) {
    reply.error(ERRORS.hashNotFloat);
    return;
  }
  const sum = addLongDoubles(parsed, amount);
  if (sum === undefined) {
    reply.error(ERRORS.incrementNotFinite);
    return;
  }
  const text = formatLongDouble(sum);
  putText(context, text, isThere ? hash.expireAtMs : 0);
  reply.bulkText(text);
}

/** Sets the field named in argument 2 to `text`, and stores the hash. */
function putText({ argv }: DataContext, text: string, expireAtMs: number): void {
  const buf = Buffer.from(text, "latin1");
  hash.store({ buf: argv.buf, start: argv.start(2), end: argv.end(2) }, { buf, start: 0, end: buf.length }, expireAtMs);
  hash.close();
}

export const hashCommands: readonly DataCommand[] = [
  ...defineCommands("hash", [
    {
      name: "hset",
      arity: -4,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(UPDATE),
      ...byNames(executeHset, { width: 2, nameOffset: 0, reply: "sum" }),
      events: when(always, "h", "hset"),
      docs: "2.0.0 | O(N) where N is the number of pairs | Gives fields of a hash their values; answers how many are new.",
    },
    {
      name: "hmset",
      arity: -4,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(UPDATE),
      ...byNames(executeHmset, { width: 2, nameOffset: 0, reply: "ok" }),
      events: when(always, "h", "hset"),
      docs: "2.0.0 | O(N) where N is the number of pairs | Gives fields of a hash their values.",
    },
    {
      name: "hsetnx",
      arity: 4,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(INSERT),
      execute: executeHsetnx,
      events: when(counted, "h", "hset"),
      docs: "2.0.0 | O(1) | Gives a field a value unless it has one.",
    },
    {
      name: "hget",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: oneKey(READ),
      execute: executeHget,
      docs: "2.0.0 | O(1) | Reads a field's value.",
    },
    {
      name: "hmget",
      arity: -3,
      flags: ["readonly", "fast"],
      keys: oneKey(READ),
      execute: inSteps(() => new Hash(), executeHmget),
      docs: "2.0.0 | O(N) where N is the number of fields | Reads the values of several fields.",
    },
    {
      name: "hdel",
      arity: -3,
      flags: ["write", "fast"],
      keys: oneKey(DELETE_FROM),
      ...byNames(executeHdel, { width: 1, nameOffset: 0, reply: "sum" }),
      events: when(counted, "h", "hdel"),
      docs: "2.0.0 | O(N) where N is the number of fields | Removes fields; answers how many there were.",
    },
    {
      name: "hlen",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeHlen,
      docs: "2.0.0 | O(1) | Counts the fields of a hash.",
    },
    {
      name: "hexists",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeHexists,
      docs: "2.0.0 | O(1) | Tells whether a field is there.",
    },
    {
      name: "hstrlen",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeHstrlen,
      docs: "3.2.0 | O(1) | The length of a field's value in bytes.",
    },
    {
      name: "hincrby",
      arity: 4,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(READ_AND_UPDATE),
      execute: executeHincrby,
      events: when(always, "h", "hincrby"),
      docs: "2.0.0 | O(1) | Adds to the integer in a field; 0 where it does not exist.",
    },
    {
      name: "hincrbyfloat",
      arity: 4,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(READ_AND_UPDATE),
      execute: executeHincrbyfloat,
      events: when(always, "h", "hincrbyfloat"),
      docs: "2.6.0 | O(1) | Adds to the decimal number in a field; 0 where it does not exist.",
    },
  ]),
  ...hashReaderCommands,
  ...fieldExpiryCommands,
];
