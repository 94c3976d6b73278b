/** Conditions on the string that a key holds: IFEQ, IFNE, IFDEQ and IFDNE of SET and DELEX. */

import type { Argv } from "../../base/argv.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitString } from "../../datatypes/string/string.ts";
import { isWord, optionWord } from "../argument-reader.ts";
import type { DataContext } from "../table/command.ts";
import { DIGEST_LENGTH, digestOf } from "./string-digest.ts";

export interface ValueCondition {
  readonly word: Uint8Array;
  /** Whether the condition compares digests instead of values. */
  readonly isOfDigest: boolean;
  /** True for IFNE and IFDNE, which hold if the value differs or the key is missing. */
  readonly isNegated: boolean;
}

const CONDITIONS: readonly ValueCondition[] = [
  { word: optionWord("ifeq"), isOfDigest: false, isNegated: false },
  { word: optionWord("ifne"), isOfDigest: false, isNegated: true },
  { word: optionWord("ifdeq"), isOfDigest: true, isNegated: false },
  { word: optionWord("ifdne"), isOfDigest: true, isNegated: true },
];

export function readCondition(argv: Argv, index: number): ValueCondition | undefined {
  for (const condition of CONDITIONS) if (isWord(argv, index, condition.word)) return condition;
  return undefined;
}

/** Whether the string in `record` equals argument `index`. */
export function equalsArgument({ argv, tx }: DataContext, record: LiveRecord, index: number): boolean {
  let isEqual = stringSize(record) === argv.lengthOf(index);
  let at = argv.start(index);
  const compare = (buf: Buffer, start: number, end: number) => {
    isEqual &&= buf.compare(argv.buf, at, at + end - start, start, end) === 0;
    at += end - start;
  };
  if (isEqual) visitString(tx, { record, start: 0, end: stringSize(record) }, compare);
  return isEqual;
}

/** Returns whether the string in `record` meets `condition`, or an error text. Argument `index` is the value or digest to compare. */
export function meetsCondition(
  context: DataContext,
  record: LiveRecord,
  { condition, index }: { readonly condition: ValueCondition; readonly index: number },
): boolean | string {
  const { argv, tx } = context;
  if (!condition.isOfDigest) return equalsArgument(context, record, index) !== condition.isNegated;
  if (argv.lengthOf(index) !== DIGEST_LENGTH) return `ERR must be exactly ${DIGEST_LENGTH} hexadecimal characters`;
  return (digestOf(tx, record) === argv.text(index).toLowerCase()) !== condition.isNegated;
}
