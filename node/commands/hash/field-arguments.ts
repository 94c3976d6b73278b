/**
 * Parses the arguments of the hash commands that take `FIELDS count field…`.
 * For invalid arguments, a parser returns an error text.
 * - The HEXPIRE family follows Redis 7.4, in its error texts and its fixed order of arguments.
 * - HGETEX and HSETEX follow Redis 8, which also allows options after the fields.
 */

import type { Argv } from "../../base/argv.ts";
import {
  type ExpireCondition,
  MILLISECONDS,
  SECONDS,
  type TimeUnit,
  UNIX_MILLISECONDS,
  UNIX_SECONDS,
} from "../../datatypes/expiry.ts";
import { MAX_COMMAND_EXPIRY_MS } from "../../meta/field-expiry.ts";
import { ERRORS, invalidExpireText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";

const FIELDS = optionWord("FIELDS");
const UNITS: ReadonlyMap<string, TimeUnit> = new Map([
  ["ex", SECONDS],
  ["px", MILLISECONDS],
  ["exat", UNIX_SECONDS],
  ["pxat", UNIX_MILLISECONDS],
]);
/** An argument is cut to this length before it is matched as an option or shown in an error. No option name is longer. */
const MAX_WORD_BYTES = 128;

/** The arguments from `first` up to `end` are the fields, or pairs of field and value. */
export interface FieldList {
  readonly first: number;
  readonly end: number;
}

/** Parses `FIELDS count field…` from argument `index` to the end of the command. Returns the list or an error text. */
export function readFieldList(
  argv: Argv,
  index: number,
  badCountText = "ERR Number of fields must be a positive integer",
): FieldList | string {
  if (!isWord(argv, index, FIELDS)) return "ERR Mandatory argument FIELDS is missing or not at the right position";
  const count = readClampedInteger(argv, index + 1);
  if (count === undefined || count < 1) return badCountText;
  const first = index + 2;
  if (count !== argv.count - first) return "ERR The `numfields` parameter must match the number of arguments";
  return { first, end: argv.count };
}

/** Returns the time in argument `index`, as ms since 1970. It may have passed. */
function readTime(argv: Argv, index: number, { unit, nowMs }: { unit: TimeUnit; nowMs: number }): number | string {
  const amount = readClampedInteger(argv, index);
  if (amount === undefined) return ERRORS.notInteger;
  if (amount < 0) return "ERR invalid expire time, must be >= 0";
  const atMs = amount * unit.unitMs + (unit.isRelative ? nowMs : 0);
  return atMs > MAX_COMMAND_EXPIRY_MS ? invalidExpireText(argv.text(0).toLowerCase()) : atMs;
}

export interface ExpireRequest extends FieldList {
  readonly atMs: number;
  readonly condition: ExpireCondition;
}

/** Parses `HEXPIRE key time [NX | XX | GT | LT] FIELDS count field…`. Returns the request or an error text. */
export function readExpireRequest(argv: Argv, unit: TimeUnit, nowMs: number): ExpireRequest | string {
  const atMs = readTime(argv, 2, { unit, nowMs });
  if (typeof atMs === "string") return atMs;
  const word = wordAt(argv, 3).toLowerCase();
  const condition = { nx: word === "nx", xx: word === "xx", gt: word === "gt", lt: word === "lt" };
  const hasCondition = condition.nx || condition.xx || condition.gt || condition.lt;
  const fields = readFieldList(argv, hasCondition ? 4 : 3, "ERR Parameter `numFields` should be greater than 0");
  return typeof fields === "string" ? fields : { first: fields.first, end: fields.end, atMs, condition };
}

/** The options of HGETEX and HSETEX. */
export class FieldOptions implements FieldList {
  first = 0;
  end = 0;
  /** The new expiry in ms since 1970. `unitIndex` is the index of its option: EX, PX, EXAT or PXAT. */
  atMs: number | undefined;
  unitIndex = 0;
  /** Whether the command has PERSIST (HGETEX) or KEEPTTL (HSETEX). */
  hasTimeWord = false;
  condition: "fnx" | "fxx" | undefined;
}

export interface FieldSyntax {
  /** The number of arguments per field. */
  readonly width: 1 | 2;
  /** The option that may be given instead of EX, PX, EXAT or PXAT: PERSIST for HGETEX, and KEEPTTL for HSETEX. */
  readonly timeWord: "persist" | "keepttl";
  readonly hasConditions: boolean;
}

export const HGETEX_SYNTAX: FieldSyntax = { width: 1, timeWord: "persist", hasConditions: false };
export const HSETEX_SYNTAX: FieldSyntax = { width: 2, timeWord: "keepttl", hasConditions: true };

export function readFieldOptions(argv: Argv, syntax: FieldSyntax, nowMs: number): FieldOptions | string {
  const options = new FieldOptions();
  for (let i = 2; i < argv.count;) {
    const next = readOption(argv, i, { options, syntax, nowMs });
    if (typeof next === "string") return next;
    i = next;
  }
  return options.first === 0 ? "ERR missing FIELDS argument" : options;
}

interface OptionReading {
  readonly options: FieldOptions;
  readonly syntax: FieldSyntax;
  readonly nowMs: number;
}

/** Parses the option in argument `index`. Returns the index of the next option, or an error text. */
function readOption(argv: Argv, index: number, { options, syntax, nowMs }: OptionReading): number | string {
  const word = wordAt(argv, index).toLowerCase();
  if (word === "fields") {
    if (options.first !== 0) return "ERR FIELDS keyword specified multiple times";
    const count = index + 1 < argv.count ? readClampedInteger(argv, index + 1) : undefined;
    if (count === undefined || count < 1) return "ERR invalid number of fields";
    options.first = index + 2;
    options.end = options.first + count * syntax.width;
    return options.end > argv.count ? "ERR wrong number of arguments" : options.end;
  }
  if (syntax.hasConditions && (word === "fnx" || word === "fxx")) {
    if (options.condition !== undefined) return "ERR Only one of FXX or FNX arguments can be specified";
    options.condition = word;
    return index + 1;
  }
  const unit = UNITS.get(word);
  if (unit === undefined && word !== syntax.timeWord) return `ERR unknown argument: ${wordAt(argv, index)}`;
  if (options.atMs !== undefined || options.hasTimeWord) {
    return `ERR Only one of EX, PX, EXAT, PXAT or ${syntax.timeWord.toUpperCase()} arguments can be specified`;
  }
  if (unit === undefined) {
    options.hasTimeWord = true;
    return index + 1;
  }
  const atMs = index + 1 < argv.count ? readTime(argv, index + 1, { unit, nowMs }) : "ERR missing expire time";
  if (typeof atMs === "string") return atMs;
  options.atMs = atMs;
  options.unitIndex = index;
  return index + 2;
}

function wordAt(argv: Argv, index: number): string {
  const start = argv.start(index);
  return argv.buf.toString("latin1", start, Math.min(argv.end(index), start + MAX_WORD_BYTES));
}

/** Rewrites a command of the HEXPIRE family as HPEXPIREAT, counting a relative time from `nowMs`. The arguments must be valid. */
export function pinExpireTime(argv: Argv, unit: TimeUnit, nowMs: number): Argv {
  return replaceArguments(argv, [0, "HPEXPIREAT"], [2, String(readTime(argv, 2, { unit, nowMs }))]);
}

/** Rewrites the time option of HGETEX or HSETEX as PXAT, counting a relative time from `nowMs`. */
export function pinOptionTime(argv: Argv, syntax: FieldSyntax, nowMs: number): Argv {
  const options = readFieldOptions(argv, syntax, nowMs);
  if (typeof options === "string" || options.atMs === undefined) return argv;
  return replaceArguments(argv, [options.unitIndex, "PXAT"], [options.unitIndex + 1, String(options.atMs)]);
}

function replaceArguments(argv: Argv, ...texts: (readonly [index: number, text: string])[]): Argv {
  const copy = argv.own();
  let end = copy.buf.length;
  copy.buf = Buffer.concat([copy.buf, ...texts.map(([, text]) => Buffer.from(text))]);
  for (const [index, text] of texts) {
    copy.set(index, end, end + text.length);
    end += text.length;
  }
  return copy;
}
