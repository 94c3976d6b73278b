/**
 * The range commands of sorted sets: ZRANGE and its older variants, ZRANGESTORE, ZCOUNT, ZLEXCOUNT and ZREMRANGEBY….
 * Each first converts its bounds to ranks, in O(log n). It then counts, reads or removes the members between those ranks.
 */

import type { Argv } from "../../base/argv.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import {
  findIndexRange,
  findNameRange,
  findScoreRange,
  type NameBound,
  type PositionRange,
  parseNameBound,
  parseScoreBound,
  type ScoreBound,
} from "../../datatypes/zset/bounds.ts";
import { ScoredMembers } from "../../datatypes/zset/scored-members.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, parseDouble, readClampedInteger } from "../argument-reader.ts";
import { openCollection, openToReplace } from "../elements/open-collection.ts";
import { counted, missesSources, storeEvents, when } from "../events/event-rules.ts";
import { expectChanges, inSteps } from "../steps/in-steps.ts";
import { beginPart } from "../steps/reply-part.ts";
import { roomCheckOf } from "../steps/work-memory.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, OVERWRITE, READ } from "../table/key-access.ts";
import { joinKeys, oneKey } from "../table/keys.ts";
import { levelOf } from "../table/levels.ts";

/** A reusable `Zset` object. Only commands that never yield may use it, because another command could change it during a pause. */
const shared = new Zset();
const WITHSCORES = optionWord("withscores");
const LIMIT = optionWord("limit");
const REV = optionWord("rev");
const BYSCORE = optionWord("byscore");
const BYLEX = optionWord("bylex");

type RangeKind = "index" | "score" | "name";

/** The settings that the name of a ZRANGE-family command implies. */
interface RangeForm {
  /** The kind of bounds. Undefined if the options BYSCORE and BYLEX choose it. */
  readonly by: RangeKind | undefined;
  /** The direction. Undefined if the option REV chooses it. */
  readonly isReverse: boolean | undefined;
  readonly isStore: boolean;
}

interface RangeRequest {
  readonly by: RangeKind;
  readonly isReverse: boolean;
  readonly hasScores: boolean;
  readonly offset: number;
  /** The count of LIMIT, or -1 for no limit. */
  readonly limit: number;
}

/** The parsed bounds of a range, lower bound first, before they are resolved to positions. */
type Bounds =
  | { readonly by: "index"; readonly first: number; readonly last: number }
  | { readonly by: "score"; readonly min: ScoreBound; readonly max: ScoreBound }
  | { readonly by: "name"; readonly min: NameBound; readonly max: NameBound };

/** Parses the options from argument `from` on. Returns the request or an error text. */
function readRequest(argv: Argv, from: number, form: RangeForm): RangeRequest | string {
  let { by, isReverse } = form;
  let hasScores = false;
  let offset = 0;
  let limit = -1;
  for (let i = from; i < argv.count; i++) {
    if (!form.isStore && isWord(argv, i, WITHSCORES)) hasScores = true;
    else if (isWord(argv, i, LIMIT) && i + 2 < argv.count) {
      const wantedOffset = readClampedInteger(argv, i + 1);
      const wantedLimit = readClampedInteger(argv, i + 2);
      if (wantedOffset === undefined || wantedLimit === undefined) return ERRORS.notInteger;
      offset = wantedOffset;
      limit = wantedLimit;
      i += 2;
    } else if (form.isReverse === undefined && isReverse === undefined && isWord(argv, i, REV)) isReverse = true;
    else if (form.by === undefined && by === undefined && isWord(argv, i, BYLEX)) by = "name";
    else if (form.by === undefined && by === undefined && isWord(argv, i, BYSCORE)) by = "score";
    else return ERRORS.syntax;
  }
  by ??= "index";
  if (limit !== -1 && by === "index") return ERRORS.zrangeLimitOnly;
  if (hasScores && by === "name") return ERRORS.zrangeScoresByLex;
  return { by, isReverse: isReverse ?? false, hasScores, offset, limit };
}

/** Parses the bounds in the arguments `at.low` and `at.high`. Returns them or an error text. */
function readBounds(argv: Argv, by: RangeKind, at: { low: number; high: number }): Bounds | string {
  const { low, high } = at;
  if (by === "index") {
    const first = readClampedInteger(argv, low);
    const last = readClampedInteger(argv, high);
    return first === undefined || last === undefined ? ERRORS.notInteger : { by, first, last };
  }
  const { buf } = argv;
  if (by === "score") {
    const min = parseScoreBound(buf, argv.start(low), argv.end(low), parseDouble);
    const max = parseScoreBound(buf, argv.start(high), argv.end(high), parseDouble);
    return min === undefined || max === undefined ? ERRORS.scoreRangeNotFloat : { by, min, max };
  }
  const min = parseNameBound(buf, argv.start(low), argv.end(low));
  const max = parseNameBound(buf, argv.start(high), argv.end(high));
  return min === undefined || max === undefined ? ERRORS.lexRangeInvalid : { by, min, max };
}

/** Resolves `bounds` to positions in the open set. */
function findRange(zset: Zset, bounds: Bounds): PositionRange {
  if (bounds.by === "index") return findIndexRange(zset.count(), bounds.first, bounds.last);
  if (bounds.by === "score") return findScoreRange(zset, bounds.min, bounds.max);
  return findNameRange(zset, bounds.min, bounds.max);
}

/** Narrows a range by LIMIT. For a reverse read, the offset counts from the range's end. */
function applyLimit(range: PositionRange, { offset, limit, isReverse }: RangeRequest): PositionRange {
  const { from, to } = range;
  const count = to - from;
  if (count <= 0 || offset < 0 || offset >= count) return { from, to: from };
  const wanted = limit < 0 ? count - offset : Math.min(limit, count - offset);
  return isReverse
    ? { from: to - offset - wanted, to: to - offset }
    : { from: from + offset, to: from + offset + wanted };
}

/**
 * Opens the key of a command of the ZRANGE family in `zset`, and returns the positions that it asks for.
 * Returns undefined after an error reply.
 */
function readRange(
  context: DataContext,
  form: RangeForm,
  zset: Zset,
): { range: PositionRange; request: RangeRequest } | undefined {
  const keyIndex = form.isStore ? 2 : 1;
  const { argv, reply } = context;
  const request = readRequest(argv, keyIndex + 3, form);
  if (typeof request === "string") {
    reply.error(request);
    return undefined;
  }
  const { by, isReverse } = request;
  // In a reverse range BYSCORE or BYLEX, the client sends `max min`, so swap the bounds.
  // A reverse range by index keeps the order `start stop`, and counts from the end of the set instead.
  const isSwapped = isReverse && by !== "index";
  const low = keyIndex + (isSwapped ? 2 : 1);
  const bounds = readBounds(argv, by, { low, high: 2 * keyIndex + 3 - low });
  if (typeof bounds === "string") {
    reply.error(bounds);
    return undefined;
  }
  if (!openCollection(context, zset, keyIndex)) return undefined;
  const found = findRange(zset, bounds);
  if (by !== "index") return { range: applyLimit(found, request), request };
  const count = zset.count();
  const range = isReverse ? { from: count - found.to, to: count - found.from } : found;
  return { range, request };
}

function executeRange(context: DataContext, form: RangeForm): void {
  const read = readRange(context, form, shared);
  if (read !== undefined) replyRange(context, read.range, read.request);
}

function replyRange(context: DataContext, { from, to }: PositionRange, request: RangeRequest): void {
  const { reply } = context;
  const zset = shared;
  const count = Math.max(0, to - from);
  const part = beginPart(context, zset, count);
  const { hasScores, isReverse } = request;
  const isPaired = hasScores && reply.protocol === 3;
  if (part.from === 0) reply.array(hasScores && !isPaired ? 2 * count : count);
  if (count === 0) return;
  if (isReverse) zset.seekBack(to - part.from);
  else zset.seek(from + part.from);
  for (let i = part.from; part.has(i); i++) {
    if (isReverse) zset.previous();
    else zset.next();
    if (isPaired) reply.array(2);
    reply.bulk(zset.element.buf, zset.element.start, zset.element.end);
    if (hasScores) reply.double(zset.score);
  }
}

function* executeRangeStore(context: DataContext, { zset, result }: { zset: Zset; result: Zset }): Steps {
  const { reply } = context;
  const read = readRange(context, { by: undefined, isReverse: undefined, isStore: true }, zset);
  if (read === undefined) return;
  const members = new ScoredMembers(roomCheckOf(context));
  const { from, to } = read.range;
  if (from < to) zset.seek(from);
  for (let i = from; i < to && zset.next(); i++) {
    members.add(zset.element.buf, zset.element.start, zset.element.end, zset.score);
    if (isPauseDue(zset.element.end - zset.element.start)) yield;
  }
  openToReplace(context, result);
  if (members.count > 0) yield* result.fill(members);
  result.closeReplacing();
  reply.integer(members.count);
}

/** Opens the key in argument 1. Returns the positions between the bounds in arguments 2 and 3, or undefined after an error reply. */
function readPlainRange(context: DataContext, by: RangeKind, zset: Zset): PositionRange | undefined {
  const bounds = readBounds(context.argv, by, { low: 2, high: 3 });
  if (typeof bounds === "string") {
    context.reply.error(bounds);
    return undefined;
  }
  return openCollection(context, zset) ? findRange(zset, bounds) : undefined;
}

function executeCount(context: DataContext, by: RangeKind): void {
  const range = readPlainRange(context, by, shared);
  if (range !== undefined) context.reply.integer(Math.max(0, range.to - range.from));
}

function* executeRemoveRange(context: DataContext, by: RangeKind, zset: Zset): Steps {
  const range = readPlainRange(context, by, zset);
  if (range === undefined) return;
  if (range.to - range.from < zset.count()) expectChanges(range.to - range.from);
  yield* zset.removeRange(range.from, range.to, levelOf(context));
  zset.close();
  context.reply.integer(Math.max(0, range.to - range.from));
}

function makeReader(by: RangeForm["by"], isReverse: RangeForm["isReverse"]): DataCommand["execute"] {
  return (context) => executeRange(context, { by, isReverse, isStore: false });
}

function makeRemover(by: RangeKind): DataCommand["execute"] {
  return inSteps(
    () => new Zset(),
    (context, zset) => executeRemoveRange(context, by, zset),
  );
}

const rangeStore = inSteps(() => ({ zset: new Zset(), result: new Zset() }), executeRangeStore);

export const sortedSetRangeCommands = defineCommands("sorted-set", [
  {
    name: "zrange",
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeReader(undefined, undefined),
    docs: "1.2.0 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by position, score or name.",
  },
  {
    name: "zrangestore",
    arity: -5,
    flags: ["write", "denyoom"],
    keys: joinKeys(oneKey(OVERWRITE), oneKey(READ, 2)),
    execute: rangeStore,
    events: storeEvents("z", "zrangestore"),
    misses: missesSources,
    docs: "6.2.0 | O(log(N)+M*log(M)) where N is the size of the set and M the number of members stored | Stores the members of a range by position, score or name.",
  },
  {
    name: "zrevrange",
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeReader("index", true),
    docs: "1.2.0 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by position, from the highest score.",
  },
  {
    name: "zrangebyscore",
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeReader("score", false),
    docs: "1.0.5 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by score.",
  },
  {
    name: "zrevrangebyscore",
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeReader("score", true),
    docs: "2.2.0 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by score, from the highest.",
  },
  {
    name: "zrangebylex",
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeReader("name", false),
    docs: "2.8.9 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by name.",
  },
  {
    name: "zrevrangebylex",
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: makeReader("name", true),
    docs: "2.8.9 | O(log(N)+M) where N is the size of the set and M the number of members replied | Reads the members of a range by name, from the highest.",
  },
  {
    name: "zcount",
    arity: 4,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: (context) => executeCount(context, "score"),
    docs: "2.0.0 | O(log(N)) where N is the size of the set | Counts the members of a range by score.",
  },
  {
    name: "zlexcount",
    arity: 4,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: (context) => executeCount(context, "name"),
    docs: "2.8.9 | O(log(N)) where N is the size of the set | Counts the members of a range by name.",
  },
  {
    name: "zremrangebyrank",
    arity: 4,
    flags: ["write"],
    keys: oneKey(DELETE_FROM),
    execute: makeRemover("index"),
    events: when(counted, "z", "zremrangebyrank"),
    docs: "2.0.0 | O(log(N)*M) where N is the size of the set and M the number of members removed | Removes the members of a range by position.",
  },
  {
    name: "zremrangebyscore",
    arity: 4,
    flags: ["write"],
    keys: oneKey(DELETE_FROM),
    execute: makeRemover("score"),
    events: when(counted, "z", "zremrangebyscore"),
    docs: "1.2.0 | O(log(N)*M) where N is the size of the set and M the number of members removed | Removes the members of a range by score.",
  },
  {
    name: "zremrangebylex",
    arity: 4,
    flags: ["write"],
    keys: oneKey(DELETE_FROM),
    execute: makeRemover("name"),
    events: when(counted, "z", "zremrangebylex"),
    docs: "2.8.9 | O(log(N)*M) where N is the size of the set and M the number of members removed | Removes the members of a range by name.",
  },
]);
