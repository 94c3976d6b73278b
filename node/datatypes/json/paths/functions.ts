/**
 * The functions of JSON path expressions, except match() and search(). Each operand and each result is a list of values.
 * An empty list means "no value". It results from a missing member, an operand of the wrong type, or a wrong number of operands.
 */

import { unreachable } from "../../../base/assert.ts";
import type { Steps } from "../../../base/steps.ts";
import { calculate, makeNumber, type Operand, readOperand, round } from "./arithmetic.ts";
import { type Meter, OPERATION_COST } from "./meter.ts";
import type { FunctionName, Value } from "./path.ts";
import { Children, countChildren, DONE, PAUSE, skipValue } from "./scanner.ts";
import { joinPieces, kindOf, listChildren, makeArray, makeValue, NUMBER_COST, sizeOf } from "./values.ts";

type PlainName = Exclude<FunctionName, "match" | "search">;
type Aggregate = "min" | "max" | "sum" | "avg" | "stddev";
type Operands = readonly (readonly Value[])[];

const QUOTE = makeValue('"');

function only(values: readonly Value[] | undefined): Value | undefined {
  return values?.length === 1 ? values[0] : undefined;
}

export function* callFunction(
  { name, givesDouble }: { readonly name: PlainName; readonly givesDouble: boolean },
  operands: Operands,
  meter: Meter,
): Steps<readonly Value[]> {
  const [subjects] = operands;
  if (subjects === undefined) return [];
  if (name === "concat") return yield* concatenate(operands, meter);
  if (name === "append") return yield* append(subjects, operands.slice(1), meter);
  if (operands.length !== (name === "index" ? 2 : 1)) return [];
  if (name === "count") return [makeValue(String(subjects.length))];
  if (name === "value") return subjects.length === 1 ? subjects : [];
  const results: Value[] = [];
  for (const subject of subjects) {
    if (meter.isDue(2 * NUMBER_COST)) yield;
    if (name === "keys") {
      for (const key of kindOf(subject) === "object" ? yield* listChildren(subject, meter) : []) {
        results.push(key);
        if (meter.isDue(8)) yield;
      }
      continue;
    }
    const result = yield* apply(name, { subject, index: only(operands[1]), givesDouble }, meter);
    if (result === undefined) continue;
    meter.hold(2);
    results.push(result);
  }
  return results;
}

function* apply(
  name: Exclude<PlainName, "concat" | "append" | "count" | "value" | "keys">,
  {
    subject,
    index,
    givesDouble,
  }: { readonly subject: Value; readonly index: Value | undefined; readonly givesDouble: boolean },
  meter: Meter,
): Steps<Value | undefined> {
  switch (name) {
    case "length": {
      const size = yield* sizeOf(subject, meter);
      return size === undefined ? undefined : makeValue(String(size));
    }
    case "abs":
    case "ceiling":
    case "floor":
      return makeNumber(round(name, readOperand(subject)));
    case "first":
    case "last":
      return yield* elementAt(subject, name === "first" ? 0 : -1, meter);
    case "index": {
      const position = index === undefined ? undefined : readOperand(index);
      return position === undefined ? undefined : yield* elementAt(subject, Math.trunc(Number(position)), meter);
    }
    case "min":
    case "max":
    case "sum":
    case "avg":
    case "stddev": {
      const result = kindOf(subject) === "array" ? yield* aggregate(name, subject, meter) : undefined;
      return makeNumber(givesDouble && result !== undefined ? Number(result) : result);
    }
    default:
      return unreachable(name);
  }
}

function* elementAt(array: Value, index: number, meter: Meter): Steps<Value | undefined> {
  if (kindOf(array) !== "array") return undefined;
  const { text } = array;
  const position = index < 0 ? index + (yield* countChildren(text, array.start, meter)) : index;
  const children = new Children(text, array.start, meter);
  let step = children.seek(position);
  for (; step === PAUSE; step = children.seek(position)) yield;
  return step === DONE
    ? undefined
    : { text, start: children.start, end: yield* skipValue(text, children.start, meter) };
}

function* aggregate(name: Aggregate, { text, start }: Value, meter: Meter): Steps<Operand | undefined> {
  let result: Operand | undefined;
  // Welford's method gives the variance in one pass.
  let mean = 0;
  let squares = 0;
  const children = new Children(text, start, meter);
  for (let step = children.next(); step !== DONE; step = children.next()) {
    if (step === PAUSE || meter.isDue(NUMBER_COST)) yield;
    if (step === PAUSE) continue;
    const number = readOperand({ text, start: children.start, end: children.end });
    if (number === undefined) return undefined;
    if (result === undefined) result = number;
    else if (name === "min") result = number < result ? number : result;
    else if (name === "max") result = number > result ? number : result;
    else result = calculate("+", result, number);
    const distance = Number(number) - mean;
    mean += distance / (children.index + 1);
    squares += distance * (Number(number) - mean);
  }
  if (result === undefined) return undefined;
  const count = children.index + 1;
  return name === "avg" ? Number(result) / count : name === "stddev" ? Math.sqrt(squares / count) : result;
}

function* concatenate(operands: Operands, meter: Meter): Steps<Value[]> {
  const pieces: Value[] = [];
  for (const operand of operands) {
    const value = only(operand);
    if (value === undefined || kindOf(value) !== "string") return [];
    pieces.push({ text: value.text, start: value.start + 1, end: value.end - 1 });
  }
  return [yield* joinPieces(pieces, { around: [QUOTE, QUOTE] }, meter)];
}

/**
 * Implements the path function append(). Returns `subjects`, followed by one value for each argument in `additions`.
 * If `subjects` is a single array, its elements are used instead. Appending 3 to `[1,2]` thus gives the values 1, 2 and 3.
 */
function* append(subjects: readonly Value[], additions: Operands, meter: Meter): Steps<Value[]> {
  if (additions.length === 0 || additions.some((addition) => addition.length === 0)) return [];
  const single = only(subjects);
  let results: Value[] = [];
  if (single !== undefined && kindOf(single) === "array") results = yield* listChildren(single, meter);
  else {
    meter.hold(subjects.length);
    for (const subject of subjects) {
      results.push(subject);
      if (meter.isDue(OPERATION_COST)) yield;
    }
  }
  for (const addition of additions) results.push(only(addition) ?? (yield* makeArray(addition, meter)));
  return results;
}
