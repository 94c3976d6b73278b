/**
 * LMPOP and the blocking pops BLPOP, BRPOP and BLMPOP. A blocking command that finds no element returns BLOCK.
 * The caller then waits and runs it again, or sends the timeout reply.
 */

import type { Argv } from "../../base/argv.ts";
import { List } from "../../datatypes/collections/list.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { BLOCKING_MULTI_POP, BLOCKING_POP } from "../blocking/blocking-hooks.ts";
import { readTimeoutMs } from "../blocking/blocking-timeout.ts";
import { openCollection } from "../elements/open-collection.ts";
import { endOf, popEvents } from "../events/event-rules.ts";
import { blockingPopEffects, numberedPopEffects } from "../multi-slot/slot-effects.ts";
import { BLOCK, type DataContext } from "../table/command.ts";
import { type CommandExtras, defineCommands } from "../table/command-rows.ts";
import { READ_AND_DELETE } from "../table/key-access.ts";
import { keyRange, numberedKeys } from "../table/keys.ts";
import { popFirstElements, popLastElements } from "./list-reply.ts";

const list = new List();
const LEFT = optionWord("left");
const RIGHT = optionWord("right");
const COUNT = optionWord("count");

interface PopRequest {
  readonly firstKey: number;
  readonly keyCount: number;
  readonly isLeft: boolean;
  /** The maximum number of elements to pop and return as an array. 0 stands for BLPOP and BRPOP, which return a single element. */
  readonly count: number;
}

/** Reads `numkeys key [key …] LEFT|RIGHT [COUNT count]` from argument `from` on. Returns the request or an error text. */
function readRequest(argv: Argv, from: number): PopRequest | string {
  const keyCount = readClampedInteger(argv, from);
  if (keyCount === undefined || keyCount < 1) return ERRORS.numkeysNotPositive;
  const where = from + 1 + keyCount;
  if (where >= argv.count) return ERRORS.syntax;
  const isLeft = isWord(argv, where, LEFT);
  if (!isLeft && !isWord(argv, where, RIGHT)) return ERRORS.syntax;
  const firstKey = from + 1;
  if (argv.count === where + 1) return { firstKey, keyCount, isLeft, count: 1 };
  if (argv.count === where + 2 || !isWord(argv, where + 1, COUNT)) return ERRORS.syntax;
  const count = readClampedInteger(argv, where + 2);
  if (count === undefined || count < 1) return ERRORS.countNotPositive;
  return argv.count > where + 3 ? ERRORS.syntax : { firstKey, keyCount, isLeft, count };
}

/** Pops from the first non-empty list. Returns "replied" after any reply, even an error, and "nothing" if all lists are empty. */
function popFirst(context: DataContext, request: PopRequest): "replied" | "nothing" {
  const { argv, reply } = context;
  for (let i = request.firstKey; i < request.firstKey + request.keyCount; i++) {
    if (!openCollection(context, list, i)) return "replied";
    if (!list.exists()) continue;
    const count = Math.min(Math.max(1, request.count), list.count());
    reply.array(2);
    reply.bulk(argv.buf, argv.start(i), argv.end(i));
    if (request.count > 0) reply.array(count);
    if (request.isLeft) popFirstElements(reply, list, count);
    else popLastElements(reply, list, count);
    return "replied";
  }
  return "nothing";
}

function executePopSeveral(context: DataContext): void {
  const request = readRequest(context.argv, 1);
  if (typeof request === "string") context.reply.error(request);
  else if (popFirst(context, request) === "nothing") context.reply.nilArray();
}

/** Runs a blocking pop whose timeout is argument `timeout`. */
function executeBlocking(
  context: DataContext,
  timeout: number,
  request: PopRequest | string,
): typeof BLOCK | undefined {
  const timeoutMs = readTimeoutMs(context.argv, timeout, context.reply.isRedis74);
  if (typeof request === "string") context.reply.error(request);
  else if (typeof timeoutMs === "string") context.reply.error(timeoutMs);
  else if (popFirst(context, request) === "nothing") return BLOCK;
  return undefined;
}

function executeBlockingPop(context: DataContext, isLeft: boolean): typeof BLOCK | undefined {
  const timeout = context.argv.count - 1;
  return executeBlocking(context, timeout, { firstKey: 1, keyCount: timeout - 1, isLeft, count: 0 });
}

function executeBlmpop(context: DataContext): typeof BLOCK | undefined {
  return executeBlocking(context, 1, readRequest(context.argv, 2));
}

/** The blocking hooks of BLMPOP, which validates its timeout only after its other arguments. */
const BLMPOP_WAIT: CommandExtras = {
  ...BLOCKING_MULTI_POP,
  timeoutMs: (argv) => {
    const request = readRequest(argv, 2);
    return typeof request === "string" ? request : readTimeoutMs(argv, 1);
  },
};

export const listPopCommands = defineCommands("list", [
  {
    name: "lmpop",
    arity: -4,
    flags: ["write", "movablekeys"],
    keys: numberedKeys(READ_AND_DELETE, 1),
    execute: executePopSeveral,
    traits: ["pop", "visitsKeys"],
    events: popEvents("l", (argv) => `${endOf(argv, 1)[0]}pop`),
    effects: numberedPopEffects,
    docs: "7.0.0 | O(M + log N) where M is the number of elements returned | Removes and returns elements from an end of the first list that has any.",
  },
  {
    name: "blpop",
    arity: -3,
    flags: ["write", "blocking"],
    keys: keyRange(READ_AND_DELETE, { first: 1, last: -2 }),
    execute: (context) => executeBlockingPop(context, true),
    ...BLOCKING_POP,
    events: popEvents("l", () => "lpop"),
    effects: blockingPopEffects,
    traits: ["notInScripts"],
    docs: "2.0.0 | O(K + log N) where K is the number of keys | Removes and returns the first element of the first list that has one, or waits for one.",
  },
  {
    name: "brpop",
    arity: -3,
    flags: ["write", "blocking"],
    keys: keyRange(READ_AND_DELETE, { first: 1, last: -2 }),
    execute: (context) => executeBlockingPop(context, false),
    ...BLOCKING_POP,
    events: popEvents("l", () => "rpop"),
    effects: blockingPopEffects,
    traits: ["notInScripts"],
    docs: "2.0.0 | O(K + log N) where K is the number of keys | Removes and returns the last element of the first list that has one, or waits for one.",
  },
  {
    name: "blmpop",
    arity: -5,
    flags: ["write", "blocking", "movablekeys"],
    keys: numberedKeys(READ_AND_DELETE, 2),
    execute: executeBlmpop,
    ...BLMPOP_WAIT,
    events: popEvents("l", (argv) => `${endOf(argv, 2)[0]}pop`),
    effects: blockingPopEffects,
    docs: "7.0.0 | O(M + log N) where M is the number of elements returned | LMPOP that waits for an element of one of the lists.",
  },
]);
