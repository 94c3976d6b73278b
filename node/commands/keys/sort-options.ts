/** The options of SORT and SORT_RO, and which keys they name. */

import type { Argv } from "../../base/argv.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { OVERWRITE, READ } from "../table/key-access.ts";
import { searchedKeys } from "../table/keys.ts";
import { readPattern, type SortPattern } from "./sort-pattern.ts";

const ASC = optionWord("asc");
const DESC = optionWord("desc");
const ALPHA = optionWord("alpha");
const LIMIT = optionWord("limit");
const STORE = optionWord("store");
const BY = optionWord("by");
const GET = optionWord("get");

export class SortOptions {
  isDescending = false;
  isAlpha = false;
  /** Whether to sort at all. A BY pattern without `*`, such as `BY nosort`, turns sorting off, and no later BY turns it on again. */
  isSorted = true;
  offset = 0;
  /** The count of LIMIT. A negative count means no limit. */
  count = -1;
  /** The index of the argument that holds the STORE key, or 0 without STORE. */
  storeIndex = 0;
  by: SortPattern = { kind: "element" };
  readonly gets: SortPattern[] = [];
}

/** Parses the options of SORT. Returns them or an error text. */
export function readSortOptions(argv: Argv, mayStore: boolean): SortOptions | string {
  const options = new SortOptions();
  for (let at = 2; at < argv.count; at++) {
    const left = argv.count - at - 1;
    if (isWord(argv, at, ASC)) options.isDescending = false;
    else if (isWord(argv, at, DESC)) options.isDescending = true;
    else if (isWord(argv, at, ALPHA)) options.isAlpha = true;
    else if (left >= 1 && mayStore && isWord(argv, at, STORE)) options.storeIndex = ++at;
    else if (left >= 1 && isWord(argv, at, GET)) options.gets.push(readPattern(argv.view(++at)));
    else if (left >= 1 && isWord(argv, at, BY)) {
      const pattern = readPattern(argv.view(++at));
      options.isSorted &&= pattern.kind === "key";
      options.by = options.isSorted ? pattern : { kind: "element" };
    } else if (left >= 2 && isWord(argv, at, LIMIT)) {
      const offset = readClampedInteger(argv, ++at);
      const count = readClampedInteger(argv, ++at);
      if (offset === undefined || count === undefined) return ERRORS.notInteger;
      options.offset = offset;
      options.count = count;
    } else return ERRORS.syntax;
  }
  return options;
}

/**
 * Returns the functions that find SORT's keys and key prefixes.
 * Invalid options add no keys, because SORT then fails before any read.
 */
function createFinder(mayStore: boolean) {
  const find = (argv: Argv): readonly number[] => {
    const options = readSortOptions(argv, mayStore);
    return typeof options === "string" || options.storeIndex === 0 ? [1] : [1, options.storeIndex];
  };
  const findPrefixes = (argv: Argv): readonly Buffer[] => {
    const options = readSortOptions(argv, mayStore);
    if (typeof options === "string") return [];
    return [options.by, ...options.gets].flatMap((pattern) => (pattern.kind === "key" ? [pattern.prefix] : []));
  };
  return { find, findPrefixes };
}

const SOURCE = { access: READ, first: 1, search: "index" } as const;
const PATTERNS = { access: READ, first: 2, search: "unknown" } as const;

export const SORT_KEYS = searchedKeys(createFinder(true), [
  SOURCE,
  PATTERNS,
  { access: OVERWRITE, first: 2, search: "unknown" },
]);
export const SORT_RO_KEYS = searchedKeys(createFinder(false), [SOURCE, PATTERNS]);
