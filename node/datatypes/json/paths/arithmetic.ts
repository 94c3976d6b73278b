/**
 * Arithmetic in JSON path expressions. An integer result that exceeds 64 bits becomes a double.
 * `undefined` means that an expression has no value, for example because an operand is not a number.
 */

import { unreachable } from "../../../base/assert.ts";
import { formatNumber, isInt64, readWideNumber } from "../text/numbers.ts";
import type { ArithmeticOperator, Value } from "./path.ts";
import { kindOf, makeValue } from "./values.ts";

/** A bigint is an integer, signed or unsigned, of 64 bits. A number is a double. */
export type Operand = bigint | number;

/** Returns the value as a number, or undefined if it has another type. */
export function readOperand(value: Value): Operand | undefined {
  // Read unsigned 64-bit integers exactly. As doubles, two different large ids could round to the same value and compare equal.
  return kindOf(value) === "number" ? readWideNumber(value.text, value.start, value.end) : undefined;
}

/** Converts a number to a JSON value. Returns undefined if `number` is undefined or not finite. */
export function makeNumber(number: Operand | undefined): Value | undefined {
  if (number === undefined || (typeof number === "number" && !Number.isFinite(number))) return undefined;
  return makeValue(formatNumber(number));
}

/** Applies an arithmetic operator. `/` always returns a double, even for integers. Dividing by zero returns NaN or an infinity. */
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

/** Implements the path functions abs(), ceiling() and floor(). The result has the operand's type, integer or double. */
export function round(name: "abs" | "ceiling" | "floor", number: Operand | undefined): Operand | undefined {
  if (number === undefined) return undefined;
  if (typeof number === "number")
    return name === "abs" ? Math.abs(number) : name === "floor" ? Math.floor(number) : Math.ceil(number);
  const result = name === "abs" && number < 0n ? -number : number;
  return isInt64(result) ? result : undefined;
}
