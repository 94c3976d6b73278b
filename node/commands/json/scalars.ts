/** The JSON commands that change a number, a string or a boolean. */

import { isPauseDue, PAUSE_BYTES, type Steps } from "../../base/steps.ts";
import { type Arithmetic, OVERFLOW, raise } from "../../datatypes/json/arithmetic.ts";
import type { Match } from "../../datatypes/json/paths/find-matches.ts";
import { kindAt } from "../../datatypes/json/paths/scanner.ts";
import { replaceValue } from "../../datatypes/json/splice.ts";
import { JsonFault } from "../../datatypes/json/text/fault.ts";
import {
  formatNumber,
  isInt64,
  type JsonNumber,
  readNumber,
  readWideNumber,
} from "../../datatypes/json/text/numbers.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";
import {
  editEach,
  type Operation,
  type Outcome,
  openTarget,
  refuse,
  replyEach,
  replyInteger,
  replyResults,
  type Target,
} from "./each-match.ts";
import { measureString } from "./inspection.ts";
import { readJsonArgument } from "./open-document.ts";
import { replyNativeNumber } from "./value-reply.ts";

const TRUE = Buffer.from("true");
const FALSE = Buffer.from("false");
const NOT_A_NUMBER = "ERR the operand must be a JSON number";
const NOT_A_STRING = "ERR the value to append must be a JSON string, with its double quotes";

/** Returns the implementation of JSON.NUMINCRBY, JSON.NUMMULTBY or JSON.NUMPOWBY, depending on `arithmetic`. */
export function calculating(arithmetic: Arithmetic): (context: DataContext, record: LiveRecord) => Steps {
  const costBytes = arithmetic === raise ? PAUSE_BYTES / 2 : 0;
  return function* (context, record) {
    const target = openTarget(context, record);
    const argument = target && (yield* readJsonArgument(context, 3));
    if (target === undefined || argument === undefined) return;
    if (kindAt(argument.text, 0) !== "number") return refuse(context, NOT_A_NUMBER);
    const isCorrected = hasReplayRule(levelOf(context), "jsonCorrections");
    const read = isCorrected ? readWideNumber : readNumber;
    const operand = read(argument.text, 0, argument.text.length);
    const operation: Operation<JsonNumber> = {
      kind: "number",
      *apply(text, match, edits) {
        if (isPauseDue(costBytes + match.end - match.start)) yield;
        const value = read(text, match.start, match.end);
        const result = calculate(arithmetic, [value, operand], isCorrected && isElement(match));
        if (result instanceof JsonFault || Object.is(result, value)) return result;
        edits.push(replaceValue(match, Buffer.from(formatNumber(result), "latin1")));
        return result;
      },
      reply: replyNumber,
    };
    yield* editEach(target, operation, replyNumbers);
  };
}

/**
 * Applies `arithmetic` with Redis's rules for integer overflow:
 * - For an array element, the result may be any signed or unsigned 64-bit integer.
 * - Elsewhere, if both inputs fit a signed integer, the result must fit one too.
 * - Elsewhere, if an input is above the signed range, a result beyond 64 bits becomes a double.
 */
function calculate(
  arithmetic: Arithmetic,
  [value, operand]: readonly [JsonNumber, JsonNumber],
  isInArray: boolean,
): JsonNumber | JsonFault {
  const result = arithmetic(value, operand);
  if (isInArray) return result;
  if (!isUnsigned(value) && !isUnsigned(operand)) return isUnsigned(result) ? OVERFLOW : result;
  return result === OVERFLOW ? arithmetic(Number(value), Number(operand)) : result;
}

/** True for an integer beyond the signed range. */
function isUnsigned(number: JsonNumber | JsonFault): boolean {
  return typeof number === "bigint" && !isInt64(number);
}

function isElement({ depth, start, memberStart }: Match): boolean {
  return depth > 0 && memberStart === start;
}

function replyNumber(reply: ReplyWriter, value: JsonNumber): void {
  if (reply.protocol === 2) reply.bulkText(formatNumber(value));
  else replyNativeNumber(reply, value);
}

/** Writes the results as JSON text in RESP2. In RESP3 it writes an array of numbers, even for a legacy path. */
function replyNumbers(target: Target, outcome: Outcome<JsonNumber>, operation: Operation<JsonNumber>): Steps {
  const { reply } = target.context;
  if (reply.protocol === 3) return replyEach(reply, outcome.results, operation);
  return target.path.isLegacy ? replyResults(target, outcome, operation) : replyAsText(reply, outcome.results);
}

function* replyAsText(reply: ReplyWriter, results: readonly (JsonNumber | undefined)[]): Steps {
  const parts: Buffer[] = [];
  let sizeBytes = 0;
  let part = "[";
  let separator = "";
  for (const result of results) {
    part += separator + (result === undefined ? "null" : formatNumber(result));
    separator = ",";
    if (!isPauseDue()) continue;
    parts.push(Buffer.from(part, "latin1"));
    sizeBytes += part.length;
    part = "";
    yield;
  }
  if (parts.length === 0) return reply.bulkText(`${part}]`);
  parts.push(Buffer.from(`${part}]`, "latin1"));
  reply.bulkBegin(sizeBytes + part.length + 1);
  for (const bytes of parts) {
    reply.raw(bytes);
    if (isPauseDue()) yield;
  }
  reply.bulkEnd();
}

export function* executeStrappend(context: DataContext, record: LiveRecord): Steps {
  const { count } = context.argv;
  const target = openTarget(context, record, { pathIndex: count === 3 ? count : 2 });
  const suffix = target && (yield* readJsonArgument(context, count - 1))?.text;
  if (target === undefined || suffix === undefined) return;
  if (kindAt(suffix, 0) !== "string") return refuse(context, NOT_A_STRING);
  const addedBytes = yield* measureString(suffix, 0, suffix.length);
  const pieces = [suffix.subarray(1, -1)];
  yield* editEach(target, {
    kind: "string",
    *apply(text, { start, end }, edits) {
      if (addedBytes > 0) edits.push({ start: end - 1, end: end - 1, pieces });
      return addedBytes + (yield* measureString(text, start, end));
    },
    reply: replyInteger,
  });
}

export function* executeToggle(context: DataContext, record: LiveRecord): Steps {
  const target = openTarget(context, record);
  if (target === undefined) return;
  yield* editEach<boolean>(target, {
    kind: "boolean",
    *apply(text, match, edits) {
      if (isPauseDue()) yield;
      const value = text[match.start] !== TRUE[0];
      edits.push(replaceValue(match, value ? TRUE : FALSE));
      return value;
    },
    reply: (reply, value) => (target.path.isLegacy ? reply.bulk(value ? TRUE : FALSE) : reply.integer(Number(value))),
  });
}
