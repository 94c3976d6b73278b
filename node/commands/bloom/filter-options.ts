/** The arguments with which BF.RESERVE and BF.INSERT describe a new filter. Each parser returns the error to reply as a string. */

import type { Argv } from "../../base/argv.ts";
import {
  type FilterParameters,
  MAX_CAPACITY,
  MAX_ERROR_RATE,
  MAX_EXPANSION,
  MIN_ERROR_RATE,
} from "../../datatypes/bloom/chain.ts";
import { DEFAULT_PARAMETERS } from "../../datatypes/bloom/header.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger, readDouble } from "../argument-reader.ts";

const CAPACITY = optionWord("capacity");
const ERROR = optionWord("error");
const EXPANSION = optionWord("expansion");
const ITEMS = optionWord("items");
const NOCREATE = optionWord("nocreate");
const NONSCALING = optionWord("nonscaling");

export interface Insertion {
  /** The parameters for creating a missing filter. Undefined with NOCREATE. */
  readonly parameters: FilterParameters | undefined;
  /** The index of the argument that holds the first item. */
  readonly firstIndex: number;
}

/** BF.RESERVE key error_rate capacity [EXPANSION expansion] [NONSCALING] */
export function parseReserve(argv: Argv): FilterParameters | string {
  const errorRate = parseErrorRate(argv, 2);
  if (typeof errorRate === "string") return errorRate;
  const capacity = parseCapacity(argv, 3);
  if (typeof capacity === "string") return capacity;
  let expansion: number | undefined;
  let isScaling = true;
  for (let index = 4; index < argv.count; index++) {
    if (isWord(argv, index, NONSCALING)) isScaling = false;
    else if (!isWord(argv, index, EXPANSION)) return ERRORS.syntax;
    else {
      const value = ++index < argv.count ? parseExpansion(argv, index) : "ERR no expansion";
      if (typeof value === "string") return value;
      expansion = value;
    }
  }
  if (!isScaling && (expansion ?? 0) > 0) return "ERR nonscaling filters cannot expand";
  return { errorRate, capacity, expansion: isScaling ? (expansion ?? DEFAULT_PARAMETERS.expansion) : 0 };
}

const INSERT_OPTIONS = [
  { word: CAPACITY, field: "capacity", parse: parseCapacity },
  { word: ERROR, field: "errorRate", parse: parseErrorRate },
  { word: EXPANSION, field: "expansion", parse: parseExpansion },
] as const;

/** BF.INSERT key [CAPACITY capacity] [ERROR error] [EXPANSION expansion] [NOCREATE] [NONSCALING] ITEMS item… */
export function parseInsert(argv: Argv): Insertion | string {
  const given: { -readonly [Field in keyof FilterParameters]?: number } = {};
  let mayCreate = true;
  let isScaling = true;
  let index = 2;
  for (; index < argv.count && !isWord(argv, index, ITEMS); index++) {
    if (isWord(argv, index, NOCREATE)) mayCreate = false;
    else if (isWord(argv, index, NONSCALING)) isScaling = false;
    else {
      const option = INSERT_OPTIONS.find(({ word }) => isWord(argv, index, word));
      if (option === undefined || ++index === argv.count) return ERRORS.syntax;
      const value = option.parse(argv, index);
      if (typeof value === "string") return value;
      given[option.field] = value;
    }
  }
  const firstIndex = index + 1;
  if (firstIndex >= argv.count) return wrongArityText("bf.insert");
  if (!isScaling) given.expansion = 0;
  if (mayCreate) return { parameters: { ...DEFAULT_PARAMETERS, ...given }, firstIndex };
  if (given.capacity === undefined && given.errorRate === undefined) return { parameters: undefined, firstIndex };
  return "ERR NOCREATE cannot be used together with CAPACITY or ERROR";
}

function parseErrorRate(argv: Argv, index: number): number | string {
  const rate = readDouble(argv, index);
  if (rate === undefined) return "ERR bad error rate";
  if (rate <= 0 || rate >= 1) return "ERR error rate must be in the range (0, 1)";
  return Math.max(MIN_ERROR_RATE, Math.min(rate, MAX_ERROR_RATE));
}

function parseCapacity(argv: Argv, index: number): number | string {
  const capacity = readClampedInteger(argv, index);
  if (capacity === undefined) return "ERR bad capacity";
  return capacity >= 1 && capacity <= MAX_CAPACITY
    ? capacity
    : `ERR capacity must be in the range [1, ${MAX_CAPACITY}]`;
}

function parseExpansion(argv: Argv, index: number): number | string {
  const expansion = readClampedInteger(argv, index);
  if (expansion === undefined) return "ERR bad expansion";
  const isInRange = expansion >= 0 && expansion <= MAX_EXPANSION;
  return isInRange ? expansion : `ERR expansion must be in the range [0, ${MAX_EXPANSION}]`;
}
