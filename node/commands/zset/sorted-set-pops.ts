/**
 * ZPOPMIN, ZPOPMAX, ZMPOP and their blocking forms. A blocking command that finds no member returns BLOCK.
 * The caller then waits and runs it again, or sends the timeout reply.
 */

import { finishSteps, isPauseDue, type Steps } from "../../base/steps.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { BLOCKING_MULTI_POP, BLOCKING_POP } from "../blocking/blocking-hooks.ts";
import { readTimeoutMs } from "../blocking/blocking-timeout.ts";
import { openCollection } from "../elements/open-collection.ts";
import { endOf, popEvents } from "../events/event-rules.ts";
import { blockingPopEffects, numberedPopEffects } from "../multi-slot/slot-effects.ts";
import { expectChanges, inSteps } from "../steps/in-steps.ts";
import { BLOCK, type DataCommand, type DataContext } from "../table/command.ts";
import { type CommandExtras, defineCommands } from "../table/command-rows.ts";
import { READ_AND_DELETE } from "../table/key-access.ts";
import { keyRange, numberedKeys, oneKey } from "../table/keys.ts";
import { levelOf } from "../table/levels.ts";

const zset = new Zset();
const MIN = optionWord("min");
const MAX = optionWord("max");
const COUNT = optionWord("count");

type End = "min" | "max";

/** Pops `count` members from one end of the open set, and replies with them. The set must have that many members. */
function* pop(
  context: DataContext,
  popped: Zset,
  { end, count, isPaired }: { end: End; count: number; isPaired: boolean },
): Steps {
  const { reply } = context;
  const total = popped.count();
  const { element } = popped;
  if (end === "min") popped.seek(0);
  else popped.seekBack(total);
  for (let i = 0; i < count; i++) {
    if (end === "min") popped.next();
    else popped.previous();
    if (isPaired) reply.array(2);
    reply.bulk(element.buf, element.start, element.end);
    reply.double(popped.score);
    if (isPauseDue(element.end - element.start)) yield;
  }
  const from = end === "min" ? 0 : total - count;
  yield* popped.removeRange(from, from + count, levelOf(context));
  popped.close();
}

function* executePop(context: DataContext, end: End, popped: Zset): Steps {
  const { argv, reply } = context;
  if (argv.count > 3) {
    reply.error(ERRORS.syntax);
    return;
  }
  const hasCount = argv.count === 3;
  const wanted = hasCount ? readClampedInteger(argv, 2) : 1;
  if (wanted === undefined || wanted < 0) {
    reply.error(ERRORS.notPositive);
    return;
  }
  if (!openCollection(context, popped)) return;
  const count = Math.min(wanted, popped.count());
  if (count < popped.count()) expectChanges(count);
  const isPaired = hasCount && reply.protocol === 3;
  reply.array(isPaired ? count : 2 * count);
  if (count > 0) yield* pop(context, popped, { end, count, isPaired });
}

function makePop(end: End): DataCommand["execute"] {
  return inSteps(
    () => new Zset(),
    (context, popped) => executePop(context, end, popped),
  );
}

function executeBlockingPop(context: DataContext, end: End): typeof BLOCK | undefined {
  const { argv, reply } = context;
  const timeout = argv.count - 1;
  const timeoutMs = readTimeoutMs(argv, timeout, reply.isRedis74);
  if (typeof timeoutMs === "string") {
    reply.error(timeoutMs);
    return undefined;
  }
  for (let i = 1; i < timeout; i++) {
    if (!openCollection(context, zset, i)) return undefined;
    if (!zset.exists()) continue;
    reply.array(3);
    reply.bulk(argv.buf, argv.start(i), argv.end(i));
    finishSteps(pop(context, zset, { end, count: 1, isPaired: false }));
    return undefined;
  }
  return BLOCK;
}

interface SeveralRequest {
  readonly firstKey: number;
  readonly keyCount: number;
  readonly end: End;
  readonly count: number;
}

/** Reads `numkeys key [key …] MIN|MAX [COUNT count]` from argument `from` on. Returns the request or an error text. */
function readSeveral({ argv }: Pick<DataContext, "argv">, from: number): SeveralRequest | string {
  const keyCount = readClampedInteger(argv, from);
  if (keyCount === undefined || keyCount < 1) return ERRORS.numkeysNotPositive;
  const where = from + 1 + keyCount;
  if (where >= argv.count) return ERRORS.syntax;
  const isMin = isWord(argv, where, MIN);
  if (!isMin && !isWord(argv, where, MAX)) return ERRORS.syntax;
  let count = 1;
  if (argv.count > where + 1) {
    if (argv.count === where + 2 || !isWord(argv, where + 1, COUNT)) return ERRORS.syntax;
    const value = readClampedInteger(argv, where + 2);
    if (value === undefined || value < 1) return ERRORS.countNotPositive;
    if (argv.count > where + 3) return ERRORS.syntax;
    count = value;
  }
  return { firstKey: from + 1, keyCount, end: isMin ? "min" : "max", count };
}

/** Pops from the first non-empty set. Returns false without replying if all sets are empty. */
function popSeveral(context: DataContext, request: SeveralRequest): boolean {
  const { argv, reply } = context;
  const { firstKey, keyCount, end } = request;
  for (let i = firstKey; i < firstKey + keyCount; i++) {
    if (!openCollection(context, zset, i)) return true;
    if (!zset.exists()) continue;
    const count = Math.min(request.count, zset.count());
    reply.array(2);
    reply.bulk(argv.buf, argv.start(i), argv.end(i));
    reply.array(count);
    finishSteps(pop(context, zset, { end, count, isPaired: true }));
    return true;
  }
  return false;
}

function executeZmpop(context: DataContext): void {
  const request = readSeveral(context, 1);
  if (typeof request === "string") context.reply.error(request);
  else if (!popSeveral(context, request)) context.reply.nilArray();
}

function executeBzmpop(context: DataContext): typeof BLOCK | undefined {
  const timeoutMs = readTimeoutMs(context.argv, 1, context.reply.isRedis74);
  const several = readSeveral(context, 2);
  const request = typeof several !== "string" && typeof timeoutMs === "string" ? timeoutMs : several;
  if (typeof request === "string") {
    context.reply.error(request);
    return undefined;
  }
  return popSeveral(context, request) ? undefined : BLOCK;
}

/** The blocking hooks of BZMPOP, which validates its timeout only after its other arguments. */
const BZMPOP_WAIT: CommandExtras = {
  ...BLOCKING_MULTI_POP,
  timeoutMs: (argv) => {
    const request = readSeveral({ argv }, 2);
    return typeof request === "string" ? request : readTimeoutMs(argv, 1);
  },
};

const makeBlockingPop = (end: End) => (context: DataContext) => executeBlockingPop(context, end);

export const sortedSetPopCommands = defineCommands("sorted-set", [
  {
    name: "zpopmin",
    arity: -2,
    flags: ["write", "fast"],
    traits: ["pop"],
    keys: oneKey(READ_AND_DELETE),
    execute: makePop("min"),
    events: popEvents("z", () => "zpopmin"),
    docs: "5.0.0 | O(log(N)*M) where N is the size of the set and M the number of members taken | Takes the members with the lowest scores.",
  },
  {
    name: "zpopmax",
    arity: -2,
    flags: ["write", "fast"],
    traits: ["pop"],
    keys: oneKey(READ_AND_DELETE),
    execute: makePop("max"),
    events: popEvents("z", () => "zpopmax"),
    docs: "5.0.0 | O(log(N)*M) where N is the size of the set and M the number of members taken | Takes the members with the highest scores.",
  },
  {
    name: "bzpopmin",
    arity: -3,
    flags: ["write", "blocking", "fast"],
    keys: keyRange(READ_AND_DELETE, { first: 1, last: -2 }),
    execute: makeBlockingPop("min"),
    ...BLOCKING_POP,
    events: popEvents("z", () => "zpopmin"),
    effects: blockingPopEffects,
    traits: ["notInScripts"],
    docs: "5.0.0 | O(log(N)) where N is the size of the set | Takes the member with the lowest score of the first sorted set that has one; waits for one.",
  },
  {
    name: "bzpopmax",
    arity: -3,
    flags: ["write", "blocking", "fast"],
    keys: keyRange(READ_AND_DELETE, { first: 1, last: -2 }),
    execute: makeBlockingPop("max"),
    ...BLOCKING_POP,
    events: popEvents("z", () => "zpopmax"),
    effects: blockingPopEffects,
    traits: ["notInScripts"],
    docs: "5.0.0 | O(log(N)) where N is the size of the set | Takes the member with the highest score of the first sorted set that has one; waits for one.",
  },
  {
    name: "zmpop",
    arity: -4,
    flags: ["write", "movablekeys"],
    keys: numberedKeys(READ_AND_DELETE, 1),
    execute: executeZmpop,
    traits: ["pop", "visitsKeys"],
    events: popEvents("z", (argv) => `zpop${endOf(argv, 1)}`),
    effects: numberedPopEffects,
    docs: "7.0.0 | O(K)+O(M*log(N)) where K is the number of keys, N the size of the set and M of members taken | Takes members from an end of the first sorted set that has any.",
  },
  {
    name: "bzmpop",
    arity: -5,
    flags: ["write", "blocking", "movablekeys"],
    keys: numberedKeys(READ_AND_DELETE, 2),
    execute: executeBzmpop,
    ...BZMPOP_WAIT,
    events: popEvents("z", (argv) => `zpop${endOf(argv, 2)}`),
    effects: blockingPopEffects,
    docs: "7.0.0 | O(K)+O(M*log(N)) where K is the number of keys, N the size of the set and M of members taken | Takes members from an end of the first sorted set that has any; waits for one.",
  },
]);
