/**
 * Shared code of the commands that apply one operation to each value that a path matches, such as JSON.ARRLEN and JSON.TOGGLE.
 *
 * - With a JSONPath (`$.a`), the reply has one result per match. The result is null if the value has the wrong JSON type.
 * - With a legacy path (`.a`), the reply is a single result. A read returns that of the first match.
 *   A write changes all matches of the right type, and returns the result of the last.
 *
 * All results are computed before anything is written, so a command that fails changes nothing.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { dropUnchangedPages, patchDocument, readDocument, writeDocument } from "../../datatypes/json/document.ts";
import { MAX_DOCUMENT_BYTES, MAX_SCANNED_BYTES } from "../../datatypes/json/limits.ts";
import { findMatches, type Match } from "../../datatypes/json/paths/find-matches.ts";
import { type JsonPath, PathFault } from "../../datatypes/json/paths/path.ts";
import { type JsonKind, kindAt } from "../../datatypes/json/paths/scanner.ts";
import type { Edit } from "../../datatypes/json/splice.ts";
import { JsonFault, TOO_MUCH_WORK } from "../../datatypes/json/text/fault.ts";
import { COPY_COST_SHIFT, COPY_STEP_BYTES } from "../../datatypes/json/text-builder.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { DataContext } from "../table/command.ts";
import { requireDocumentMemory, requireEditMemory, spliceToStore } from "./edit-memory.ts";
import { faultText, JSON_ERRORS, missingKeyText, missingPathText, wrongValueText } from "./json-errors.ts";
import { openDocument, readPathArgument } from "./open-document.ts";

/** A command's key and path. */
export interface Target {
  readonly context: DataContext;
  readonly record: LiveRecord;
  readonly path: JsonPath;
  /** The index of the path argument. If the path is omitted, the index is past the last argument. */
  readonly pathIndex: number;
}

export interface Found {
  readonly text: Buffer;
  readonly matches: readonly Match[];
}

export interface Operation<Result> {
  /** The JSON type that the operation applies to. */
  readonly kind: JsonKind;
  /** Computes the result for one matched value. To change the value, a write command appends to `edits`. */
  readonly apply: (text: Buffer, match: Match, edits: Edit[]) => Steps<Result | JsonFault>;
  readonly reply: (reply: ReplyWriter, result: Result) => Steps | void;
}

/** Parses the path and looks up the key, which may be missing. Returns undefined after an error reply. */
export function openTarget(
  context: DataContext,
  record: LiveRecord,
  { keyIndex = 1, pathIndex = 2 } = {},
): Target | undefined {
  const path = readPathArgument(context, pathIndex);
  return path !== undefined && openDocument(context, record, keyIndex)
    ? { context, record, path, pathIndex }
    : undefined;
}

/** Reads the document and finds the path's matches. Returns undefined after an error reply. A missing key is an error. */
export function* findTarget({ context, record, path }: Target): Steps<Found | undefined> {
  const { reply, tx } = context;
  if (!record.exists) return refuse(context, JSON_ERRORS.noKey);
  requireDocumentMemory(reply, record);
  const text = yield* readDocument(tx, record);
  const matches = yield* findMatches(text, path, { mayRemember: record.isTree });
  return matches instanceof PathFault ? refuse(context, faultText(matches)) : { text, matches };
}

/** Like `findTarget`, but also checks that there is enough memory to edit all matches. */
export function* findEditTarget(target: Target): Steps<Found | undefined> {
  const found = yield* findTarget(target);
  if (found !== undefined) requireEditMemory(target.context.reply, found.matches.length);
  return found;
}

export function refuse({ reply }: DataContext, error: string): undefined {
  reply.error(error);
  return undefined;
}

function pathTextOf({ context: { argv }, pathIndex }: Target): string {
  return pathIndex < argv.count ? argv.text(pathIndex) : ".";
}

export function refuseMissingPath(target: Target): undefined {
  return refuse(target.context, missingPathText(pathTextOf(target)));
}

/**
 * What may be missing for a read with a legacy path to reply null instead of an error.
 * `nothing`: it is always an error. `key`: a missing key gives null. `keyOrPath`: a path without a match gives null too.
 */
export type AllowedAbsence = "nothing" | "key" | "keyOrPath";

export function* readEach<Result>(target: Target, operation: Operation<Result>, allowed: AllowedAbsence): Steps {
  const { context, record, path } = target;
  if (!record.exists) {
    if (path.isLegacy && allowed !== "nothing") return context.reply.nil();
    return refuse(context, missingKeyText(pathTextOf(target)));
  }
  const all = yield* findTarget(target);
  if (all === undefined) return;
  if (path.isLegacy && allowed === "keyOrPath" && all.matches.length === 0) return context.reply.nil();
  const found = path.isLegacy ? { text: all.text, matches: all.matches.slice(0, 1) } : all;
  const outcome = yield* applyToEach(context, found, operation);
  if (outcome !== undefined) yield* replyResults(target, outcome, operation);
}

/**
 * Applies `operation` to each value that the path matches, replies, and stores the edited document.
 * @param replyAll writes the reply, for a command that does not use the default format.
 */
export function* editEach<Result>(
  target: Target,
  operation: Operation<Result>,
  replyAll: typeof replyResults<Result> = replyResults,
): Steps {
  const { context, record } = target;
  const found = yield* findEditTarget(target);
  const outcome = found && (yield* applyToEach(context, found, operation));
  if (outcome === undefined) return;
  if (outcome.edits.length === 0) return yield* replyAll(target, outcome, operation);
  const { offset, text, edits } = dropUnchangedPages(record, outcome.found.text, outcome.edits);
  const edited = yield* spliceToStore(context.reply, text, edits);
  if (edited === undefined || offset + edited.length > MAX_DOCUMENT_BYTES) return refuse(context, JSON_ERRORS.tooLarge);
  // Reply before writing the document. The results may point into the old text, which the write invalidates.
  yield* replyAll(target, outcome, operation);
  yield* offset === 0
    ? writeDocument(context.tx, record, edited)
    : patchDocument(context.tx, record, { text: edited, offset });
}

export interface Outcome<Result> {
  readonly found: Found;
  /** One result per match. It is undefined if the matched value has the wrong type for the operation. */
  readonly results: readonly (Result | undefined)[];
  readonly edits: readonly Edit[];
}

function* applyToEach<Result>(
  context: DataContext,
  found: Found,
  { kind, apply }: Operation<Result>,
): Steps<Outcome<Result> | undefined> {
  const { text, matches } = found;
  const results: (Result | undefined)[] = [];
  const edits: Edit[] = [];
  let scannedBytes = 0;
  for (const match of matches) {
    if (isPauseDue()) yield;
    if (kindAt(text, match.start) !== kind) {
      results.push(undefined);
      continue;
    }
    scannedBytes += match.end - match.start;
    const result = scannedBytes > MAX_SCANNED_BYTES ? TOO_MUCH_WORK : yield* apply(text, match, edits);
    if (result instanceof JsonFault) return refuse(context, faultText(result));
    results.push(result);
  }
  return { found, results, edits };
}

export function* replyResults<Result>(target: Target, outcome: Outcome<Result>, operation: Operation<Result>): Steps {
  const { reply } = target.context;
  if (!target.path.isLegacy) return yield* replyEach(reply, outcome.results, operation);
  const last = outcome.results.findLast((result) => result !== undefined);
  if (last === undefined) return refuseWrongType(target, outcome.found, operation.kind);
  const steps = operation.reply(reply, last);
  if (steps !== undefined) yield* steps;
}

export function* replyEach<Result>(
  reply: ReplyWriter,
  results: Outcome<Result>["results"],
  operation: Operation<Result>,
): Steps {
  reply.array(results.length);
  for (const result of results) {
    const steps = result === undefined ? reply.nil() : operation.reply(reply, result);
    if (steps !== undefined) yield* steps;
    if (isPauseDue()) yield;
  }
}

/** Replies with the error for a legacy path that matches no value of the expected type. */
function refuseWrongType(target: Target, { text, matches: [first] }: Found, expected: JsonKind): undefined {
  if (first === undefined) return refuseMissingPath(target);
  return refuse(target.context, wrongValueText(pathTextOf(target), expected, kindAt(text, first.start)));
}

export function replyInteger(reply: ReplyWriter, value: number): void {
  reply.integer(value);
}

/** Replies with a bulk string of any size. */
export function* replyBytes(reply: ReplyWriter, bytes: Buffer): Steps {
  reply.bulkBegin(bytes.length);
  for (let start = 0; start < bytes.length; start += COPY_STEP_BYTES) {
    const end = Math.min(bytes.length, start + COPY_STEP_BYTES);
    reply.raw(bytes, start, end);
    if (isPauseDue((end - start) >>> COPY_COST_SHIFT)) yield;
  }
  reply.bulkEnd();
}
