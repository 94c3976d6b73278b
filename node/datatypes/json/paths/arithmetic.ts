/** The numbers of path expressions. An integer result that exceeds 64 bits becomes a double. Undefined stands for "nothing". */

import { unreachable } from "../../../base/assert.ts";
import { formatNumber, isInt64, readWideNumber } from "../text/numbers.ts";
import type { ArithmeticOperator, Value } from "./path.ts";
import { kindOf, makeValue } from "./values.ts";

/** A bigint is an integer, signed or unsigned, of 64 bits. A number is a double. */
export type Operand = bigint | number;

/** Returns the value as a number, or undefined if it has another type. */
export function readOperand(value: Value): Operand | undefined {
  // Unsigned identifiers must not compare equal just because they round to the same double.
  return kindOf(value) === "number" ? readWideNumber(value.text, value.start, value.end) : undefined;
}

/** Converts a number to a JSON value. Returns undefined if `number` is undefined or not finite. */
export function makeNumber(number: Operand | undefined): Value | undefined {
  if (number === undefined || (typeof number === "number" && !Number.isFinite(number))) return undefined;
  return makeValue(formatNumber(number));
}

/** Division always gives a double. Dividing by zero gives a result that is not finite. */
export function calculate(operator: ArithmeticOperator, one: Operand, other: Operand): Operand {
  if (typeof one === "bigint" && typeof other === "bigint" && operator !== "/") {
    if (operator === "%" && other === 0n) return Number.NaN;
    const exact =
      operator === "+" ? one + other : operator === "-" ? one - other : operator === "*" ? one * other : one % other;
    return isInt64(exact) ? exact : Number(exact);
  }
  const [left, right] = [Number(one), Number(other)];
  switch (operator) {
    case "+":
      return left + right;
    case "-":
      return left - right;
    case "*":
      return left * right;
    case "/":
      return left / right;
    case "%":
      return left % right;
    default:
      return unreachable(operator);
  }
}

/** An integer stays an integer, and a double stays a double. */
export function round(name: "abs" | "ceiling" | "floor", number: Operand | undefined): Operand | undefined {
  if (number === undefined) return undefined;
  if (typeof number === "number")
    return name === "abs" ? Math.abs(number) : name === "floor" ? Math.floor(number) : Math.ceil(number);
  const result = name === "abs" && number < 0n ? -number : number;
  return isInt64(result) ? result : undefined;
}
