/** The relations of filters: equality, order, membership and size. */

import { unreachable } from "../../../base/assert.ts";
import { PAUSE_BYTES, type Steps } from "../../../base/steps.ts";
import { readOperand } from "./arithmetic.ts";
import { type Meter, OPERATION_COST } from "./meter.ts";
import type { Relation, Value } from "./path.ts";
import { Children, countChildren, DONE, PAUSE } from "./scanner.ts";
import { CHARACTER_COST, Characters, kindOf, NUMBER_COST, readBoolean, sizeOf } from "./values.ts";

function* hasSameBytes(one: Value, other: Value, meter: Meter): Steps<boolean> {
  const sizeBytes = one.end - one.start;
  if (sizeBytes !== other.end - other.start) return false;
  for (let at = 0; at < sizeBytes;) {
    const from = at;
    const stop = Math.min(sizeBytes, at + PAUSE_BYTES);
    while (at < stop && one.text[one.start + at] === other.text[other.start + at]) at++;
    if (meter.isDue(at - from)) yield;
    if (at < stop) return false;
  }
  return true;
}

function valueAt(text: Buffer, { start, end }: Children): Value {
  return { text, start, end };
}

function nameAt(text: Buffer, children: Children): Value {
  return { text, start: children.memberStart, end: children.start - 1 };
}

/** Compares two numbers or two strings, and returns a negative, zero or positive result. Returns NaN for any other pair. */
function* compare(one: Value, other: Value, meter: Meter): Steps<number> {
  const kind = kindOf(one);
  if (kind !== kindOf(other)) return Number.NaN;
  if (kind === "number") {
    if (meter.isDue(NUMBER_COST + one.end - one.start + other.end - other.start)) yield;
    const left = readOperand(one) as number | bigint;
    const right = readOperand(other) as number | bigint;
    // JavaScript compares a bigint with a number exactly.
    return left < right ? -1 : left > right ? 1 : 0;
  }
  if (kind !== "string") return Number.NaN;
  const left = new Characters(one);
  const right = new Characters(other);
  for (;;) {
    const code = left.next();
    const difference = code - right.next();
    if (difference !== 0 || code < 0) return difference;
    if (meter.isDue(2 * CHARACTER_COST)) yield;
  }
}

/** Deep equality. 1 equals 1.0, and the order of members does not matter. */
export function* isEqual(one: Value, other: Value, meter: Meter): Steps<boolean> {
  if (meter.isDue(OPERATION_COST)) yield;
  const kind = kindOf(one);
  if (kind !== kindOf(other)) return false;
  if (kind === "number") return (yield* compare(one, other, meter)) === 0;
  if (yield* hasSameBytes(one, other, meter)) return true;
  if (kind === "array") return yield* hasEqualElements(one, other, meter);
  return kind === "object" && (yield* hasEqualMembers(one, other, meter));
}

function* hasEqualElements(one: Value, other: Value, meter: Meter): Steps<boolean> {
  const left = new Children(one.text, one.start, meter);
  const right = new Children(other.text, other.start, meter);
  for (;;) {
    let leftStep = left.next();
    for (; leftStep === PAUSE; leftStep = left.next()) yield;
    let rightStep = right.next();
    for (; rightStep === PAUSE; rightStep = right.next()) yield;
    if (leftStep === DONE || rightStep === DONE) return leftStep === rightStep;
    if (!(yield* isEqual(valueAt(one.text, left), valueAt(other.text, right), meter))) return false;
  }
}

function* hasEqualMembers(one: Value, other: Value, meter: Meter): Steps<boolean> {
  const count = yield* countChildren(one.text, one.start, meter);
  if (count !== (yield* countChildren(other.text, other.start, meter))) return false;
  const left = new Children(one.text, one.start, meter);
  let right = new Children(other.text, other.start, meter);
  for (let step = left.next(); step !== DONE; step = left.next()) {
    if (step === PAUSE) {
      yield;
      continue;
    }
    // Find the member with the same name in `other`. Each search starts after the previous match, and wraps around.
    // If both objects list their members in the same order, the whole comparison thus takes one pass.
    for (let triedCount = 0; ;) {
      if (triedCount === count) return false;
      const rightStep = right.next();
      if (rightStep === PAUSE || meter.isDue(OPERATION_COST)) yield;
      if (rightStep === DONE) right = new Children(other.text, other.start, meter);
      if (rightStep === PAUSE || rightStep === DONE) continue;
      if (yield* hasSameBytes(nameAt(one.text, left), nameAt(other.text, right), meter)) break;
      triedCount++;
    }
    if (!(yield* isEqual(valueAt(one.text, left), valueAt(other.text, right), meter))) return false;
  }
  return true;
}

/** Whether the array has at least one element for which `test(element) === wanted`. */
function* hasElement(
  array: Value,
  { test, wanted }: { readonly test: (element: Value) => Steps<boolean>; readonly wanted: boolean },
  meter: Meter,
): Steps<boolean> {
  if (meter.isDue(OPERATION_COST)) yield;
  const children = new Children(array.text, array.start, meter);
  for (let step = children.next(); step !== DONE; step = children.next()) {
    if (step === PAUSE) yield;
    else if ((yield* test(valueAt(array.text, children))) === wanted) return true;
  }
  return false;
}

function contains(array: Value, value: Value, meter: Meter): Steps<boolean> {
  return hasElement(array, { test: (element) => isEqual(value, element, meter), wanted: true }, meter);
}

export function* isRelated(relation: Relation, [left, right]: readonly [Value, Value], meter: Meter): Steps<boolean> {
  if (meter.isDue(OPERATION_COST)) yield;
  switch (relation) {
    case "==":
      return yield* isEqual(left, right, meter);
    case "!=":
      return !(yield* isEqual(left, right, meter));
    case "<":
      return (yield* compare(left, right, meter)) < 0;
    case ">":
      return (yield* compare(left, right, meter)) > 0;
    case "<=":
    case ">=": {
      const kind = kindOf(left);
      if (kind === "boolean" || kind === "null") return yield* isEqual(left, right, meter);
      const order = yield* compare(left, right, meter);
      return relation === "<=" ? order <= 0 : order >= 0;
    }
    case "in":
      return kindOf(right) === "array" && (yield* contains(right, left, meter));
    case "subsetof":
    case "anyof":
    case "noneof": {
      if (kindOf(left) !== "array" || kindOf(right) !== "array") return false;
      const test = (element: Value): Steps<boolean> => contains(right, element, meter);
      const isFound = yield* hasElement(left, { test, wanted: relation !== "subsetof" }, meter);
      return isFound === (relation === "anyof");
    }
    case "sizeof": {
      if (meter.isDue(NUMBER_COST)) yield;
      const wanted = readOperand(right);
      return wanted !== undefined && (yield* sizeOf(left, meter)) === Math.trunc(Number(wanted));
    }
    case "empty": {
      const kind = kindOf(left);
      const hasSize = kind === "string" || kind === "array" || kind === "object";
      return hasSize && (left.end - left.start === 2) === readBoolean(right);
    }
    default:
      return unreachable(relation);
  }
}
