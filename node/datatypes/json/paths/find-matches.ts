/** Finds what a path selects in a whole compact document. A PathFault is returned for a path that exceeds a limit. */

import { isPauseDue, type Steps } from "../../../base/steps.ts";
import { INLINE_STRING_MAX_BYTES } from "../../string/long-string.ts";
import { Evaluator, type Located } from "./evaluator.ts";
import { OPERATION_COST, type SharedWork } from "./meter.ts";
import { type JsonPath, PathFault, type Segment } from "./path.ts";
import { measureWithMemo } from "./scan-memo.ts";
import { Children, DONE, kindAt, measureValue, PAUSE } from "./scanner.ts";
import { makeArray } from "./values.ts";

export interface Match {
  readonly start: number;
  readonly end: number;
  /** The number of children, if the value is a container and they have been counted. */
  readonly childCount?: number | undefined;
  /** The number of containers around the value. */
  readonly depth: number;
  /** The offset of the opening quote of the member's name. For an array element or the root, it equals `start`. */
  readonly memberStart: number;
}

export interface Insertion {
  /** An object that lacks the member. */
  readonly parent: Match;
  /** The member's canonical name, with its quotes. */
  readonly name: Buffer;
}

export interface FoundValues {
  /** The document, or the text that a projection computed. */
  readonly text: Buffer;
  readonly matches: Match[];
}

const NO_PROJECTION = new PathFault("only JSON.GET, JSON.MGET and JSON.RESP accept a path that computes a value");

function asFault(error: unknown): PathFault {
  if (error instanceof PathFault) return error;
  throw error;
}

/**
 * Ends an evaluation, and counts its remaining work towards the command's next pause.
 * A command with many short paths thus pauses too.
 */
function isPauseDueAfter({ meter }: Evaluator): boolean {
  return isPauseDue(meter.finish());
}

interface MatchOptions {
  /** Whether scan results may be cached (scan-memo.ts). Set it only for a large text that never changes. */
  readonly mayRemember?: boolean;
  readonly shared?: SharedWork | undefined;
}

/** Returns the matches in Redis's order, which is not that of their offsets. They may nest and repeat. */
export function* findMatches(text: Buffer, path: JsonPath, options?: MatchOptions): Steps<Match[] | PathFault> {
  const { expression } = path;
  if (expression.kind !== "query") return NO_PROJECTION;
  // Use the scan cache only for paths that cannot reach the work limit.
  // A cache hit is not metered, and each replica's cache differs.
  const isRemembered = options?.mayRemember && path.isDefinite && !hasNegativeIndex(expression.first);
  const evaluator = new Evaluator(text, isRemembered ? measureWithMemo : measureValue, options?.shared);
  if (expression.first === undefined) return [evaluator.root];
  const found: Located[] = [];
  try {
    yield* evaluator.select({ found, stopAt: undefined }, expression.first, evaluator.root);
  } catch (error) {
    return asFault(error);
  }
  if (isPauseDueAfter(evaluator)) yield;
  return found;
}

/** Whether any step has a negative index, which scans its array twice. Otherwise a definite path scans each byte at most once. */
function hasNegativeIndex(segment: Segment | undefined): boolean {
  if (segment === undefined) return false;
  return (
    (segment.kind === "child" && typeof segment.key === "number" && segment.key < 0) || hasNegativeIndex(segment.next)
  );
}

/** Like `findMatches`, but also computes a projection such as `$.a + 1`. */
export function* findValues(text: Buffer, path: JsonPath, shared?: SharedWork): Steps<FoundValues | PathFault> {
  if (path.expression.kind === "query") {
    const matches = yield* findMatches(text, path, { shared });
    return matches instanceof PathFault ? matches : { text, matches };
  }
  const evaluator = new Evaluator(text, measureValue, shared);
  try {
    const values = yield* evaluator.evaluate(path.expression, evaluator.root);
    const array = yield* makeArray(values, evaluator.meter);
    const matches: Match[] = [];
    let start = 1;
    for (const value of values) {
      const end = start + value.end - value.start;
      matches.push({ start, end, depth: 1, memberStart: start });
      start = end + 1;
      if (evaluator.meter.isDue(OPERATION_COST)) yield;
    }
    if (isPauseDueAfter(evaluator)) yield;
    return { text: array.text, matches };
  } catch (error) {
    return asFault(error);
  }
}

/**
 * Returns the distinct objects to which the path's last step could be added as a new member.
 * Returns none if that step is not a single name, or if it follows `..`.
 */
export function* findInsertions(
  text: Buffer,
  { expression }: JsonPath,
  shared?: SharedWork,
): Steps<Insertion[] | PathFault> {
  if (expression.kind !== "query") return NO_PROJECTION;
  let previous: Segment | undefined;
  let last = expression.first;
  for (; last?.next !== undefined; last = last.next) previous = last;
  if (last?.kind !== "child" || typeof last.key !== "string" || previous?.kind === "descendants") return [];
  const { key } = last;
  const name = Buffer.from(key, "latin1");
  const evaluator = new Evaluator(text, measureValue, shared);
  const parents: Located[] = [];
  const insertions: Insertion[] = [];
  try {
    yield* evaluator.select({ found: parents, stopAt: last }, expression.first, evaluator.root);
    // Mark the visited parents in a bitmap by offset. A Set would rehash hundreds of thousands of entries at once.
    const seen = parents.length > 1 ? new Uint8Array((text.length >>> 3) + 1) : undefined;
    for (const parent of parents) {
      if (evaluator.meter.isDue(OPERATION_COST)) yield;
      const bits = seen?.[parent.start >>> 3] ?? 0;
      const bit = 1 << (parent.start & 7);
      if (kindAt(text, parent.start) !== "object" || (bits & bit) !== 0) continue;
      if (seen !== undefined) seen[parent.start >>> 3] = bits | bit;
      const children = new Children(text, parent.start, evaluator.meter);
      let step = children.seek(key);
      for (; step === PAUSE; step = children.seek(key)) yield;
      if (step === DONE) insertions.push({ parent, name });
    }
  } catch (error) {
    return asFault(error);
  }
  if (isPauseDueAfter(evaluator)) yield;
  return insertions;
}

/** Returns the number of children of a matched container. `text` must be the text of a stored document. */
export function* countChildrenOf(text: Buffer, { start, childCount, depth }: Match): Steps<number> {
  if (childCount !== undefined) return childCount;
  const measure = depth === 0 && text.length > INLINE_STRING_MAX_BYTES ? measureWithMemo : measureValue;
  return (yield* measure(text, start)).childCount;
}
