/** LPOS finds the positions of the list elements that equal a value. */

import type { BufferRange } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { List } from "../../datatypes/collections/list.ts";
import { ERRORS, outsideRangeText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readInteger } from "../argument-reader.ts";
import { openCollection } from "../elements/open-collection.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { READ } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";

const RANK = optionWord("rank");
const COUNT = optionWord("count");
const MAXLEN = optionWord("maxlen");
/** RANK must be within ±MAX_RANK, so that it can be negated. Redis does the same from 7.2 on. */
const MAX_RANK = 2n ** 63n - 1n;

interface PositionRequest {
  /** The number of the first match to return, counted from 1. A negative rank searches from the end of the list. */
  rank: number;
  /** How many matches to return, or 0 for all. If undefined, the reply is a single position instead of an array. */
  count: number | undefined;
  /** The maximum number of elements to compare, or 0 for no limit. */
  maxLength: number;
}

/** Parses the options from argument 3 on. Returns the request or an error text. */
function readOptions({ argv }: DataContext): PositionRequest | string {
  const request: PositionRequest = { rank: 1, count: undefined, maxLength: 0 };
  for (let i = 3; i < argv.count; i += 2) {
    if (i + 1 === argv.count) return ERRORS.syntax;
    const value = readInteger(argv, i + 1);
    if (isWord(argv, i, RANK)) {
      if (value === undefined) return ERRORS.notInteger;
      if (value === 0) return ERRORS.listRankZero;
      if (value < -MAX_RANK) return outsideRangeText(-MAX_RANK, MAX_RANK);
      request.rank = Number(value);
    } else if (isWord(argv, i, COUNT)) {
      if (value === undefined || value < 0) return ERRORS.countNegative;
      request.count = Number(value);
    } else if (isWord(argv, i, MAXLEN)) {
      if (value === undefined || value < 0) return ERRORS.listMaxlenNegative;
      request.maxLength = Number(value);
    } else return ERRORS.syntax;
  }
  return request;
}

function* executePosition(context: DataContext, list: List): Steps {
  const { argv, reply } = context;
  const request = readOptions(context);
  if (typeof request === "string") {
    reply.error(request);
    return;
  }
  if (!openCollection(context, list)) return;
  const found = yield* findPositions(list, request, { buf: argv.buf, start: argv.start(2), end: argv.end(2) });
  if (request.count !== undefined) {
    reply.array(found.length);
    for (const position of found) {
      reply.integer(position);
      if (isPauseDue()) yield;
    }
  } else if (found[0] === undefined) reply.nil();
  else reply.integer(found[0]);
}

function* findPositions(list: List, request: PositionRequest, wanted: BufferRange): Steps<number[]> {
  const { rank, count = 1, maxLength } = request;
  const found: number[] = [];
  let skipped = Math.abs(rank) - 1;
  yield* list.findEqual({ ...wanted, isFromEnd: rank < 0, maxCompared: maxLength || list.count() }, (position) => {
    if (skipped > 0) skipped--;
    else found.push(position);
    return count === 0 || found.length < count;
  });
  return found;
}

export const listPositionCommands = defineCommands("list", [
  {
    name: "lpos",
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: inSteps(() => new List(), executePosition),
    docs: "6.0.6 | O(N) where N is the number of elements compared | Returns the index of elements of a list that are equal to a value.",
  },
]);
