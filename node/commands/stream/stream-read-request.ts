/** The arguments of XREAD and XREADGROUP: options, then `STREAMS`, the keys, and an id for each key. */

import type { Argv } from "../../base/argv.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import type { KeyAccess } from "../table/key-access.ts";
import type { KeySpec } from "../table/keys.ts";
import { searchedKeys } from "../table/keys.ts";

const BLOCK = optionWord("block");
const COUNT = optionWord("count");
const GROUP = optionWord("group");
const NOACK = optionWord("noack");
/** Our own option of XREAD, for one that has begun to wait and is asked again: a key of another type counts as absent. */
export const RESUMED = Buffer.from("resumed");
const STREAMS = optionWord("streams");

export interface ReadRequest {
  /** Undefined without BLOCK, and 0 for ever. */
  timeoutMs: number | undefined;
  /** Where that timeout is. 0 without BLOCK. */
  timeoutIndex: number;
  /** The limit for each stream. 0 for all. */
  maxCount: number;
  /** Where the group's name is, with the consumer's behind it. 0 without GROUP. */
  groupIndex: number;
  isAcknowledged: boolean;
  isResumed: boolean;
  firstKey: number;
  /** The id of a key is so many arguments behind it. */
  keyCount: number;
}

/** A text is the error. */
export function readRequest(argv: Argv, isOfGroup: boolean, isRedis74 = false): ReadRequest | string {
  const request = {
    timeoutMs: undefined,
    timeoutIndex: 0,
    maxCount: 0,
    groupIndex: 0,
    isAcknowledged: false,
    isResumed: false,
    firstKey: 0,
    keyCount: 0,
  };
  let at = 1;
  while (at + 1 >= argv.count || !isWord(argv, at, STREAMS)) {
    const error = at < argv.count ? readOption(argv, at, { request, isOfGroup }) : ERRORS.syntax;
    if (error !== undefined) return error;
    at += widthOfOption(argv, at);
  }
  request.firstKey = at + 1;
  request.keyCount = (argv.count - request.firstKey) / 2;
  if (!Number.isInteger(request.keyCount)) {
    const [name, sign] = isRedis74 ? (isOfGroup ? ["'xreadgroup'", ">"] : ["'xread'", "$"]) : ["XREAD", "$"];
    return `ERR Unbalanced ${name} list of streams: for each stream key an ID or '${sign}' must be specified.`;
  }
  return isOfGroup && request.groupIndex === 0 ? "ERR Missing GROUP option for XREADGROUP" : request;
}

function readOption(argv: Argv, at: number, into: { request: ReadRequest; isOfGroup: boolean }): string | undefined {
  const { request, isOfGroup } = into;
  const width = widthOfOption(argv, at);
  if (width === 0 || at + width > argv.count) return ERRORS.syntax;
  if (isWord(argv, at, BLOCK)) {
    request.timeoutIndex = at + 1;
    request.timeoutMs = readClampedInteger(argv, at + 1);
    if (request.timeoutMs === undefined) return ERRORS.timeoutNotInteger;
    return request.timeoutMs < 0 ? ERRORS.timeoutNegative : undefined;
  }
  if (isWord(argv, at, COUNT)) {
    const count = readClampedInteger(argv, at + 1);
    if (count === undefined) return ERRORS.notInteger;
    request.maxCount = Math.max(0, count);
  } else if (isWord(argv, at, RESUMED)) {
    if (isOfGroup) return ERRORS.syntax;
    request.isResumed = true;
  } else if (!isOfGroup) {
    return `ERR The ${argv.text(at).toUpperCase()} option is only supported by XREADGROUP. You called XREAD instead.`;
  } else if (isWord(argv, at, GROUP)) request.groupIndex = at + 1;
  else request.isAcknowledged = true;
  return undefined;
}

/** The arguments of the option at `at`, its name included. 0 where it is none. */
function widthOfOption(argv: Argv, at: number): number {
  if (isWord(argv, at, BLOCK) || isWord(argv, at, COUNT)) return 2;
  if (isWord(argv, at, GROUP)) return 3;
  return isWord(argv, at, NOACK) || isWord(argv, at, RESUMED) ? 1 : 0;
}

/** Where `word` stands in the place of an option, or 0. A group or a key may have the same name. */
function findOption(argv: Argv, word: Uint8Array): number {
  for (let at = 1, width = 1; at < argv.count && width > 0; at += width) {
    if (isWord(argv, at, word)) return at;
    width = widthOfOption(argv, at);
  }
  return 0;
}

export function hasBlockOption(argv: Argv): boolean {
  return findOption(argv, BLOCK) > 0;
}

/** The keys behind STREAMS. COMMAND INFO tells clients to look for that word from argument `searchFrom` on. */
export function streamsKeys<W extends boolean>(access: KeyAccess<W>, searchFrom: number): KeySpec<W> {
  const find = (argv: Argv): readonly number[] | undefined => {
    const first = findOption(argv, STREAMS) + 1;
    const count = (argv.count - first) / 2;
    if (first === 1 || count === 0 || !Number.isInteger(count)) return undefined;
    return Array.from({ length: count }, (_, i) => first + i);
  };
  return searchedKeys({ find }, [{ access, first: searchFrom, last: -1, search: { keyword: "STREAMS" } }]);
}
