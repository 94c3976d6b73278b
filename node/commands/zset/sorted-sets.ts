/**
 * The sorted set commands that work on given members, ZRANDMEMBER and ZSCAN. Ranges are in sorted-set-ranges.ts,
 * pops in sorted-set-pops.ts, unions and their kin in sorted-set-algebra.ts.
 */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import { Zset } from "../../datatypes/zset.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { formatDouble, type ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord, readDouble } from "../argument-reader.ts";
import { executeElementScan } from "../elements/element-scan.ts";
import { openCollection } from "../elements/open-collection.ts";
import { executeRandomPick } from "../elements/random-elements.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataCommand, DataContext, ElementSlicing } from "../table/command.ts";
import { byElements, defineCommands, ONE_KEY } from "../table/command-rows.ts";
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

/** Reads the options of ZADD; the error to reply, or undefined. */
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
  if (!openCollection(context, zset)) return;
  if (options.isIncr) {
    increment(context, options.first, options.first + 1);
    return;
  }
  let added = 0;
  let changed = 0;
  for (let i = options.first; i < argv.count; i += 2) {
    const outcome = putMember(context, readDouble(argv, i) as number, i + 1);
    if (outcome === ADDED) added++;
    else if (outcome === CHANGED) changed++;
  }
  zset.close();
  reply.integer(options.isCh ? added + changed : added);
}

const REFUSED = 0;
const SAME = 1;
const CHANGED = 2;
const ADDED = 3;

/** Gives the member of argument `index` a score, where the options allow it. */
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

/** Adds the score of argument `scoreIndex` to that of a member; replies with the sum, or nil where it is refused. */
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
  if (!openCollection(context, zset)) return;
  options.isNx = options.isXx = options.isGt = options.isLt = false;
  increment(context, 2, 3);
}

function executeZrem(context: DataContext): void {
  if (!openCollection(context, zset)) return;
  const { argv, reply } = context;
  let removed = 0;
  for (let i = 2; i < argv.count && zset.exists(); i++) {
    if (zset.remove(argv.buf, argv.start(i), argv.end(i))) removed++;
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
  const count = context.argv.count;
  context.reply.array(count - 2);
  for (let i = 2; i < count; i++) replyScoreOf(context, i);
}

function executeZrank(context: DataContext): void {
  if (!openCollection(context, zset)) return;
  const { argv, reply } = context;
  if (isFound(context, 2)) reply.integer(zset.rankOf(argv.buf, argv.start(2), argv.end(2)));
  else reply.nil();
}

function executeZrevrank(context: DataContext): void {
  if (!openCollection(context, zset)) return;
  const { argv, reply } = context;
  if (isFound(context, 2)) reply.integer(zset.count() - 1 - zset.rankOf(argv.buf, argv.start(2), argv.end(2)));
  else reply.nil();
}

function executeZrandmember(context: DataContext, picked: Zset): Steps {
  return executeRandomPick(context, picked, { word: WITHSCORES, reply: (reply) => reply.double(picked.score) });
}

function replyScoreText(reply: ReplyWriter): void {
  reply.bulkText(formatDouble(zset.score));
}

function executeZscan(context: DataContext): void {
  executeElementScan(context, zset, replyScoreText);
}

export const sortedSetCommands: readonly DataCommand[] = [
  ...defineCommands("sorted-set", [
    ["zadd", -4, ["write", "denyoom", "fast"], ONE_KEY, executeZadd, { slicing: ZADD_SLICING }],
    ["zincrby", 4, ["write", "denyoom", "fast"], ONE_KEY, executeZincrby],
    ["zrem", -3, ["write", "fast"], ONE_KEY, executeZrem, byElements(1, "sum")],
    ["zcard", 2, ["readonly", "fast"], ONE_KEY, executeZcard],
    ["zscore", 3, ["readonly", "fast"], ONE_KEY, executeZscore],
    ["zmscore", -3, ["readonly", "fast"], ONE_KEY, executeZmscore],
    ["zrank", 3, ["readonly", "fast"], ONE_KEY, executeZrank],
    ["zrevrank", 3, ["readonly", "fast"], ONE_KEY, executeZrevrank],
    ["zrandmember", -2, ["readonly", "random"], ONE_KEY, inSteps(() => new Zset(), executeZrandmember)],
    ["zscan", -3, ["readonly"], ONE_KEY, executeZscan],
  ]),
  ...sortedSetRangeCommands,
  ...sortedSetPopCommands,
  ...sortedSetAlgebraCommands,
];
