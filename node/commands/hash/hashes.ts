/**
 * The hash commands that work on given fields. Those that visit a hash are in hash-readers.ts.
 * HGET, HSET and their kin work on the bytes where they lie: no strings, closures or objects are made.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { Hash } from "../../datatypes/hash.ts";
import { addLongDoubles, formatLongDouble, parseLongDouble } from "../../datatypes/long-double.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { addIntegers, parseInteger, readInteger } from "../argument-reader.ts";
import { openCollection } from "../elements/open-collection.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { byElements, defineCommands, ONE_KEY } from "../table/command-rows.ts";
import { hashReaderCommands } from "./hash-readers.ts";

const hash = new Hash();

function isFound({ argv }: DataContext, index: number): boolean {
  return hash.find(argv.buf, argv.start(index), argv.end(index));
}

/** Gives the field of argument `index` the value of the argument behind it. True where it is new. */
function putPair({ argv }: DataContext, index: number): boolean {
  return hash.put(argv.buf, argv.start(index), argv.end(index), argv.buf, argv.start(index + 1), argv.end(index + 1));
}

/** Puts all pairs from argument 2 on; the number of new fields, or -1 after an error reply. */
function putPairs(context: DataContext, name: string): number {
  const { argv, reply } = context;
  if (argv.count % 2 !== 0) {
    reply.error(wrongArityText(name));
    return -1;
  }
  if (!openCollection(context, hash)) return -1;
  let added = 0;
  for (let i = 2; i < argv.count; i += 2) if (putPair(context, i)) added++;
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
  if (!openCollection(context, hash)) return;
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
  for (let i = 2; i < argv.count; i++) {
    const start = reply.length;
    if (read.find(argv.buf, argv.start(i), argv.end(i))) reply.bulk(read.value.buf, read.value.start, read.value.end);
    else reply.nil();
    if (isPauseDue(reply.length - start)) yield;
  }
}

function executeHdel(context: DataContext): void {
  if (!openCollection(context, hash)) return;
  const { argv, reply } = context;
  let removed = 0;
  for (let i = 2; i < argv.count && hash.count() > 0; i++) {
    if (hash.remove(argv.buf, argv.start(i), argv.end(i))) removed++;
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
  if (!openCollection(context, hash)) return;
  const { value } = hash;
  const current = isFound(context, 2) ? parseInteger(value.buf, value.start, value.end) : 0;
  if (current === undefined) {
    reply.error(ERRORS.hashNotInteger);
    return;
  }
  const sum = addIntegers(current, amount);
  if (sum === undefined) {
    reply.error(ERRORS.incrementOverflow);
    return;
  }
  putText(context, String(sum));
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
  if (!openCollection(context, hash)) return;
  const { value } = hash;
  const current = isFound(context, 2) ? value.buf.toString("latin1", value.start, value.end) : "0";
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
  putText(context, text);
  reply.bulkText(text);
}

/** Gives the field of argument 2 a text as its value, and stores the hash. */
function putText({ argv }: DataContext, text: string): void {
  const bytes = Buffer.from(text, "latin1");
  hash.put(argv.buf, argv.start(2), argv.end(2), bytes, 0, bytes.length);
  hash.close();
}

export const hashCommands: readonly DataCommand[] = [
  ...defineCommands("hash", [
    ["hset", -4, ["write", "denyoom", "fast"], ONE_KEY, executeHset, byElements(2, "sum")],
    ["hmset", -4, ["write", "denyoom", "fast"], ONE_KEY, executeHmset, byElements(2, "ok")],
    ["hsetnx", 4, ["write", "denyoom", "fast"], ONE_KEY, executeHsetnx],
    ["hget", 3, ["readonly", "fast"], ONE_KEY, executeHget],
    ["hmget", -3, ["readonly", "fast"], ONE_KEY, inSteps(() => new Hash(), executeHmget)],
    ["hdel", -3, ["write", "fast"], ONE_KEY, executeHdel, byElements(1, "sum")],
    ["hlen", 2, ["readonly", "fast"], ONE_KEY, executeHlen],
    ["hexists", 3, ["readonly", "fast"], ONE_KEY, executeHexists],
    ["hstrlen", 3, ["readonly", "fast"], ONE_KEY, executeHstrlen],
    ["hincrby", 4, ["write", "denyoom", "fast"], ONE_KEY, executeHincrby],
    ["hincrbyfloat", 4, ["write", "denyoom", "fast"], ONE_KEY, executeHincrbyfloat],
  ]),
  ...hashReaderCommands,
];
