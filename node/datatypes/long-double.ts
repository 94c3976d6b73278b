/**
 * The 80-bit long double of x86-64, with which Redis computes INCRBYFLOAT and HINCRBYFLOAT: 64 bits of mantissa, rounded to
 * nearest even. Exact arithmetic on bigints, so that every replica gets the same digits on any machine.
 *
 * A value is `mantissa × 2^exponent` with |mantissa| ≤ 2^64. The parser accepts the syntax of C's strtold, including hexadecimal.
 * It refuses an empty text, a leading space, `nan`, overflow, and underflow to zero.
 */

const MANTISSA_BITS = 64;
/** 2^-16445 is the smallest positive value. */
const MIN_EXPONENT = -16445;
/** Values are below 2^16384. */
const MAX_BITS = 16384;
/** A number whose decimal exponent is beyond this always overflows or underflows, so it is refused without being computed. */
const MAX_DECIMAL_MAGNITUDE = 5000;
/** Redis reads at most this much text as a long double. */
const MAX_TEXT_CHARS = 5 * 1024 - 1;
const FRACTION_DIGITS = 17;
const TEXT = /^([+-]?)(?:(\d+)(?:\.(\d*))?|\.(\d+))(?:e([+-]?\d+))?$/i;
const HEXADECIMAL = /^([+-]?)0x(?:([0-9a-f]+)(?:\.([0-9a-f]*))?|\.([0-9a-f]+))(?:p([+-]?\d+))?$/i;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;

export interface LongDouble {
  readonly mantissa: bigint;
  /** The number's value is `mantissa * 2 ** exponent`. For an infinite number, `exponent` is Infinity. */
  readonly exponent: number;
}

/** Parses a long double. Returns undefined if the text is invalid or out of range. */
export function parseLongDouble(text: string): LongDouble | undefined {
  if (text.length > MAX_TEXT_CHARS) return undefined;
  const infinite = INFINITE.exec(text);
  if (infinite) return { mantissa: infinite[1] === "-" ? -1n : 1n, exponent: Number.POSITIVE_INFINITY };
  const match = TEXT.exec(text);
  if (!match) return parseHexadecimal(text);
  const [, sign, whole = "", fraction = match[4] ?? "", , power = "0"] = match;
  const digits = BigInt(whole + fraction);
  if (digits === 0n) return { mantissa: 0n, exponent: 0 };
  const scale = Number(power) - fraction.length;
  const magnitude = scale + digits.toString().length;
  if (Math.abs(magnitude) > MAX_DECIMAL_MAGNITUDE) return undefined;
  return withSign(sign, scale >= 0 ? round(digits * 10n ** BigInt(scale), 1n) : round(digits, 10n ** BigInt(-scale)));
}

function parseHexadecimal(text: string): LongDouble | undefined {
  const match = HEXADECIMAL.exec(text);
  if (!match) return undefined;
  const [, sign, whole = "", fraction = match[4] ?? "", , power = "0"] = match;
  const digits = BigInt(`0x${whole}${fraction}`);
  if (digits === 0n) return { mantissa: 0n, exponent: 0 };
  const scale = Number(power) - 4 * fraction.length;
  if (Math.abs(scale + bitLength(digits)) > 2 * MAX_BITS) return undefined;
  return withSign(sign, scale >= 0 ? round(digits << BigInt(scale), 1n) : round(digits, 1n << BigInt(-scale)));
}

/** Applies `sign` to a rounded value. Returns undefined if the value overflowed, or underflowed to zero. */
function withSign(sign: string | undefined, value: LongDouble): LongDouble | undefined {
  if (value.mantissa === 0n || !Number.isFinite(value.exponent)) return undefined;
  return sign === "-" ? { mantissa: -value.mantissa, exponent: value.exponent } : value;
}

/** Returns the rounded sum, or undefined if it is not finite. */
export function addLongDoubles(one: LongDouble, other: LongDouble): LongDouble | undefined {
  if (!Number.isFinite(one.exponent) || !Number.isFinite(other.exponent)) return undefined;
  const exponent = Math.min(one.exponent, other.exponent);
  const sum = (one.mantissa << BigInt(one.exponent - exponent)) + (other.mantissa << BigInt(other.exponent - exponent));
  const size = sum < 0n ? -sum : sum;
  const value = exponent >= 0 ? round(size << BigInt(exponent), 1n) : round(size, 1n << BigInt(-exponent));
  if (!Number.isFinite(value.exponent)) return undefined;
  return sum < 0n ? { mantissa: -value.mantissa, exponent: value.exponent } : value;
}

/** Formats a finite value like C's `%.17Lf`, and removes trailing zeros. The text never has an exponent. */
export function formatLongDouble(value: LongDouble): string {
  const isNegative = value.mantissa < 0n;
  const scaled = (isNegative ? -value.mantissa : value.mantissa) * 10n ** BigInt(FRACTION_DIGITS);
  const units =
    value.exponent >= 0 ? scaled << BigInt(value.exponent) : divideToEven(scaled, 1n << BigInt(-value.exponent));
  const digits = units.toString().padStart(FRACTION_DIGITS + 1, "0");
  const text = `${digits.slice(0, -FRACTION_DIGITS)}.${digits.slice(-FRACTION_DIGITS)}`.replace(/\.?0+$/, "");
  return isNegative && text !== "0" ? `-${text}` : text;
}

/** Returns the long double nearest to `numerator / denominator`, which must not be negative. */
function round(numerator: bigint, denominator: bigint): LongDouble {
  if (numerator === 0n) return { mantissa: 0n, exponent: 0 };
  let exponent = Math.max(bitLength(numerator) - bitLength(denominator) - MANTISSA_BITS, MIN_EXPONENT);
  let mantissa = divideScaled(numerator, denominator, exponent);
  if (bitLength(mantissa) > MANTISSA_BITS) mantissa = divideScaled(numerator, denominator, ++exponent);
  if (bitLength(mantissa) + exponent > MAX_BITS) exponent = Number.POSITIVE_INFINITY;
  return { mantissa, exponent };
}

function divideScaled(numerator: bigint, denominator: bigint, exponent: number): bigint {
  if (exponent >= 0) return divideToEven(numerator, denominator << BigInt(exponent));
  return divideToEven(numerator << BigInt(-exponent), denominator);
}

function divideToEven(numerator: bigint, denominator: bigint): bigint {
  const quotient = numerator / denominator;
  const twice = 2n * (numerator % denominator);
  const isUp = twice > denominator || (twice === denominator && (quotient & 1n) === 1n);
  return isUp ? quotient + 1n : quotient;
}

function bitLength(value: bigint): number {
  return value === 0n ? 0 : value.toString(2).length;
}
