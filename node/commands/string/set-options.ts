/**
 * Parses the options of SET, MSETEX and GETEX from left to right, as Redis does.
 * An option that conflicts with an earlier one is a syntax error. One object is reused, so that SET allocates nothing.
 *
 * Pika's condition `VX old` has its own reply, so it excludes NX, XX and GET.
 * IFEQ, IFNE, IFDEQ and IFDNE exclude NX, XX, VX and each other.
 */

import type { Argv } from "../../base/argv.ts";
import {
  MILLISECONDS,
  SECONDS,
  type TimeUnit,
  toAbsoluteMs,
  UNIX_MILLISECONDS,
  UNIX_SECONDS,
} from "../../datatypes/expiry.ts";
import { ERRORS, invalidExpireText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readInteger } from "../argument-reader.ts";
import { readCondition, type ValueCondition } from "./value-conditions.ts";

const EX = optionWord("EX");
const PX = optionWord("PX");
const EXAT = optionWord("EXAT");
const PXAT = optionWord("PXAT");
const NX = optionWord("NX");
const XX = optionWord("XX");
const GET = optionWord("GET");
const VX = optionWord("VX");
const KEEPTTL = optionWord("KEEPTTL");
const PERSIST = optionWord("PERSIST");

export class SetOptions {
  nx = false;
  xx = false;
  get = false;
  keepTtl = false;
  persist = false;
  /** The unit of the EX, PX, EXAT or PXAT option. Undefined if there is no such option. */
  unit: TimeUnit | undefined;
  /** The index of the argument that holds the expiry time. */
  amountIndex = 0;
  /** The index of the argument that holds the value VX expects, or 0 without VX. */
  expectedIndex = 0;
  /** The IFEQ, IFNE, IFDEQ or IFDNE option. `conditionIndex` is the index of the argument to compare with. */
  condition: ValueCondition | undefined;
  conditionIndex = 0;

  /** Whether the options make SET replace its key without regard to the old value. */
  get isUnconditional(): boolean {
    return (
      !(this.nx || this.xx || this.get || this.keepTtl) && this.expectedIndex === 0 && this.condition === undefined
    );
  }

  clear(): void {
    this.nx = this.xx = this.get = this.keepTtl = this.persist = false;
    this.unit = this.condition = undefined;
    this.expectedIndex = 0;
  }

  /** Reads SET's options from argument `first` on. Returns false for a syntax error. */
  readForSet(argv: Argv, first = 3): boolean {
    this.clear();
    for (let i = first; i < argv.count; i++) {
      if (isWord(argv, i, NX) && !this.xx) this.nx = true;
      else if (isWord(argv, i, XX) && !this.nx) this.xx = true;
      else if (isWord(argv, i, GET)) this.get = true;
      else if (isWord(argv, i, KEEPTTL) && this.unit === undefined) this.keepTtl = true;
      else if (!this.keepTtl && this.#readUnit(argv, i)) i++;
      else if (isWord(argv, i, VX) && i + 1 < argv.count) this.expectedIndex = ++i;
      else if (this.#readCondition(argv, i)) this.conditionIndex = ++i;
      else return false;
    }
    if (this.condition !== undefined) return !(this.nx || this.xx || this.expectedIndex > 0);
    return this.expectedIndex === 0 || !(this.nx || this.xx || this.get);
  }

  /** Reads MSETEX's options from argument `first` on. Returns false for a syntax error. */
  readForMsetex(argv: Argv, first: number): boolean {
    return this.readForSet(argv, first) && !this.get && this.expectedIndex === 0 && this.condition === undefined;
  }

  /** Reads GETEX's options from argument 2 on. Returns false for a syntax error. */
  readForGetex(argv: Argv): boolean {
    this.clear();
    for (let i = 2; i < argv.count; i++) {
      if (isWord(argv, i, PERSIST) && this.unit === undefined) this.persist = true;
      else if (!this.persist && this.#readUnit(argv, i)) i++;
      else return false;
    }
    return true;
  }

  #readCondition(argv: Argv, index: number): boolean {
    const condition = index + 1 < argv.count ? readCondition(argv, index) : undefined;
    if (condition === undefined || (this.condition ?? condition) !== condition) return false;
    this.condition = condition;
    return true;
  }

  #readUnit(argv: Argv, index: number): boolean {
    if (index + 1 >= argv.count) return false;
    let unit: TimeUnit;
    if (isWord(argv, index, EX)) unit = SECONDS;
    else if (isWord(argv, index, PX)) unit = MILLISECONDS;
    else if (isWord(argv, index, EXAT)) unit = UNIX_SECONDS;
    else if (isWord(argv, index, PXAT)) unit = UNIX_MILLISECONDS;
    else return false;
    if (this.unit !== undefined && this.unit !== unit) return false;
    this.unit = unit;
    this.amountIndex = index + 1;
    return true;
  }
}

/** Describes a command's expiry argument, whose value must be positive. */
export interface ExpiryArgument {
  readonly index: number;
  readonly unit: TimeUnit;
  /** The command's lower-case name, for its error. */
  readonly name: string;
}

/** Parses the expiry argument of SET, SETEX, PSETEX or GETEX. Returns the time in ms since 1970, or an error text. */
export function readExpireAt(argv: Argv, argument: ExpiryArgument, nowMs: number): number | string {
  const amount = readInteger(argv, argument.index);
  if (amount === undefined) return ERRORS.notInteger;
  const at = amount > 0 ? toAbsoluteMs(amount, argument.unit, nowMs) : undefined;
  return at ?? invalidExpireText(argument.name);
}
