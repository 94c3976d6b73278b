/** Parses the cursor and options of SCAN, HSCAN, SSCAN and ZSCAN. All take MATCH and COUNT. SCAN adds TYPE, and HSCAN NOVALUES. */

import type { Argv } from "../../base/argv.ts";
import { type ByteRange, matchesAll } from "../../datatypes/glob.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, parseInteger, readClampedInteger } from "../argument-reader.ts";
import { typeNamed } from "./type-name.ts";

const MATCH = optionWord("MATCH");
const COUNT = optionWord("COUNT");
const TYPE = optionWord("TYPE");
const NOVALUES = optionWord("NOVALUES");
/** How many elements a call looks at when the client does not say. */
const DEFAULT_COUNT = 10;
const CURSOR = /^\d{1,20}$/;

export interface ScanOptions {
  /** How many elements to examine. At least 1. */
  readonly count: number;
  /** The MATCH pattern. Undefined if every name matches. */
  readonly pattern: ByteRange | undefined;
  /** The record type that the TYPE option names, or 0 for an unknown name. Undefined without that option. */
  readonly type: number | undefined;
  /** Whether the NOVALUES option was given. */
  readonly omitsValues?: boolean;
}

export interface ScanSyntax {
  /** The first argument that may be an option. */
  readonly from: number;
  readonly allowsType: boolean;
  readonly allowsNoValues?: boolean;
}

/** Parses the options. Returns them or an error text. The pattern points into `argv.buf`. */
export function readScanOptions(argv: Argv, syntax: ScanSyntax): ScanOptions | string {
  let count = DEFAULT_COUNT;
  let pattern: ByteRange | undefined;
  let type: number | undefined;
  let omitsValues = false;
  for (let i = syntax.from; i < argv.count; i += 2) {
    if (syntax.allowsNoValues && isWord(argv, i, NOVALUES)) {
      omitsValues = true;
      i--;
    } else if (i + 1 >= argv.count) return ERRORS.syntax;
    else if (isWord(argv, i, COUNT)) {
      const value = readClampedInteger(argv, i + 1);
      if (value === undefined) return ERRORS.notInteger;
      if (value < 1) return ERRORS.syntax;
      count = value;
    } else if (isWord(argv, i, MATCH)) {
      const range = { buf: argv.buf, start: argv.start(i + 1), end: argv.end(i + 1) };
      pattern = matchesAll(range) ? undefined : range;
    } else if (syntax.allowsType && isWord(argv, i, TYPE)) type = typeNamed(argv.text(i + 1));
    else return ERRORS.syntax;
  }
  return { count, pattern, type, omitsValues };
}

/**
 * Parses the cursor in argument `index`. Returns undefined unless it is an unsigned 64-bit integer.
 * It does not check that an earlier scan returned this cursor.
 */
export function readCursor(argv: Argv, index: number): number | undefined {
  const usual = parseInteger(argv.buf, argv.start(index), argv.end(index));
  if (typeof usual === "number" && usual >= 0) return usual;
  const text = argv.text(index);
  if (!CURSOR.test(text) || BigInt(text) >= 2n ** 64n) return undefined;
  return Math.min(Number(text), Number.MAX_SAFE_INTEGER);
}
