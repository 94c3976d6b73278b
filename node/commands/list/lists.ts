/** The single-key list commands. The LMOVE family is in list-moves.ts. LMPOP and the blocking pops are in list-pops.ts. */

import type { Steps } from "../../base/steps.ts";
import { List } from "../../datatypes/collections/list.ts";
import { ERRORS, outsideRangeText, wrongArityText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger, readInteger } from "../argument-reader.ts";
import { openCollection } from "../elements/open-collection.ts";
import { always, counted, popEvents, when } from "../events/event-rules.ts";
import { inSteps } from "../steps/in-steps.ts";
import { beginPart } from "../steps/reply-part.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { byElements, defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, INSERT, INSPECT, READ, READ_AND_DELETE, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { leaveUnlogged } from "../table/unlogged.ts";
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

/**
 * Returns the start and stop indexes in arguments 2 and 3.
 * Replies with an error and returns undefined if either is not an integer.
 */
function readRange({ argv, reply }: DataContext): { first: number; last: number } | undefined {
  const first = readClampedInteger(argv, 2);
  const last = readClampedInteger(argv, 3);
  if (first !== undefined && last !== undefined) return { first, last };
  reply.error(ERRORS.notInteger);
  return undefined;
}

/** Converts a client's inclusive range to the positions [from, to) in a list of `count` elements. It is empty if `from >= to`. */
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
  yield* list.findEqual({ ...pivot, isFromEnd: false, maxCompared: list.count() }, (position) => {
    found = position;
    return false;
  });
  if (found < 0) {
    reply.integer(-1);
    return;
  }
  list.insert(isBefore ? found : found + 1, argv.buf, argv.start(4), argv.end(4));
  list.close();
  reply.integer(list.count());
}

const MAX_COUNT = 2n ** 63n - 1n;

function* executeRemove(context: DataContext, list: List): Steps {
  const { argv, reply } = context;
  const count = readClampedInteger(argv, 2);
  if (count === undefined) {
    reply.error(ERRORS.notInteger);
    return;
  }
  if (reply.isRedis74 && readInteger(argv, 2) === -MAX_COUNT - 1n && leaveUnlogged(context)) {
    reply.error(outsideRangeText(-MAX_COUNT, MAX_COUNT));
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
    {
      name: "lpush",
      arity: -3,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(INSERT),
      execute: (context) => executePush(context, "left", false),
      ...PUSHES,
      events: when(counted, "l", "lpush"),
      docs: "1.0.0 | O(log N) for each element | Puts elements at the head of a list; creates the key if it does not exist.",
    },
    {
      name: "rpush",
      arity: -3,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(INSERT),
      execute: (context) => executePush(context, "right", false),
      ...PUSHES,
      events: when(counted, "l", "rpush"),
      docs: "1.0.0 | O(log N) for each element | Puts elements at the tail of a list; creates the key if it does not exist.",
    },
    {
      name: "lpushx",
      arity: -3,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(INSERT),
      execute: (context) => executePush(context, "left", true),
      ...PUSHES,
      events: when(counted, "l", "lpush"),
      docs: "2.2.0 | O(log N) for each element | Puts elements at the head of a list only where the list exists.",
    },
    {
      name: "rpushx",
      arity: -3,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(INSERT),
      execute: (context) => executePush(context, "right", true),
      ...PUSHES,
      events: when(counted, "l", "rpush"),
      docs: "2.2.0 | O(log N) for each element | Puts elements at the tail of a list only where the list exists.",
    },
    {
      name: "lpop",
      arity: -2,
      flags: ["write", "fast"],
      traits: ["pop"],
      keys: oneKey(READ_AND_DELETE),
      execute: (context) => executePop(context, "left"),
      events: popEvents("l", () => "lpop"),
      docs: "1.0.0 | O(M + log N) where M is the number of elements returned | Removes and returns elements from the head of a list.",
    },
    {
      name: "rpop",
      arity: -2,
      flags: ["write", "fast"],
      traits: ["pop"],
      keys: oneKey(READ_AND_DELETE),
      execute: (context) => executePop(context, "right"),
      events: popEvents("l", () => "rpop"),
      docs: "1.0.0 | O(M + log N) where M is the number of elements returned | Removes and returns elements from the tail of a list.",
    },
    {
      name: "llen",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeLength,
      docs: "1.0.0 | O(1) | Returns the length of a list.",
    },
    {
      name: "lrange",
      arity: 4,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: executeRange,
      docs: "1.0.0 | O(log N + M) where M is the number of elements returned | Returns a range of elements of a list.",
    },
    {
      name: "ltrim",
      arity: 4,
      flags: ["write"],
      keys: oneKey(DELETE_FROM),
      execute: executeTrim,
      events: when((run) => run.at(1)?.wasLive === true, "l", "ltrim"),
      docs: "1.0.0 | O(log N) and the number of pages removed | Removes all elements but those of a range.",
    },
    {
      name: "lindex",
      arity: 3,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: executeIndex,
      docs: "1.0.0 | O(log N) | Returns the element at an index of a list.",
    },
    {
      name: "lset",
      arity: 4,
      flags: ["write", "denyoom"],
      keys: oneKey(UPDATE),
      execute: executeSet,
      events: when(always, "l", "lset"),
      docs: "1.0.0 | O(log N) | Sets the element at an index of a list.",
    },
    {
      name: "linsert",
      arity: 5,
      flags: ["write", "denyoom"],
      keys: oneKey(INSERT),
      execute: inSteps(() => new List(), executeInsert),
      events: when(counted, "l", "linsert"),
      docs: "2.2.0 | O(N) where N is the number of elements up to the other one | Puts an element before or after another element of a list.",
    },
    {
      name: "lrem",
      arity: 4,
      flags: ["write"],
      keys: oneKey(DELETE_FROM),
      execute: inSteps(() => new List(), executeRemove),
      events: when(counted, "l", "lrem"),
      docs: "1.0.0 | O(N + M log N) where M is the number of elements removed | Removes elements of a list that are equal to a value.",
    },
  ]),
  ...listPositionCommands,
  ...listMoveCommands,
  ...listPopCommands,
];
