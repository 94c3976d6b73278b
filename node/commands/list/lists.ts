/** The list commands over one key. LMOVE and its kin, LMPOP and what blocks: list-moves.ts, list-pops.ts. */

import type { Steps } from "../../base/steps.ts";
import { List } from "../../datatypes/list.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { openCollection } from "../elements/open-collection.ts";
import { inSteps } from "../steps/in-steps.ts";
import { beginPart } from "../steps/reply-part.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { byElements, defineCommands, ONE_KEY } from "../table/command-rows.ts";
import { listMoveCommands } from "./list-moves.ts";
import { listPopCommands } from "./list-pops.ts";
import { listPositionCommands } from "./list-positions.ts";
import { popFirstElements, popLastElements, replyElement } from "./list-reply.ts";

const list = new List();
const PUSHES = byElements(1, "last");
const BEFORE = optionWord("before");
const AFTER = optionWord("after");

type End = "left" | "right";

function executePush(context: DataContext, end: End, mustExist: boolean): void {
  const { argv, reply } = context;
  if (!openCollection(context, list)) return;
  if (mustExist && !list.exists()) {
    reply.integer(0);
    return;
  }
  for (let i = 2; i < argv.count; i++) {
    list.insert(end === "left" ? 0 : list.count(), argv.buf, argv.start(i), argv.end(i));
  }
  list.close();
  reply.integer(list.count());
}

function executePop(context: DataContext, end: End): void {
  const { argv, reply } = context;
  if (argv.count > 3) {
    reply.error(wrongArityText(end === "left" ? "lpop" : "rpop"));
    return;
  }
  const hasCount = argv.count === 3;
  const wanted = hasCount ? readClampedInteger(argv, 2) : 1;
  if (wanted === undefined || wanted < 0) {
    reply.error(ERRORS.notPositive);
    return;
  }
  if (!openCollection(context, list)) return;
  if (!list.exists()) {
    if (hasCount) reply.nilArray();
    else reply.nil();
    return;
  }
  const count = Math.min(wanted, list.count());
  if (hasCount) reply.array(count);
  if (end === "left") popFirstElements(reply, list, count);
  else popLastElements(reply, list, count);
}

function executeLength(context: DataContext): void {
  if (openCollection(context, list)) context.reply.integer(list.count());
}

/** First and last position of a range as given, or undefined, with the error replied, where they are no integers. */
function readRange({ argv, reply }: DataContext): { first: number; last: number } | undefined {
  const first = readClampedInteger(argv, 2);
  const last = readClampedInteger(argv, 3);
  if (first !== undefined && last !== undefined) return { first, last };
  reply.error(ERRORS.notInteger);
  return undefined;
}

/** The part [from, to) of `count` elements that a range means; empty: from is not below to. */
function resolveRange(range: { first: number; last: number }, count: number): { from: number; to: number } {
  const from = Math.max(0, range.first < 0 ? count + range.first : range.first);
  const to = Math.min(count, (range.last < 0 ? count + range.last : range.last) + 1);
  return { from, to };
}

function executeRange(context: DataContext): void {
  const { reply } = context;
  const range = readRange(context);
  if (range === undefined || !openCollection(context, list)) return;
  const { from, to } = resolveRange(range, list.count());
  if (from >= to) {
    reply.array(0);
    return;
  }
  const part = beginPart(context, list, to - from);
  if (part.from === 0) reply.array(part.count);
  list.visitForward(from + part.from, (position) => {
    replyElement(reply, list);
    return part.has(position + 1 - from);
  });
}

function executeTrim(context: DataContext): void {
  const range = readRange(context);
  if (range === undefined || !openCollection(context, list)) return;
  const count = list.count();
  const { from, to } = resolveRange(range, count);
  if (from >= to) list.removeRange(0, count);
  else {
    list.removeRange(to, count);
    list.removeRange(0, from);
  }
  list.close();
  context.reply.ok();
}

function executeIndex(context: DataContext): void {
  const { argv, reply } = context;
  if (!openCollection(context, list)) return;
  if (!list.exists()) {
    reply.nil();
    return;
  }
  const index = readClampedInteger(argv, 2);
  if (index === undefined) {
    reply.error(ERRORS.notInteger);
    return;
  }
  const position = index < 0 ? list.count() + index : index;
  if (position < 0 || position >= list.count()) {
    reply.nil();
    return;
  }
  list.get(position);
  replyElement(reply, list);
}

function executeSet(context: DataContext): void {
  const { argv, reply } = context;
  if (!openCollection(context, list)) return;
  if (!list.exists()) {
    reply.error(ERRORS.noSuchKey);
    return;
  }
  const index = readClampedInteger(argv, 2);
  if (index === undefined) {
    reply.error(ERRORS.notInteger);
    return;
  }
  const position = index < 0 ? list.count() + index : index;
  if (position < 0 || position >= list.count()) {
    reply.error(ERRORS.indexOutOfRange);
    return;
  }
  list.set(position, argv.buf, argv.start(3), argv.end(3));
  list.close();
  reply.ok();
}

function* executeInsert(context: DataContext, list: List): Steps {
  const { argv, reply } = context;
  const isBefore = isWord(argv, 2, BEFORE);
  if (!isBefore && !isWord(argv, 2, AFTER)) {
    reply.error(ERRORS.syntax);
    return;
  }
  if (!openCollection(context, list)) return;
  if (!list.exists()) {
    reply.integer(0);
    return;
  }
  const pivot = { buf: argv.buf, start: argv.start(3), end: argv.end(3) };
  let found = -1;
  yield* list.search(0, false, (position) => {
    if (list.isEqual(pivot)) found = position;
    return found < 0;
  });
  if (found < 0) {
    reply.integer(-1);
    return;
  }
  list.insert(isBefore ? found : found + 1, argv.buf, argv.start(4), argv.end(4));
  list.close();
  reply.integer(list.count());
}

function* executeRemove(context: DataContext, list: List): Steps {
  const { argv, reply } = context;
  const count = readClampedInteger(argv, 2);
  if (count === undefined) {
    reply.error(ERRORS.notInteger);
    return;
  }
  if (!openCollection(context, list)) return;
  const wanted = { buf: argv.buf, start: argv.start(3), end: argv.end(3) };
  const limit = count === 0 ? list.count() : Math.abs(count);
  const removed = list.exists() ? yield* list.removeEqual(wanted, limit, count < 0) : 0;
  list.close();
  reply.integer(removed);
}

export const listCommands: readonly DataCommand[] = [
  ...defineCommands("list", [
    ["lpush", -3, ["write", "denyoom", "fast"], ONE_KEY, (context) => executePush(context, "left", false), PUSHES],
    ["rpush", -3, ["write", "denyoom", "fast"], ONE_KEY, (context) => executePush(context, "right", false), PUSHES],
    ["lpushx", -3, ["write", "denyoom", "fast"], ONE_KEY, (context) => executePush(context, "left", true), PUSHES],
    ["rpushx", -3, ["write", "denyoom", "fast"], ONE_KEY, (context) => executePush(context, "right", true), PUSHES],
    ["lpop", -2, ["write", "fast"], ONE_KEY, (context) => executePop(context, "left")],
    ["rpop", -2, ["write", "fast"], ONE_KEY, (context) => executePop(context, "right")],
    ["llen", 2, ["readonly", "fast"], ONE_KEY, executeLength],
    ["lrange", 4, ["readonly"], ONE_KEY, executeRange],
    ["ltrim", 4, ["write"], ONE_KEY, executeTrim],
    ["lindex", 3, ["readonly"], ONE_KEY, executeIndex],
    ["lset", 4, ["write", "denyoom"], ONE_KEY, executeSet],
    ["linsert", 5, ["write", "denyoom"], ONE_KEY, inSteps(() => new List(), executeInsert)],
    ["lrem", 4, ["write"], ONE_KEY, inSteps(() => new List(), executeRemove)],
  ]),
  ...listPositionCommands,
  ...listMoveCommands,
  ...listPopCommands,
];
