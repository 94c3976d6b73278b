/**
 * Parses the arguments and builds the reply pages of Pika's range scans, such as PKSCANRANGE,
 * which return keys or hash fields in byte order.
 * A reply is `[next, [name…]]` or `[next, [name, value, …]]`. `next` starts the following page, and is empty on the last page.
 *
 * Keys and fields are stored in hash order. So each page requires reading all names, and keeping those that sort first.
 * Source: ScanxCmd, PKScanRangeCmd and related classes in Pika 3.5 and 4.0 (github.com/OpenAtomFoundation/pika).
 */

import type { Argv } from "../../base/argv.ts";
import { type BufferRange, compareRanges } from "../../base/bytes/bytes.ts";
import { matchesAll, matchesGlob } from "../../datatypes/glob.ts";
import { NO_BYTES, Shortlist } from "../../datatypes/zset/shortlist.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";

const MATCH = optionWord("match");
const COUNT = optionWord("count");
const LIMIT = optionWord("limit");
const DEFAULT_LIMIT = 10;

/**
 * The argument syntax of a range scan. `scanx` and `hscanx` take `start [MATCH …] [COUNT …]`, and only `hscanx` accepts a count
 * of 0. The others take `start end [MATCH …] [LIMIT …]`.
 */
export type RangeSyntax = "scanx" | "hscanx" | "forward" | "reverse" | "hashReverse";

export interface NameRange {
  readonly isReverse: boolean;
  /** `start` and `end` are the inclusive bounds, in the direction of the scan. An empty bound means no limit. */
  readonly start: BufferRange;
  readonly end: BufferRange;
  /** The MATCH pattern. Undefined if every name matches. */
  readonly pattern: BufferRange | undefined;
  readonly limit: number;
}

/** Parses the arguments from index 2 on. Returns the range, which points into `argv.buf`, or an error text. */
export function readNameRange(argv: Argv, syntax: RangeSyntax): NameRange | string {
  const bytesAt = (index: number) => ({ buf: argv.buf, start: argv.start(index), end: argv.end(index) });
  const isReverse = syntax === "reverse" || syntax === "hashReverse";
  const hasEnd = syntax === "forward" || isReverse;
  let pattern: BufferRange | undefined;
  let limit = DEFAULT_LIMIT;
  for (let at = hasEnd ? 4 : 3; at < argv.count; at += 2) {
    if (at + 1 === argv.count) return ERRORS.syntax;
    if (isWord(argv, at, MATCH)) pattern = matchesAll(bytesAt(at + 1)) ? undefined : bytesAt(at + 1);
    else if (isWord(argv, at, hasEnd ? LIMIT : COUNT)) {
      const read = readClampedInteger(argv, at + 1);
      if (read === undefined || (read <= 0 && syntax !== "hscanx")) return ERRORS.notInteger;
      limit = read;
    } else return ERRORS.syntax;
  }
  if (limit < 0) return ERRORS.syntax;
  const [start, end] = [bytesAt(2), hasEnd ? bytesAt(3) : NO_BYTES];
  const range = { isReverse, start, end, pattern, limit };
  const isInverted = !isEmpty(start) && !isEmpty(end) && compareInOrder(range, start, end) > 0;
  // Bounds in the wrong order are an error, except in PKHRSCANRANGE, for which Pika returns an empty page.
  return isInverted && syntax !== "hashReverse" ? "ERR Invalid argument: error in given range" : range;
}

/** Creates the list that collects one page of results. It holds one extra name, which starts the next page. */
export function createPage({ limit, isReverse }: NameRange, checkRoom: (sizeBytes: number) => void): Shortlist {
  return new Shortlist({ limit: limit + 1, isDescending: isReverse, checkRoom });
}

/** Whether the name lies within the bounds and matches the pattern. */
export function isInRange(range: NameRange, name: BufferRange): boolean {
  const { start, end, pattern } = range;
  if (!isEmpty(start) && compareInOrder(range, name, start) < 0) return false;
  if (!isEmpty(end) && compareInOrder(range, name, end) > 0) return false;
  return pattern === undefined || matchesGlob(pattern, name);
}

/** Writes the reply for a complete page. `replyValue`, if given, writes the current row's value after its name. */
export function replyPage(
  reply: ReplyWriter,
  { page, limit }: { readonly page: Shortlist; readonly limit: number },
  replyValue?: () => void,
): void {
  const order = page.order();
  const replyName = (index: number) => {
    page.stand(index);
    reply.bulk(page.name.buf, page.name.start, page.name.end);
  };
  reply.array(2);
  if (order.length > limit) replyName(order[limit] as number);
  else reply.bulkText("");
  const shown = order.subarray(0, limit);
  reply.array(replyValue === undefined ? shown.length : 2 * shown.length);
  for (const index of shown) {
    replyName(index);
    replyValue?.();
  }
}

function compareInOrder({ isReverse }: NameRange, one: BufferRange, other: BufferRange): number {
  const order = compareRanges(one.buf, one.start, one.end, other.buf, other.start, other.end);
  return isReverse ? -order : order;
}

function isEmpty({ start, end }: BufferRange): boolean {
  return start === end;
}
