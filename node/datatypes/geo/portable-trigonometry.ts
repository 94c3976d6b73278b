/**
 * Sine, cosine and arcsine that give bit-identical results on every machine. The last digits of `Math.sin` and its relatives
 * depend on the JavaScript engine, so replicas that used them could store different distances and members.
 * This file uses only +, −, ×, ÷ and the square root, which IEEE 754 defines exactly.
 *
 * Each function starts from a precomputed angle, and carries its largest terms as pairs of doubles for extra precision.
 * The result is nearly always the double nearest to the true value.
 * Any change to a result needs a new feature level, because replaying the log would then store different data.
 * Source of the exact sums and products: Dekker, "A floating-point technique for extending the available precision" (1971).
 */

import { assert } from "../../base/assert.ts";

/** Sines and cosines are precomputed for the angles `index / STEPS` radians. LAST_INDEX gives an angle just beyond π/2. */
const STEPS = 128;
const LAST_INDEX = 202;
const HALF_PI = Math.PI / 2;
/** The rounding error of `HALF_PI`: the exact π/2 minus `HALF_PI`. */
const HALF_PI_REST = 6.123233995736766e-17;
/** The factor 2^27 + 1 of Veltkamp's method, which splits a double into two halves that multiply without rounding. */
const SPLITTER = 134_217_729;
/** The value 1 in the fixed-point arithmetic that computes the table. */
const ONE = 1n << 160n;

/** Four doubles per angle: the sine, its rounding error, the cosine, and its rounding error. */
const table = makeTable();

function makeTable(): Float64Array {
  const series = [0n, 0n, 0n, 0n];
  for (let power = 0, term = ONE; term > 0n; term /= BigInt(STEPS * ++power)) {
    series[power % 4] = (series[power % 4] as bigint) + term;
  }
  const [even = 0n, odd = 0n, negativeEven = 0n, negativeOdd = 0n] = series;
  const [stepSine, stepCosine] = [odd - negativeOdd, even - negativeEven];
  const numbers: number[] = [];
  let [sin, cos] = [0n, ONE];
  for (let index = 0; index <= LAST_INDEX; index++) {
    for (const value of [sin, cos]) {
      const rounded = Number(value);
      numbers.push(rounded / Number(ONE), Number(value - BigInt(rounded)) / Number(ONE));
    }
    [sin, cos] = [(sin * stepCosine + cos * stepSine) / ONE, (cos * stepCosine - sin * stepSine) / ONE];
  }
  return Float64Array.from(numbers);
}

/** The sine of an angle from −π to π. */
export function sine(radians: number): number {
  const size = Math.abs(radians);
  assert(size <= Math.PI, "an angle lies within half a turn");
  const value = size <= HALF_PI ? sineOfSum(size, 0) : sineOfSum(Math.PI - size, 2 * HALF_PI_REST);
  return radians < 0 ? -value : value;
}

/** The cosine of an angle from −π to π. */
export function cosine(radians: number): number {
  const size = Math.abs(radians);
  assert(size <= Math.PI, "an angle lies within half a turn");
  const rest = sumError(HALF_PI, -size) + HALF_PI_REST;
  return size <= HALF_PI ? sineOfSum(HALF_PI - size, rest) : -sineOfSum(size - HALF_PI, -rest);
}

/** Returns the arcsine, from 0 to π/2, of a value from 0 to 1. */
export function arcsine(value: number): number {
  assert(value >= 0 && value <= 1, "a sine lies between 0 and 1");
  const index = findAngleBelow(value);
  if (index === 0) return value + arcsineExcess(value);
  const square = value * value;
  const complement = 1 - square;
  const complementRest = sumError(1, -square) - productError(value, value);
  const root = Math.sqrt(complement + complementRest);
  const rootRest = root && (complement - root * root - productError(root, root) + complementRest) / (2 * root);
  // Find the small difference between the result and the table's angle, by sin(a − b) = sin a × cos b − cos a × sin b.
  // `value` and `root` are the sine and the cosine of the result.
  const sin = table[4 * index] as number;
  const cos = table[4 * index + 2] as number;
  const small = value * cos - root * sin;
  const roundings = sumError(value * cos, -(root * sin)) + productError(value, cos) - productError(root, sin);
  const rests = value * (table[4 * index + 3] as number) - root * (table[4 * index + 1] as number) - rootRest * sin;
  const angle = index / STEPS;
  return angle + small + (sumError(angle, small) + roundings + rests + arcsineExcess(small));
}

/** Returns the sine of `angle + rest`. `angle` is from 0 to π/2, and `rest` is a correction smaller than the last digit of π. */
function sineOfSum(angle: number, rest: number): number {
  const index = Math.floor(angle * STEPS + 0.5);
  const offset = angle - index / STEPS;
  const sin = table[4 * index] as number;
  const cos = table[4 * index + 2] as number;
  const whole = offset + rest;
  const square = whole * whole;
  const sineExcess = whole * square * (-1 / 6 + square * (1 / 120 - square / 5040));
  const cosineExcess = square * (-1 / 2 + square * (1 / 24 - square / 720));
  const rise = cos * offset;
  const roundings = sumError(sin, rise) + productError(cos, offset);
  const rests = (table[4 * index + 1] as number) + (table[4 * index + 3] as number) * offset + cos * rest;
  return sin + rise + (roundings + rests + cos * sineExcess + sin * cosineExcess);
}

/** Returns arcsin(x) − x by its Taylor series. It is accurate only for a small x, up to about 1 / STEPS. */
function arcsineExcess(x: number): number {
  const square = x * x;
  return x * square * (1 / 6 + square * (3 / 40 + square * (15 / 336 + (square * 105) / 3456)));
}

/** Returns the index of the largest tabulated angle, up to π/2, whose sine is at most `value`. */
function findAngleBelow(value: number): number {
  let low = 0;
  for (let high = LAST_INDEX; high - low > 1;) {
    const middle = (low + high) >>> 1;
    if ((table[4 * middle] as number) <= value) low = middle;
    else high = middle;
  }
  return low;
}

/** Returns the rounding error of `a + b`. */
function sumError(a: number, b: number): number {
  const sum = a + b;
  const share = sum - a;
  return a - (sum - share) + (b - share);
}

/** Returns the rounding error of `a × b`. */
function productError(a: number, b: number): number {
  const aHigh = SPLITTER * a - (SPLITTER * a - a);
  const bHigh = SPLITTER * b - (SPLITTER * b - b);
  const aLow = a - aHigh;
  const bLow = b - bHigh;
  return aHigh * bHigh - a * b + aHigh * bLow + aLow * bHigh + aLow * bLow;
}
