/**
 * Arithmetic on JSON numbers. Two integers give an exact integer, which must fit 64 bits, signed or unsigned.
 * If either operand is a double, so is the result, which must be finite. Changing these rules needs a new feature level.
 */

import { power } from "./portable-power.ts";
import { JsonFault } from "./text/fault.ts";
import { isInt64, type JsonNumber } from "./text/numbers.ts";

export type Arithmetic = (value: JsonNumber, operand: JsonNumber) => JsonNumber | JsonFault;

export const OVERFLOW = new JsonFault("numeric overflow");
const NOT_A_NUMBER = new JsonFault("result is not a number");
const INFINITE = new JsonFault("result is not a number: numeric overflow");

export const add: Arithmetic = (value, operand) =>
  typeof value === "bigint" && typeof operand === "bigint"
    ? checkInteger(value + operand)
    : checkDouble(Number(value) + Number(operand));

export const multiply: Arithmetic = (value, operand) =>
  typeof value === "bigint" && typeof operand === "bigint"
    ? checkInteger(value * operand)
    : checkDouble(Number(value) * Number(operand));

export const raise: Arithmetic = (value, exponent) => {
  if (typeof value !== "bigint" || typeof exponent !== "bigint") {
    return checkDouble(power(Number(value), Number(exponent)));
  }
  if (exponent < 0n) return OVERFLOW;
  // Cap the exponent but keep its parity. From 64 on, every base overflows except -1, 0 and 1, for which only the parity matters.
  return checkInteger(value ** (exponent > 64n ? 64n + (exponent & 1n) : exponent));
};

function checkInteger(result: bigint): bigint | JsonFault {
  return isInt64(result) || BigInt.asUintN(64, result) === result ? result : OVERFLOW;
}

function checkDouble(result: number): number | JsonFault {
  return Number.isFinite(result) ? result : Number.isNaN(result) ? NOT_A_NUMBER : INFINITE;
}
