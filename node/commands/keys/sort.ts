/**
 * SORT and SORT_RO. The result depends on the elements alone, never on how a set happens to be stored:
 * - ALPHA compares bytes, in no locale.
 * - Ties between numeric weights are broken by comparing the elements.
 *   With BY … ALPHA, ties keep their order in a list, and are broken by comparing the elements in a set or sorted set.
 * - A set has no order to keep, so `BY nosort` sorts it as ALPHA does.
 * With LIMIT, only `offset + count` elements are kept in memory.
 */

import { type BufferRange, isSpace } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { List } from "../../datatypes/collections/list.ts";
import { RedisSet } from "../../datatypes/collections/set.ts";
import { forEachAhead, Lookahead } from "../../datatypes/lookahead.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import type { PositionRange } from "../../datatypes/zset/bounds.ts";
import { NO_BYTES, Shortlist, type ShortlistRow } from "../../datatypes/zset/shortlist.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { RECORD_SET, RECORD_ZSET } from "../../engine/format/record-format.ts";
import { parseDouble } from "../argument-reader.ts";
import { openCollection, openToReplace } from "../elements/open-collection.ts";
import { storeEvents } from "../events/event-rules.ts";
import type { MissRule } from "../events/key-events.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { readSortOptions, SORT_KEYS, SORT_RO_KEYS, type SortOptions } from "./sort-options.ts";
import { lookUp, type SortPattern } from "./sort-pattern.ts";

const NOT_DOUBLE = "ERR One or more scores can't be converted into double";
/** The smallest normal double. C's `strtod` reports a smaller non-zero magnitude as out of range. */
const MIN_NORMAL = 2.2250738585072014e-308;
const ELEMENT_ALONE: readonly SortPattern[] = [{ kind: "element" }];
/** The estimated overhead per stored element. */
const ELEMENT_BYTES = 8;

const makeTools = () => ({
  record: new LiveRecord(),
  list: new List(),
  set: new RedisSet(),
  zset: new Zset(),
  result: new List(),
});

type Source = List | RedisSet | Zset;

interface WalkStart {
  readonly skippedCount: number;
  readonly isBackward: boolean;
}

/** The elements of the result, before GET is applied to them. */
interface Selection {
  readonly count: number;
  /** Returns the next element, which is valid until the next call. */
  readonly next: () => BufferRange;
  /** Returns the element at `index` for a probe, and does not affect which element `next` returns. */
  readonly peek: (index: number) => BufferRange;
}

function* executeSort(context: DataContext, tools: ReturnType<typeof makeTools>, mayStore: boolean): Steps {
  const { argv, reply, tx } = context;
  const { record, list, set, zset, result } = tools;
  const options = readSortOptions(argv, mayStore);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  record.findArgument(tx, argv, 1);
  const source = record.type === RECORD_SET ? set : record.type === RECORD_ZSET ? zset : list;
  if (!openCollection(context, source)) return;
  if (source === set && !options.isSorted) options.isSorted = options.isAlpha = true;
  const selection = options.isSorted
    ? yield* selectSorted(context, source, options)
    : selectInOrder(context, source, options);
  if (selection === undefined) reply.error(NOT_DOUBLE);
  else if (options.storeIndex > 0) yield* storeSelection(context, selection, { options, result });
  else yield* replySelection(context, selection, options);
}

/** Converts `LIMIT offset count` to the range [from, to) of positions in the sorted result. */
function windowOf(source: Source, { offset, count }: SortOptions): PositionRange {
  const size = source.count();
  const from = Math.min(Math.max(offset, 0), size);
  return { from, to: count < 0 ? size : Math.min(from + count, size) };
}

/** Selects the elements in their stored order, without sorting. Reads only those within LIMIT. */
function selectInOrder(context: DataContext, source: Source, options: SortOptions): Selection {
  const { from, to } = windowOf(source, options);
  const start = { skippedCount: from, isBackward: options.isDescending };
  return { count: to - from, next: walk(source, start), peek: makePeek(context, source, start) };
}

/** Sorts the elements and selects those within LIMIT. Returns undefined if any numeric weight is invalid, even outside LIMIT. */
function* selectSorted(context: DataContext, source: Source, options: SortOptions): Steps<Selection | undefined> {
  const { from, to } = windowOf(source, options);
  const rows = new Shortlist({
    limit: from < to ? to : 1,
    isDescending: options.isDescending,
    ordersPayloads: !(source instanceof List),
    checkRoom: context.reply.checkRoom,
  });
  const start = { skippedCount: 0, isBackward: false };
  const nextElement = walk(source, start);
  const peekElement = makePeek(context, source, start);
  const count = source.count();
  const lookUpWeight = (index: number) => lookUp(context, options.by, peekElement(index));
  const ahead =
    options.by.kind === "key" ? new Lookahead({ tx: context.tx, from: 0, to: count, lookUp: lookUpWeight }) : undefined;
  try {
    for (let index = 0; index < count; index++) {
      if (ahead?.moveTo(index)) yield* ahead.load();
      const element = nextElement();
      const weight = lookUp(context, options.by, element);
      const sizeBytes = element.end - element.start + (weight ? weight.end - weight.start : 0);
      const row = makeRow(options, element, weight);
      if (row === undefined) return undefined;
      if (rows.add(row)) yield* rows.cut();
      if (isPauseDue(sizeBytes)) yield;
    }
  } catch (thrown) {
    throw ahead?.missAhead(thrown) ?? thrown;
  }
  const order = yield* rows.orderInSteps();
  const peek = (index: number) => {
    rows.stand(order[from + index] as number);
    return isByText(options) ? rows.payload : rows.name;
  };
  let position = 0;
  return { count: to - from, next: () => peek(position++), peek };
}

function isByText({ isAlpha, by }: SortOptions): boolean {
  return isAlpha && by.kind === "key";
}

/**
 * Builds an element's sort key from its weight. Returns undefined if the sort is numeric and the weight is not a number.
 * A missing weight counts as 0 in a numeric sort, and sorts first with ALPHA.
 */
function makeRow(
  options: SortOptions,
  element: BufferRange,
  weight: BufferRange | undefined,
): ShortlistRow | undefined {
  if (isByText(options)) return { score: weight ? 1 : 0, name: weight ?? NO_BYTES, payload: element, note: 0 };
  const score = options.isAlpha || weight === undefined ? 0 : parseWeight(weight);
  return score === undefined ? undefined : { score, name: element, payload: NO_BYTES, note: 0 };
}

/** Parses a numeric weight. Unlike in a score, leading spaces are allowed, a zero byte ends the number, and an empty text is 0. */
function parseWeight({ buf, start, end }: BufferRange): number | undefined {
  let last = start;
  while (last < end && buf[last] !== 0) last++;
  if (last === start) return 0;
  let first = start;
  while (first < last && isSpace(buf[first] as number)) first++;
  const value = parseDouble(buf, first, last);
  return value && Math.abs(value) < MIN_NORMAL ? undefined : value;
}

/**
 * Returns a function that returns the next element of `source` on each call. The caller must not read past the end.
 * `isBackward` is ignored for a set.
 */
function walk(source: Source, { skippedCount, isBackward }: WalkStart): () => BufferRange {
  let isFirst = true;
  return () => {
    if (source instanceof List) {
      if (isFirst) source.standOn(isBackward ? source.count() - 1 - skippedCount : skippedCount);
      else source.move(isBackward);
    } else if (source instanceof Zset && isBackward) {
      if (isFirst) source.seekBack(source.count() - skippedCount);
      source.previous();
    } else {
      if (isFirst) source.seek(skippedCount);
      source.next();
    }
    isFirst = false;
    return source.element;
  };
}

/** Returns a function that finds the elements of a `walk` by their index, through a second handle on the source. */
function makePeek(
  { tx, argv }: DataContext,
  source: Source,
  { skippedCount, isBackward }: WalkStart,
): Selection["peek"] {
  let second: Source | undefined;
  return (index) => {
    if (second === undefined) {
      const opened = source instanceof List ? new List() : source instanceof Zset ? new Zset() : new RedisSet();
      opened.open(tx, argv, 1);
      second = opened;
    }
    return walk(second, { skippedCount: skippedCount + index, isBackward })();
  };
}

/** Calls `visit` with the value of each pattern for each selected element. */
function* visitValues(
  context: DataContext,
  { selection, patterns }: { selection: Selection; patterns: readonly SortPattern[] },
  visit: (value: BufferRange | undefined) => void,
): Steps {
  const patternAt = (index: number) => patterns[index % patterns.length] as SortPattern;
  const lookUpAhead = (index: number) => {
    const pattern = patternAt(index);
    if (pattern.kind === "key") lookUp(context, pattern, selection.peek(Math.floor(index / patterns.length)));
  };
  let element: BufferRange = NO_BYTES;
  yield* forEachAhead(
    { tx: context.tx, from: 0, to: selection.count * patterns.length, lookUp: lookUpAhead },
    (index) => {
      if (index % patterns.length === 0) {
        // Copy the range, because `peek` may reuse its object.
        const { buf, start, end } = selection.next();
        element = { buf, start, end };
      }
      const value = lookUp(context, patternAt(index), element);
      visit(value);
      return value ? value.end - value.start : 0;
    },
  );
}

function patternsOf({ gets }: SortOptions): readonly SortPattern[] {
  return gets.length > 0 ? gets : ELEMENT_ALONE;
}

function* replySelection(context: DataContext, selection: Selection, options: SortOptions): Steps {
  const { reply } = context;
  const patterns = patternsOf(options);
  reply.array(selection.count * patterns.length);
  yield* visitValues(context, { selection, patterns }, (value) => {
    if (value === undefined) reply.nil();
    else reply.bulk(value.buf, value.start, value.end);
  });
}

/**
 * Stores the result of SORT. The destination is replaced only at the end,
 * so it may also be the source or a key that a pattern reads.
 */
function* storeSelection(
  context: DataContext,
  selection: Selection,
  { options, result }: { options: SortOptions; result: List },
): Steps {
  const { reply } = context;
  const patterns = patternsOf(options);
  let sizeBytes = 0;
  let checkedBytes = 0;
  openToReplace(context, result, options.storeIndex);
  yield* visitValues(context, { selection, patterns }, ({ buf, start, end } = NO_BYTES) => {
    // Check the result's size each time it doubles. GET patterns can fetch the same large value any number of times, so the
    // result may be far larger than the stored data.
    sizeBytes += end - start + ELEMENT_BYTES;
    if (sizeBytes > 2 * checkedBytes) {
      reply.checkRoom(sizeBytes);
      checkedBytes = sizeBytes;
    }
    result.append(buf, start, end);
  });
  result.finishAppending();
  result.closeReplacing();
  reply.integer(selection.count * patterns.length);
}

function makeSort(mayStore: boolean): DataCommand["execute"] {
  return inSteps(makeTools, (context, tools) => executeSort(context, tools, mayStore));
}

/** SORT emits `keymiss` for its source and for the keys that its patterns read, but not for its destination. */
const sortMisses: MissRule = (run) => run.stories.filter((story) => story === run.at(1) || !run.keys().includes(story));

export const sortCommands = defineCommands("generic", [
  {
    name: "sort",
    arity: -2,
    flags: ["write", "denyoom"],
    keys: SORT_KEYS,
    execute: makeSort(true),
    events: storeEvents("l", "sortstore"),
    misses: sortMisses,
    categories: ["set", "sortedset", "list", "dangerous"],
    docs: "1.0.0 | O(N*log(M)) where N is the number of elements and M of those up to the end of LIMIT | Returns or stores the elements of a list, set or sorted set, sorted by themselves or by other keys.",
  },
  {
    name: "sort_ro",
    arity: -2,
    flags: ["readonly"],
    keys: SORT_RO_KEYS,
    execute: makeSort(false),
    misses: sortMisses,
    categories: ["set", "sortedset", "list", "dangerous"],
    docs: "7.0.0 | O(N*log(M)) where N is the number of elements and M of those up to the end of LIMIT | Returns the elements of a list, set or sorted set, sorted by themselves or by other keys.",
  },
]);
