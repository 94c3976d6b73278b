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
  /** The object into which the new member is to be inserted. */
  readonly parent: Match;
  /** The member's canonical name, with its quotes. */
  readonly name: Buffer;
}

export interface FoundValues {
  /** The text that `matches` point into: the document or, for a path such as `$.a + 1`, the computed results. */
  readonly text: Buffer;
  readonly matches: Match[];
}

const NO_PROJECTION = new PathFault("only JSON.GET, JSON.MGET and JSON.RESP accept a path that computes a value");

function asFault(error: unknown): PathFault {
  if (error instanceof PathFault) return error;
  throw error;
}

/**
 * Ends the evaluation of one path, and returns whether the command should pause now.
 * The work adds up across paths, so a command with many short paths pauses too.
 */
function isPauseDueAfter({ meter }: Evaluator): boolean {
  return isPauseDue(meter.finish());
}

interface MatchOptions {
  /** Whether scan results may be cached (scan-memo.ts). Set it only for a large text that never changes. */
  readonly mayRemember?: boolean;
  readonly shared?: SharedWork | undefined;
}

/**
 * Returns the values that `path` selects in `text`. They come in the order that Redis uses, and are not sorted by offset.
 * One match may lie inside another, and the same value may occur several times.
 */
export function* findMatches(text: Buffer, path: JsonPath, options?: MatchOptions): Steps<Match[] | PathFault> {
  const { expression } = path;
  if (expression.kind !== "query") return NO_PROJECTION;
  // Use the scan cache only for paths that cannot reach the work limit. Cached scans do not count towards that limit, and caches
  // differ between replicas. A costly path could otherwise succeed on one replica and fail on another.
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

/**
 * Whether any step of the path has a negative array index. Such a step scans the array twice, first to count its elements.
 * Without one, a path to a single location scans each byte at most once.
 */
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
 * Finds where a write could create a new member. For `$.*.b`, it returns each object that matches `$.*` and has no `b` yet.
 * Each object is listed once. The list is empty if the path does not end in a single name, or ends in `..name`.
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
    // A parent can match twice, so record the visited offsets in a bitmap.
    // A Set would block the thread when it grows, by rehashing hundreds of thousands of entries at once.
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
