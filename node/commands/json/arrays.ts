/** The JSON commands that search and change arrays. A negative index counts from the end. */

import type { Steps } from "../../base/steps.ts";
import { findElement, searchElements } from "../../datatypes/json/elements.ts";
import { MAX_DEPTH, MAX_DOCUMENT_BYTES } from "../../datatypes/json/limits.ts";
import { countChildrenOf } from "../../datatypes/json/paths/find-matches.ts";
import { Meter, workLimitOf } from "../../datatypes/json/paths/meter.ts";
import { appendChildren, type ByteRange, insertElements, removeRange } from "../../datatypes/json/splice.ts";
import type { CompactJson } from "../../datatypes/json/text/compact.ts";
import { JsonFault, TOO_DEEP } from "../../datatypes/json/text/fault.ts";
import { TextBuilder } from "../../datatypes/json/text-builder.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { readClampedInteger } from "../argument-reader.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";
import { leaveUnlogged } from "../table/unlogged.ts";
import { editEach, type Operation, openTarget, readEach, refuse, replyInteger } from "./each-match.ts";
import { JSON_ERRORS } from "./json-errors.ts";
import { readJsonArgument } from "./open-document.ts";
import {
  formatAt,
  isFormatOption,
  needsResp3Text,
  type ReplyFormat,
  replyInFormat,
  wrongFormatText,
} from "./reply-format.ts";

const OUT_OF_BOUNDS = new JsonFault("index out of bounds");
const FORMAT_NEEDS_JSONPATH = "ERR FORMAT needs a path that begins with '$'";

/** Returns the array index in argument `at`, or `fallback` if that argument is omitted. Returns undefined after an error reply. */
function readIndex(context: DataContext, at: number, fallback = 0): number | undefined {
  if (at >= context.argv.count) return fallback;
  return readClampedInteger(context.argv, at) ?? refuse(context, ERRORS.notInteger);
}

/** Converts an array index to a position. A negative index counts from the end, and the result is never below 0. */
function resolveIndex(index: number, length: number): number {
  return index < 0 ? Math.max(0, length + index) : index;
}

export function executeArrappend(context: DataContext, record: LiveRecord): Steps {
  return insertValues(context, record, { firstValue: 3 });
}

export function* executeArrinsert(context: DataContext, record: LiveRecord): Steps {
  const index = readIndex(context, 3);
  if (index !== undefined) yield* insertValues(context, record, { firstValue: 4, index });
}

/** Without an index, the values are appended. */
function* insertValues(
  context: DataContext,
  record: LiveRecord,
  { firstValue, index }: { readonly firstValue: number; readonly index?: number },
): Steps {
  const target = openTarget(context, record);
  const values = target && (yield* readValues(context, firstValue));
  if (target === undefined || values === undefined) return;
  const addedCount = context.argv.count - firstValue;
  yield* editEach<number>(target, {
    kind: "array",
    *apply(text, array, edits) {
      if (array.depth + 1 + values.depth > MAX_DEPTH) return TOO_DEEP;
      const length = yield* countChildrenOf(text, array);
      if (index !== undefined && Math.abs(index) > length) return OUT_OF_BOUNDS;
      const position = resolveIndex(index ?? length, length);
      if (position === length) edits.push(appendChildren(array, [values.text]));
      else edits.push(insertElements((yield* findElement(text, array, position)).start, values.text));
      return length + addedCount;
    },
    reply: replyInteger,
  });
}

/**
 * Parses the JSON values in the arguments from `first` on.
 * Returns them as one comma-separated text, with their maximum nesting depth.
 * Returns undefined after an error reply.
 */
function* readValues(context: DataContext, first: number): Steps<CompactJson | undefined> {
  const { argv } = context;
  if (argv.count === first + 1) return yield* readJsonArgument(context, first);
  let sizeBytes = -1;
  for (let at = first; at < argv.count; at++) sizeBytes += argv.lengthOf(at) + 1;
  if (sizeBytes > MAX_DOCUMENT_BYTES) return refuse(context, JSON_ERRORS.tooLarge);
  const joined = new TextBuilder(sizeBytes);
  let depth = 0;
  for (let at = first; at < argv.count; at++) {
    const value = yield* readJsonArgument(context, at);
    if (value === undefined) return undefined;
    depth = Math.max(depth, value.depth);
    joined.separate();
    yield* joined.add(value.text);
  }
  return { text: joined.finish(), depth };
}

/** An index beyond either end pops the element at that end. */
export function* executeArrpop(context: DataContext, record: LiveRecord): Steps {
  const { argv } = context;
  // In `JSON.ARRPOP key FORMAT 0`, FORMAT is a legacy path and 0 is the index. So FORMAT is an option only if no integer follows.
  const hasFormat = isFormatOption(argv, 2) && readClampedInteger(argv, 3) === undefined;
  const format = hasFormat ? readPopFormat(context) : "STRINGS";
  if (format === undefined) return;
  const pathIndex = hasFormat ? 4 : 2;
  if (argv.count > pathIndex + 2) return refuse(context, wrongArityText("json.arrpop"));
  const index = readIndex(context, pathIndex + 1, -1);
  if (index === undefined) return;
  const opened = openTarget(context, record, { pathIndex });
  if (opened === undefined) return;
  if (hasFormat && opened.path.isLegacy && pathIndex < argv.count) return refuse(context, FORMAT_NEEDS_JSONPATH);
  const target = hasFormat ? { ...opened, path: { ...opened.path, isLegacy: false } } : opened;
  yield* editEach<(ByteRange & { readonly text: Buffer }) | null>(target, {
    kind: "array",
    *apply(text, array, edits) {
      const length = yield* countChildrenOf(text, array);
      if (length === 0) return null;
      const { start, end } = yield* findElement(text, array, Math.min(resolveIndex(index, length), length - 1));
      edits.push(removeRange(text, start, end));
      return { text, start, end };
    },
    reply: (reply, value) => (value === null ? reply.nil() : replyInFormat(reply, value.text, { value, format })),
  });
}

/** Parses the FORMAT option of JSON.ARRPOP. Returns undefined after an error reply. */
function readPopFormat(context: DataContext): ReplyFormat | undefined {
  const { argv, reply } = context;
  const format = formatAt(argv, 3);
  if (format === undefined || format === "STRING") return refuse(context, wrongFormatText("STRINGS"));
  if (!hasReplayRule(levelOf(context), "jsonCorrections")) return refuse(context, ERRORS.syntax);
  // FORMAT needs RESP3, so refuse a RESP2 client, and keep the refused command out of the log.
  // The log does not record the client's protocol, so a replay could not repeat the refusal and would pop.
  return reply.protocol === 2 && leaveUnlogged(context) ? refuse(context, needsResp3Text(format)) : format;
}

export function* executeArrtrim(context: DataContext, record: LiveRecord): Steps {
  const start = readIndex(context, 3);
  const stop = start === undefined ? undefined : readIndex(context, 4);
  if (start === undefined || stop === undefined) return;
  const target = openTarget(context, record);
  if (target === undefined) return;
  yield* editEach<number>(target, {
    kind: "array",
    *apply(text, array, edits) {
      const length = yield* countChildrenOf(text, array);
      const first = resolveIndex(start, length);
      const last = Math.min(resolveIndex(stop, length), length - 1);
      const cut = (from: number, to: number) => edits.push({ start: from, end: to, pieces: [] });
      if (first > last) {
        if (length > 0) cut(array.start + 1, array.end - 1);
        return 0;
      }
      if (first > 0) cut(array.start + 1, (yield* findElement(text, array, first)).start);
      if (last < length - 1) cut((yield* findElement(text, array, last)).end, array.end - 1);
      return last - first + 1;
    },
    reply: replyInteger,
  });
}

/**
 * `JSON.ARRINDEX key path value [start [stop]]`. `stop` is exclusive, and a `stop` of 0 means the end of the array.
 * A `start` beyond the end is treated as the last element.
 */
export function* executeArrindex(context: DataContext, record: LiveRecord): Steps {
  const start = readIndex(context, 4);
  const stop = start === undefined ? undefined : readIndex(context, 5);
  if (start === undefined || stop === undefined) return;
  const target = openTarget(context, record);
  const value = target && (yield* readJsonArgument(context, 3))?.text;
  if (target === undefined || value === undefined) return;
  let meter: Meter | undefined;
  const operation: Operation<number> = {
    kind: "array",
    *apply(text, array) {
      const length = start === 0 && stop >= 0 ? Number.POSITIVE_INFINITY : yield* countChildrenOf(text, array);
      const fromIndex = Math.min(resolveIndex(start, length), length - 1);
      const toIndex = stop === 0 ? length : resolveIndex(stop, length);
      meter ??= new Meter(workLimitOf(text.length + value.length));
      return yield* searchElements(text, array, { value, fromIndex, toIndex, meter });
    },
    reply: replyInteger,
  };
  yield* readEach(target, operation, "nothing");
}
