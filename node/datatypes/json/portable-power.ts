/**
 * Exponentiation that gives the same bits on every machine. JavaScript leaves the last digits of `Math.pow` to the engine, and a
 * follower that computed other digits would store another document.
 *
 * It computes exp(y · ln x) in fixed point with bigints, and rounds to the nearest double, ties to even.
 * Changing a result changes what a log entry stores: that needs a feature level.
 */

const FRACTION_BITS = 192n;
const ONE = 1n << FRACTION_BITS;
/**
 * The number of low bits in the fixed-point result that are unreliable: the exponent magnifies the error of ln x by up to 2^63.
 * They are rounded off first. A result exactly halfway between two doubles is then recognized as a tie, and is rounded to even.
 */
const NOISE_BITS = 80n;
const MANTISSA_BITS = 52n;
/** The smallest double is 2^-1074. */
const LOWEST_BIT = -1074n;
const INFINITY_BITS = 0x7ffn << MANTISSA_BITS;
/** e^800 and e^-800 lie beyond the range of doubles. */
const MAX_LOGARITHM = 800n * ONE;
const LN_2 = logarithm(2n * ONE);

const view = new DataView(new ArrayBuffer(8));

/** `base ** exponent` for finite arguments: NaN if it is not real, and an infinity if it is too large. */
export function power(base: number, exponent: number): number {
  if (exponent === 0) return 1;
  const isNegative = base < 0 || Object.is(base, -0);
  if (base < 0 && !Number.isInteger(exponent)) return Number.NaN;
  const magnitude = positivePower(Math.abs(base), exponent);
  return isNegative && Math.abs(exponent % 2) === 1 ? -magnitude : magnitude;
}

function positivePower(base: number, exponent: number): number {
  if (base === 0) return exponent > 0 ? 0 : Number.POSITIVE_INFINITY;
  const x = decompose(base);
  const y = decompose(Math.abs(exponent));
  const lnX = logarithm(x.mantissa << (FRACTION_BITS - MANTISSA_BITS)) + (x.scale + MANTISSA_BITS) * LN_2;
  const product = ((exponent < 0 ? -lnX : lnX) * y.mantissa) << y.scale;
  if (product > MAX_LOGARITHM) return Number.POSITIVE_INFINITY;
  if (product < -MAX_LOGARITHM) return 0;
  const rest = ((product % LN_2) + LN_2) % LN_2;
  return toDouble(exponential(rest), (product - rest) / LN_2);
}

/** A positive double as `mantissa * 2 ** scale`, with a mantissa of exactly 53 bits. */
function decompose(value: number): { mantissa: bigint; scale: bigint } {
  view.setFloat64(0, value);
  const bits = view.getBigUint64(0);
  const field = bits >> MANTISSA_BITS;
  const biased = field === 0n ? 0n : field - 1n;
  let mantissa = bits - (biased << MANTISSA_BITS);
  let scale = LOWEST_BIT + biased;
  for (; mantissa >> MANTISSA_BITS === 0n; scale--) mantissa <<= 1n;
  return { mantissa, scale };
}

/** ln x for x from 1 to 2, by the series of 2 · artanh((x − 1) / (x + 1)). */
function logarithm(x: bigint): bigint {
  const ratio = ((x - ONE) << FRACTION_BITS) / (x + ONE);
  const square = (ratio * ratio) >> FRACTION_BITS;
  let sum = 0n;
  for (let term = ratio, n = 1n; term > 0n; term = (term * square) >> FRACTION_BITS, n += 2n) sum += term / n;
  return 2n * sum;
}

/** e^x for x from 0 to ln 2, by its Taylor series. */
function exponential(x: bigint): bigint {
  let sum = 0n;
  for (let term = ONE, n = 1n; term > 0n; term = ((term * x) >> FRACTION_BITS) / n, n++) sum += term;
  return sum;
}

/** Returns the double nearest to `x * 2 ** scale`, for x from 1 to 2. */
function toDouble(x: bigint, scale: bigint): number {
  const lastBit = scale - MANTISSA_BITS > LOWEST_BIT ? scale - MANTISSA_BITS : LOWEST_BIT;
  const mantissa = roundOff(roundOff(x, NOISE_BITS), FRACTION_BITS - NOISE_BITS + lastBit - scale);
  // A double does not store the mantissa's leading 1. In this sum, that bit adds 1 to the exponent field, as intended.
  const bits = ((lastBit - LOWEST_BIT) << MANTISSA_BITS) + mantissa;
  view.setBigUint64(0, bits < INFINITY_BITS ? bits : INFINITY_BITS);
  return view.getFloat64(0);
}

/** Divides by `2 ** bitCount` and rounds, ties to even. */
function roundOff(value: bigint, bitCount: bigint): bigint {
  return (value + (1n << (bitCount - 1n)) - 1n + ((value >> bitCount) & 1n)) >> bitCount;
}
