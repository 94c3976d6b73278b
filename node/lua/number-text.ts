/** Formats numbers as C's `printf` does on a 64-bit machine. Source: ISO C, "The fprintf function". */

import { toInt64, toUint64 } from "./arguments.ts";

/**
 * A number is printed with this many fraction digits to see whether it lies exactly halfway
 * between two roundings, or only nearly.
 */
const MANY_DIGITS = 60;

/** Formats a number like `%.{precision}g`. The precision must be at most 15. */
export function formatGeneral(value: number, precision: number): string {
  if (Number.isNaN(value)) return "nan";
  if (value < 0 || Object.is(value, -0)) return `-${formatGeneral(-value, precision)}`;
  if (value === Number.POSITIVE_INFINITY) return "inf";
  if (Number.isInteger(value) && value < 10 ** precision) return String(value);
  const [mantissa = "", power = ""] = roundHalfToEven(value, precision).split("e");
  const exponent = Number(power);
  if (exponent >= -4 && exponent < precision) return String(Number(`${mantissa}e${power}`));
  return `${Number(mantissa)}e${power.charAt(0)}${power.slice(1).padStart(2, "0")}`;
}

/** Like `toExponential`, but rounds a tie to even, as C does. JavaScript rounds a tie up. */
function roundHalfToEven(value: number, precision: number): string {
  const exact = value.toExponential(MANY_DIGITS);
  const kept = exact.slice(0, precision + 1);
  const isTieAtEven = /^50*e/.test(exact.slice(precision + 1)) && /[02468]\.?$/.test(kept);
  return isTieAtEven ? kept + exact.slice(exact.indexOf("e")) : value.toExponential(precision - 1);
}

export interface IntegerFormat {
  readonly flags: string;
  readonly width: number;
  readonly precision: number | undefined;
  /** One of `diouxX`. */
  readonly conversion: string;
}

export function formatInteger(value: number, { flags, width, precision, conversion }: IntegerFormat): string {
  const isSigned = "di".includes(conversion);
  const whole = isSigned ? toInt64(value) : toUint64(value);
  const radix = conversion === "o" ? 8 : "xX".includes(conversion) ? 16 : 10;
  const isEmpty = whole === 0n && precision === 0;
  let digits = isEmpty ? "" : (whole < 0 ? -whole : whole).toString(radix).padStart(precision ?? 0, "0");
  let prefix = "";
  if (isSigned) prefix = whole < 0 ? "-" : (["+", " "].find((flag) => flags.includes(flag)) ?? "");
  else if (flags.includes("#") && radix === 16 && whole !== 0n) prefix = "0x";
  else if (flags.includes("#") && radix === 8 && !digits.startsWith("0")) prefix = "0";
  const isLeft = flags.includes("-");
  if (flags.includes("0") && !isLeft && precision === undefined) digits = digits.padStart(width - prefix.length, "0");
  const text = conversion === "X" ? (prefix + digits).toUpperCase() : prefix + digits;
  return isLeft ? text.padEnd(width) : text.padStart(width);
}
