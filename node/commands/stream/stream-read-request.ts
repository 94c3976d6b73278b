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
/**
 * An internal option that the node adds when it retries a blocked XREAD.
 * With this option, a key that is not a stream counts as missing instead of causing an error.
 */
export const RESUMED = Buffer.from("resumed");
const STREAMS = optionWord("streams");

export interface ReadRequest {
  /** The timeout of BLOCK, where 0 means no limit. Undefined without BLOCK. */
  timeoutMs: number | undefined;
  /** The index of the timeout argument, or 0 without BLOCK. */
  timeoutIndex: number;
  /** The maximum number of entries per stream, or 0 for no limit. */
  maxCount: number;
  /** The index of the argument with the group's name, or 0 without GROUP. The next argument is the consumer's name. */
  groupIndex: number;
  isAcknowledged: boolean;
  isResumed: boolean;
  firstKey: number;
  /** The number of keys. The id for the key in argument `i` is in argument `i + keyCount`. */
  keyCount: number;
}

/** Parses the arguments of XREAD or XREADGROUP. Returns the request or an error text. */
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

/** Returns the number of arguments of the option at `at`, including its name, or 0 for an unknown option. */
function widthOfOption(argv: Argv, at: number): number {
  if (isWord(argv, at, BLOCK) || isWord(argv, at, COUNT)) return 2;
  if (isWord(argv, at, GROUP)) return 3;
  return isWord(argv, at, NOACK) || isWord(argv, at, RESUMED) ? 1 : 0;
}

/** Returns the index of the option `word`, or 0 if it is absent. A group or key with the same name does not match. */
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

/**
 * Returns the key spec for the keys after STREAMS.
 * COMMAND INFO tells clients to look for that word from argument `searchFrom` on.
 */
export function streamsKeys<W extends boolean>(access: KeyAccess<W>, searchFrom: number): KeySpec<W> {
  const find = (argv: Argv): readonly number[] | undefined => {
    const first = findOption(argv, STREAMS) + 1;
    const count = (argv.count - first) / 2;
    if (first === 1 || count === 0 || !Number.isInteger(count)) return undefined;
    return Array.from({ length: count }, (_, i) => first + i);
  };
  return searchedKeys({ find }, [{ access, first: searchFrom, last: -1, search: { keyword: "STREAMS" } }]);
}
