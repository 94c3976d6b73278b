/**
 * Formats a double as Redis 7.2 and later do, by the Grisu2 algorithm with 64-bit significands. The result always parses back to
 * the same double. JavaScript's own formatting cannot be used: it prints the shortest and closest digits, which differ from
 * Grisu2's for about one double in a thousand, such as 1e23.
 * Source: Loitsch, "Printing Floating-Point Numbers Quickly and Accurately with Integers", 2010.
 */

/** Whole numbers up to this size are printed with all their digits. */
const MAX_PLAIN_INTEGER = 2 ** 62;
/**
 * Fast path: a number with at most 3 decimals and 15 digits is formatted by JavaScript, because Grisu2 would give the same text.
 * The reason: such a decimal is the only one of its length that rounds to this double.
 * It is also too far from the rounding boundaries for Grisu2's error to matter.
 */
const SAFE_SCALE = 1000;
const MAX_SAFE_FRACTION = 1e12;

/** Grisu2 scales a number by one of POWER_COUNT powers of ten: 10^-348, 10^-340, 10^-332 and so on. */
const FIRST_POWER = -348;
const POWER_STEP = 8;
const POWER_COUNT = 87;
/** The allowed range for the number of fractional bits in a scaled significand. */
const MIN_POINT_BITS = 32;
const MAX_POINT_BITS = 60;
const HIDDEN_BIT = 1n << 52n;
const HALF = 1n << 63n;

/** `significand × 2^exponent`, with a significand of 64 bits. */
interface Binary {
  readonly significand: bigint;
  readonly exponent: number;
}

const bits = new DataView(new ArrayBuffer(8));
const scales = new Map<number, Binary>();
const TENS = Array.from({ length: 24 }, (_, power) => 10n ** BigInt(power));

/** Returns texts such as `9.9`, `1e-7` and `1e+30`. The special values are `inf`, `-inf`, `nan` and `-0`. */
export function formatShortestDouble(value: number): string {
  if (Number.isNaN(value)) return "nan";
  if (value < 0 || Object.is(value, -0)) return `-${formatShortestDouble(-value)}`;
  if (value === Number.POSITIVE_INFINITY) return "inf";
  if (Number.isSafeInteger(value)) return String(value);
  if (value < MAX_SAFE_FRACTION && Math.round(value * SAFE_SCALE) / SAFE_SCALE === value) return String(value);
  if (value <= MAX_PLAIN_INTEGER && Number.isInteger(value)) return String(BigInt(value));
  return layOut(findDigits(value));
}

/** `digits × 10^power`. */
interface Decimal {
  readonly digits: string;
  readonly power: number;
}

function layOut({ digits, power }: Decimal): string {
  const wholeCount = digits.length + power;
  const exponent = wholeCount - 1;
  if (power >= 0 && power < 8) return digits + "0".repeat(power);
  if (power < 0 && (power > -7 || Math.abs(exponent) < 4)) {
    if (wholeCount <= 0) return `0.${"0".repeat(-wholeCount)}${digits}`;
    return `${digits.slice(0, wholeCount)}.${digits.slice(wholeCount)}`;
  }
  const fraction = digits.length > 1 ? `.${digits.slice(1)}` : "";
  return `${digits[0]}${fraction}e${exponent < 0 ? "-" : "+"}${Math.abs(exponent)}`;
}

/**
 * Returns the digits that Grisu2 produces. It starts from the largest number that still rounds to `value`, and cuts off as many
 * digits as it can while that stays true. It then lowers the last digit to get closer to `value`.
 */
function findDigits(value: number): Decimal {
  const { upper, middle, lower, pointBits, scalePower } = scaleInterval(value);
  // JavaScript prints the shortest possible digits, so start the search at that length.
  const [shortest = "", exponent] = value.toExponential().split("e");
  for (let power = Number(exponent) - Math.max(0, shortest.length - 2); ; power--) {
    const place = power + scalePower;
    const factor = TENS[Math.max(0, -place)] as bigint;
    const unit = (TENS[Math.max(0, place)] as bigint) << pointBits;
    const width = (upper - lower) * factor;
    let digits = (upper * factor) / unit;
    let gap = upper * factor - digits * unit;
    if (place >= 0 ? gap > width : gap >= width) continue;
    const bestGap = (upper - middle) * factor;
    for (; gap + unit <= width && 2n * (bestGap - gap) > unit; gap += unit) digits--;
    return { digits: String(digits), power };
  }
}

/**
 * Returns `value` and the bounds of the real numbers that round to it, all multiplied by `10^scalePower`.
 * The multiplication is inexact, so each bound is moved inwards by one unit.
 */
function scaleInterval(value: number) {
  bits.setFloat64(0, value);
  const biased = bits.getUint16(0) >>> 4;
  const stored = bits.getBigUint64(0) & (HIDDEN_BIT - 1n);
  const significand = biased === 0 ? stored : stored | HIDDEN_BIT;
  const shift = biased === 0 ? 64 - significand.toString(2).length : 11;
  const exponent = Math.max(1, biased) - 1075 - shift;
  const middle = significand << BigInt(shift);
  const halfStep = 1n << BigInt(shift - 1);
  const scalePower = chooseScale(exponent);
  const scale = scaleOf(scalePower);
  const scaled = (number: bigint) => (number * scale.significand + HALF) >> 64n;
  return {
    upper: scaled(middle + halfStep) - 1n,
    middle: scaled(middle),
    lower: scaled(middle - (significand === HIDDEN_BIT ? halfStep >> 1n : halfStep)) + 1n,
    pointBits: BigInt(-(exponent + scale.exponent + 64)),
    scalePower,
  };
}

/**
 * Returns the power of ten by which Grisu2 scales the number. Sometimes two powers are valid, and they give different digits.
 * To match Redis, the search starts at Redis's estimate and takes the first valid power.
 */
function chooseScale(exponent: number): number {
  const estimate = Math.trunc(-(exponent + POWER_COUNT) * Math.log10(2));
  let power = FIRST_POWER + POWER_STEP * Math.max(0, Math.trunc((estimate - FIRST_POWER) / POWER_STEP));
  const pointBits = () => -(exponent + scaleOf(power).exponent + 64);
  while (pointBits() > MAX_POINT_BITS) power += POWER_STEP;
  while (pointBits() < MIN_POINT_BITS) power -= POWER_STEP;
  return power;
}

/** `10^power`, rounded to 64 bits. */
function scaleOf(power: number): Binary {
  let scale = scales.get(power);
  if (scale === undefined) {
    const pointBits = 1400;
    const whole = 10n ** BigInt(Math.abs(power));
    const exact = power >= 0 ? whole << BigInt(pointBits) : (1n << BigInt(pointBits)) / whole;
    const droppedBits = exact.toString(2).length - 64;
    scale = { significand: ((exact >> BigInt(droppedBits - 1)) + 1n) >> 1n, exponent: droppedBits - pointBits };
    scales.set(power, scale);
  }
  return scale;
}
