/**
 * The sorted set commands that work on given members, ZRANDMEMBER and ZSCAN. Ranges are in sorted-set-ranges.ts, pops in
 * sorted-set-pops.ts, and unions, intersections and differences in sorted-set-algebra.ts.
 */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord, readDouble } from "../argument-reader.ts";
import { executeElementScan } from "../elements/element-scan.ts";
import { missAhead } from "../elements/miss-ahead.ts";
import { openCollection, openToPut } from "../elements/open-collection.ts";
import { executeRandomPick } from "../elements/random-elements.ts";
import { counted, when, written } from "../events/event-rules.ts";
import type { EventRule } from "../events/key-events.ts";
import { byNames } from "../steps/element-order.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataCommand, DataContext, ElementSlicing } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, INSPECT, READ, READ_AND_UPDATE, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { sortedSetAlgebraCommands } from "./sorted-set-algebra.ts";
import { sortedSetPopCommands } from "./sorted-set-pops.ts";
import { sortedSetRangeCommands } from "./sorted-set-ranges.ts";

const zset = new Zset();
const NX = optionWord("nx");
const XX = optionWord("xx");
const GT = optionWord("gt");
const LT = optionWord("lt");
const CH = optionWord("ch");
const INCR = optionWord("incr");
const WITHSCORE = optionWord("withscore");
const WITHSCORES = optionWord("withscores");

/** The options of a ZADD; one object serves all calls. */
const options = {
  isNx: false,
  isXx: false,
  isGt: false,
  isLt: false,
  isCh: false,
  isIncr: false,
  /** Argument index of the first score. */
  first: 2,
};

function isFound({ argv }: DataContext, index: number): boolean {
  return zset.find(argv.buf, argv.start(index), argv.end(index));
}

/** Parses the options of ZADD into `options`. Returns an error text, or undefined. */
function readZaddOptions(argv: Argv): string | undefined {
  options.isNx = options.isXx = options.isGt = options.isLt = options.isCh = options.isIncr = false;
  let i = 2;
  for (; i < argv.count; i++) {
    if (isWord(argv, i, NX)) options.isNx = true;
    else if (isWord(argv, i, XX)) options.isXx = true;
    else if (isWord(argv, i, GT)) options.isGt = true;
    else if (isWord(argv, i, LT)) options.isLt = true;
    else if (isWord(argv, i, CH)) options.isCh = true;
    else if (isWord(argv, i, INCR)) options.isIncr = true;
    else break;
  }
  options.first = i;
  const rest = argv.count - i;
  if (rest === 0 || rest % 2 !== 0) return ERRORS.syntax;
  if (options.isNx && options.isXx) return ERRORS.zaddXxWithNx;
  if ((options.isGt || options.isLt) && options.isNx) return ERRORS.zaddGtLtNx;
  if (options.isGt && options.isLt) return ERRORS.zaddGtLtNx;
  return options.isIncr && rest > 2 ? ERRORS.zaddIncrPairs : undefined;
}

const ZADD_SLICING: ElementSlicing = {
  width: 2,
  reply: "sum",
  findFirst: (argv) => (readZaddOptions(argv) === undefined ? options.first : argv.count),
};

function executeZadd(context: DataContext): void {
  const { argv, reply } = context;
  let error = readZaddOptions(argv);
  for (let i = options.first; i < argv.count && error === undefined; i += 2) {
    if (readDouble(argv, i) === undefined) error = ERRORS.notFloat;
  }
  if (error !== undefined) {
    reply.error(error);
    return;
  }
  if (!openToPut(context, zset)) return;
  if (options.isIncr) {
    increment(context, options.first, options.first + 1);
    return;
  }
  let added = 0;
  let changed = 0;
  let i = options.first;
  try {
    for (; i < argv.count; i += 2) {
      const outcome = putMember(context, readDouble(argv, i) as number, i + 1);
      if (outcome === ADDED) added++;
      else if (outcome === CHANGED) changed++;
    }
  } catch (thrown) {
    throw missAhead(thrown, { context, from: i + 1, step: 2 }, (buf, start, end, index) =>
      zset.missAlsoToChange(buf, start, end, readDouble(argv, index - 1) as number),
    );
  }
  zset.close();
  reply.integer(options.isCh ? added + changed : added);
}

const REFUSED = 0;
const SAME = 1;
const CHANGED = 2;
const ADDED = 3;

/** Sets the score of the member in argument `index`, if the options allow it. Returns REFUSED, SAME, CHANGED or ADDED. */
function putMember({ argv }: DataContext, score: number, index: number): number {
  const { buf } = argv;
  const start = argv.start(index);
  const end = argv.end(index);
  if (!zset.find(buf, start, end)) {
    if (options.isXx) return REFUSED;
    zset.add(buf, start, end, score);
    return ADDED;
  }
  const isRefused = options.isNx || (options.isGt && score <= zset.score) || (options.isLt && score >= zset.score);
  if (isRefused) return REFUSED;
  if (score === zset.score) return SAME;
  zset.update(buf, start, end, score);
  return CHANGED;
}

/** Adds argument `scoreIndex` to a member's score. Replies with the new score, or with nil if the options forbid the change. */
function increment(context: DataContext, scoreIndex: number, memberIndex: number): void {
  const { argv, reply } = context;
  const amount = readDouble(argv, scoreIndex) as number;
  const isThere = isFound(context, memberIndex);
  if (isThere && options.isNx) {
    reply.nil();
    return;
  }
  const score = isThere ? zset.score + amount : amount;
  if (Number.isNaN(score)) {
    reply.error(ERRORS.scoreNotNumber);
    return;
  }
  if (putMember(context, score, memberIndex) === REFUSED) {
    reply.nil();
    return;
  }
  zset.close();
  reply.double(score);
}

function executeZincrby(context: DataContext): void {
  if (readDouble(context.argv, 2) === undefined) {
    context.reply.error(ERRORS.notFloat);
    return;
  }
  if (!openToPut(context, zset)) return;
  options.isNx = options.isXx = options.isGt = options.isLt = false;
  increment(context, 2, 3);
}

function executeZrem(context: DataContext): void {
  if (!openCollection(context, zset)) return;
  const { argv, reply } = context;
  let removed = 0;
  let i = 2;
  try {
    for (; i < argv.count && zset.exists(); i++) {
      if (zset.remove(argv.buf, argv.start(i), argv.end(i))) removed++;
    }
  } catch (thrown) {
    throw missAhead(thrown, { context, from: i + 1, step: 1 }, (buf, start, end) =>
      zset.missAlsoToChange(buf, start, end),
    );
  }
  zset.close();
  reply.integer(removed);
}

function executeZcard(context: DataContext): void {
  if (openCollection(context, zset)) context.reply.integer(zset.count());
}

function replyScoreOf(context: DataContext, index: number): void {
  if (isFound(context, index)) context.reply.double(zset.score);
  else context.reply.nil();
}

function executeZscore(context: DataContext): void {
  if (openCollection(context, zset)) replyScoreOf(context, 2);
}

function executeZmscore(context: DataContext): void {
  if (!openCollection(context, zset)) return;
  const { argv } = context;
  context.reply.array(argv.count - 2);
  let i = 2;
  try {
    for (; i < argv.count; i++) replyScoreOf(context, i);
  } catch (thrown) {
    throw missAhead(thrown, { context, from: i + 1, step: 1 }, zset.missAlso);
  }
}

function hasWithscore(argv: Argv): boolean {
  return argv.count === 4 && isWord(argv, 3, WITHSCORE);
}

function executeRank(context: DataContext, name: "zrank" | "zrevrank"): void {
  const { argv, reply } = context;
  const hasScore = hasWithscore(argv);
  if (argv.count > 3 && !hasScore) {
    reply.error(argv.count === 4 && reply.isRedis74 ? ERRORS.syntax : wrongArityText(name));
    return;
  }
  if (!openCollection(context, zset)) return;
  if (!isFound(context, 2)) {
    if (hasScore) reply.nilArray();
    else reply.nil();
    return;
  }
  const { score } = zset;
  const rank = zset.rankOf(argv.buf, argv.start(2), argv.end(2));
  if (hasScore) reply.array(2);
  reply.integer(name === "zrank" ? rank : zset.count() - 1 - rank);
  if (hasScore) reply.double(score);
}

function executeZrandmember(context: DataContext, picked: Zset): Steps {
  return executeRandomPick(context, picked, { word: WITHSCORES, reply: (reply) => reply.double(picked.score) });
}

function replyScoreText(reply: ReplyWriter): void {
  reply.bulkText(reply.doubleText(zset.score));
}

function executeZscan(context: DataContext): void {
  executeElementScan(context, zset, replyScoreText);
}

const zaddEvents: EventRule = (run) => {
  let isIncrement = false;
  for (let i = 2; /^(nx|xx|gt|lt|ch|incr)$/i.test(run.argv.text(i)); i++) isIncrement ||= run.argv.lengthOf(i) === 4;
  if (run.hasWritten) run.change("z", isIncrement ? "zincr" : "zadd", run.at(1));
};

export const sortedSetCommands: readonly DataCommand[] = [
  ...defineCommands("sorted-set", [
    {
      name: "zadd",
      arity: -4,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(UPDATE),
      ...byNames(executeZadd, { ...ZADD_SLICING, nameOffset: 1 }),
      events: zaddEvents,
      docs: "1.2.0 | O(log(N)) for each member, where N is the size of the set | Adds members with scores to a sorted set, or changes their scores.",
    },
    {
      name: "zincrby",
      arity: 4,
      flags: ["write", "denyoom", "fast"],
      keys: oneKey(READ_AND_UPDATE),
      execute: executeZincrby,
      events: when(written, "z", "zincr"),
      docs: "1.2.0 | O(log(N)) where N is the size of the set | Adds to the score of a member.",
    },
    {
      name: "zrem",
      arity: -3,
      flags: ["write", "fast"],
      keys: oneKey(DELETE_FROM),
      ...byNames(executeZrem, { width: 1, nameOffset: 0, reply: "sum" }),
      events: when(counted, "z", "zrem"),
      docs: "1.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Removes members; answers how many there were.",
    },
    {
      name: "zcard",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeZcard,
      docs: "1.2.0 | O(1) | Counts the members of a sorted set.",
    },
    {
      name: "zscore",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: oneKey(READ),
      execute: executeZscore,
      docs: "1.2.0 | O(log(N)) where N is the size of the set | Reads the score of a member.",
    },
    {
      name: "zmscore",
      arity: -3,
      flags: ["readonly", "fast"],
      keys: oneKey(READ),
      execute: executeZmscore,
      docs: "6.2.0 | O(M*log(N)) where N is the size of the set and M the number of members given | Reads the scores of several members.",
    },
    {
      name: "zrank",
      arity: -3,
      flags: ["readonly", "fast"],
      keys: oneKey(READ),
      execute: (context) => executeRank(context, "zrank"),
      docs: "2.0.0 | O(log(N)) where N is the size of the set | The position of a member, counted from the lowest score, and its score if wanted.",
    },
    {
      name: "zrevrank",
      arity: -3,
      flags: ["readonly", "fast"],
      keys: oneKey(READ),
      execute: (context) => executeRank(context, "zrevrank"),
      docs: "2.0.0 | O(log(N)) where N is the size of the set | The position of a member, counted from the highest score, and its score if wanted.",
    },
    {
      name: "zrandmember",
      arity: -2,
      flags: ["readonly", "random"],
      keys: oneKey(READ),
      execute: inSteps(() => new Zset(), executeZrandmember),
      docs: "6.2.0 | O(M*log(N)) where N is the size of the set and M the number of members picked | Picks members of a sorted set at random.",
    },
    {
      name: "zscan",
      arity: -3,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: executeZscan,
      docs: "2.8.0 | O(1) a step, O(N) for the whole set | Walks over a sorted set in steps, from cursor to cursor.",
    },
  ]),
  ...sortedSetRangeCommands,
  ...sortedSetPopCommands,
  ...sortedSetAlgebraCommands,
];
