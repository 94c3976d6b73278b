/**
 * Parses the bounds of sorted-set ranges, by score (`1.5`, `(1.5`, `-inf`) or lexicographic (`-`, `+`, `[a`, `(a`).
 * It also resolves them to a rank range [from, to), which is empty if from ≥ to.
 */

import { isSpace } from "../../base/bytes/bytes.ts";
import type { Zset } from "./zset.ts";

const OPEN = 40;
const CLOSED = 91;
const LOWEST = 45;
const HIGHEST = 43;

export interface ScoreBound {
  readonly score: number;
  readonly isExclusive: boolean;
}

export interface NameBound {
  readonly kind: "lowest" | "highest" | "inclusive" | "exclusive";
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
}

/** Parses a double from a byte range. Returns undefined for invalid text. */
export type DoubleParser = (buf: Buffer, start: number, end: number) => number | undefined;

/** Parses a score bound, or returns undefined if it is invalid. As in Redis, leading spaces are allowed, and an empty number is 0. */
export function parseScoreBound(buf: Buffer, start: number, end: number, parse: DoubleParser): ScoreBound | undefined {
  const isExclusive = start < end && buf[start] === OPEN;
  let from = isExclusive ? start + 1 : start;
  while (from < end && isSpace(buf[from] as number)) from++;
  const score = from === end ? 0 : parse(buf, from, end);
  return score === undefined ? undefined : { score, isExclusive };
}

/** Parses a lexicographic bound, or returns undefined if it is invalid. */
export function parseNameBound(buf: Buffer, start: number, end: number): NameBound | undefined {
  const first = start < end ? buf[start] : 0;
  if (first === OPEN) return { kind: "exclusive", buf, start: start + 1, end };
  if (first === CLOSED) return { kind: "inclusive", buf, start: start + 1, end };
  if (end - start !== 1) return undefined;
  if (first === LOWEST) return { kind: "lowest", buf, start, end };
  return first === HIGHEST ? { kind: "highest", buf, start, end } : undefined;
}

export interface PositionRange {
  from: number;
  to: number;
}

/** Returns the positions with scores from `min` to `max`. An inclusive infinite bound needs no search, and so reads no page. */
export function findScoreRange(zset: Zset, min: ScoreBound, max: ScoreBound): PositionRange {
  const isFromFirst = min.score === Number.NEGATIVE_INFINITY && !min.isExclusive;
  const isToLast = max.score === Number.POSITIVE_INFINITY && !max.isExclusive;
  return {
    from: isFromFirst ? 0 : zset.rankOfScore(min.score, min.isExclusive),
    to: isToLast ? zset.count() : zset.rankOfScore(max.score, !max.isExclusive),
  };
}

/** Returns the rank range of the members from `min` to `max`, as in ZRANGEBYLEX. Assumes that all scores are equal. */
export function findNameRange(zset: Zset, min: NameBound, max: NameBound): PositionRange {
  return { from: positionOf(zset, min, min.kind === "exclusive"), to: positionOf(zset, max, max.kind === "inclusive") };
}

function positionOf(zset: Zset, bound: NameBound, isAfterEqual: boolean): number {
  if (bound.kind === "lowest") return 0;
  if (bound.kind === "highest") return zset.count();
  return zset.rankOfName(bound.buf, bound.start, bound.end, isAfterEqual);
}

/** Converts the inclusive indexes `first` and `last` to a range [from, to). A negative index counts from the end, as in LRANGE. */
export function findIndexRange(count: number, first: number, last: number): PositionRange {
  const from = first < 0 ? Math.max(0, count + first) : first;
  const to = (last < 0 ? count + last : Math.min(last, count - 1)) + 1;
  return { from, to: Math.max(from, to) };
}
