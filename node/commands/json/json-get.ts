/** JSON.GET and JSON.MGET. A reply is measured first, and then copied from the document without a buffer in between. */

import type { Argv } from "../../base/argv.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { findValues } from "../../datatypes/json/paths/find-matches.ts";
import { MAX_MATCHES } from "../../datatypes/json/paths/meter.ts";
import { PARSE_COST } from "../../datatypes/json/paths/parse-path.ts";
import { type JsonPath, PathFault, selectsOne } from "../../datatypes/json/paths/path.ts";
import type { ByteRange } from "../../datatypes/json/splice.ts";
import { type Layout, Printer } from "../../datatypes/json/text/printer.ts";
import { quoteString } from "../../datatypes/json/text/strings.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitStringInSteps } from "../../datatypes/string/string.ts";
import { RECORD_JSON } from "../../engine/format/record-format.ts";
import { wrongArityText } from "../../resp/error-texts.ts";
import type { Protocol, ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord } from "../argument-reader.ts";
import { stringsAhead } from "../string/strings-ahead.ts";
import type { DataContext } from "../table/command.ts";
import { faultText, JSON_ERRORS, MAX_REPLY_TEXT_BYTES, missingPathText } from "./json-errors.ts";
import { loadDocument } from "./load-document.ts";
import { openDocument, parsePathArgument, readPathArgument } from "./open-document.ts";
import { PathBudget } from "./path-budget.ts";
import {
  formatAt,
  isFormatOption,
  needsResp3Text,
  type ReplyFormat,
  replyInFormat,
  wrongFormatText,
} from "./reply-format.ts";

const MAX_PATHS = 4096;
const MAX_LAYOUT_BYTES = 256;
const NOESCAPE = optionWord("noescape");
const LAYOUT_OPTIONS = (["indent", "newline", "space"] as const).map((name) => ({ name, word: optionWord(name) }));
const NO_BYTES = Buffer.alloc(0);
const NO_LAYOUT: Layout = { indent: NO_BYTES, newline: NO_BYTES, space: NO_BYTES };
const MARKS = Buffer.from("[]{},:");
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT, COMMA, COLON] = [0, 1, 2, 3, 4, 5];

interface GetRequest {
  /** The indexes of the arguments that are paths. */
  readonly indexes: number[];
  layout: Layout | undefined;
  format: ReplyFormat;
}

/** The values of one path. */
interface Selection {
  readonly text: Buffer;
  readonly matches: readonly ByteRange[];
  /** Whether only the first match is printed, instead of an array of all matches. */
  readonly isOne: boolean;
}

/** The values and the layout from which a reply's JSON text is printed. */
interface Answer {
  readonly selections: readonly Selection[];
  /** For several paths: the name of each selection in the reply's object, with its quotes. */
  readonly names: readonly Buffer[] | undefined;
  readonly layout: Layout | undefined;
}

export function* executeJsonGet(context: DataContext, record: LiveRecord): Steps {
  const { argv, reply } = context;
  const request = readRequest(argv, reply.protocol);
  if (typeof request === "string") return reply.error(request);
  const { indexes, layout } = request;
  if (!openDocument(context, record)) return;
  if (indexes.length > 1 || request.format !== "STRING") return yield* replySeveral(context, record, request);
  const index = indexes[0] ?? argv.count;
  const path = readPathArgument(context, index);
  if (path === undefined) return;
  if (!record.exists) return reply.nil();
  if (path.isRoot && layout === undefined) return yield* replyRoot(context, record, path.isLegacy);
  const found = yield* findValues(yield* loadDocument(context, record), path);
  if (found instanceof PathFault) return reply.error(faultText(found));
  const isOne = selectsOne(path);
  if (isOne && found.matches.length === 0) return reply.error(missingPathText(argv.text(index)));
  yield* replyAnswer(reply, { selections: [{ ...found, isOne }], names: undefined, layout });
}

export function* executeJsonMget(context: DataContext, record: LiveRecord): Steps {
  const { argv, reply, tx } = context;
  const path = parsePathArgument(context, argv.count - 1);
  const budget = new PathBudget(reply);
  const ahead = stringsAhead(tx, argv, { from: 1, to: argv.count - 1 });
  reply.array(argv.count - 2);
  for (let index = 1; index < argv.count - 1; index++) {
    // As in Redis, an invalid path matches nothing.
    if (!record.findArgument(tx, argv, index) || record.type !== RECORD_JSON || path instanceof PathFault) reply.nil();
    else if (path.isRoot) yield* ahead.run(index, replyRoot(context, record, path.isLegacy));
    else {
      const isOne = selectsOne(path);
      budget.noteDocument(argv.text(index), stringSize(record));
      const found = yield* findValues(yield* ahead.run(index, loadDocument(context, record)), path, budget);
      if (found instanceof PathFault) reply.error(faultText(found));
      else if (isOne && found.matches.length === 0) reply.nil();
      else yield* replyAnswer(reply, { selections: [{ ...found, isOne }], names: undefined, layout: undefined });
    }
    if (isPauseDue(record.payloadSize)) yield;
  }
}

/** Parses the arguments of JSON.GET, in which options and paths may be mixed. Returns the request or an error text. */
function readRequest(argv: Argv, protocol: Protocol): GetRequest | string {
  const request: GetRequest = { indexes: [], layout: undefined, format: "STRING" };
  for (let i = 2; i < argv.count; i++) {
    const name = layoutOptionAt(argv, i);
    const hasPath = request.indexes.length > 0;
    // After a path, the word FORMAT is an option only if a format name follows. Otherwise it is another path.
    if (isFormatOption(argv, i) && (!hasPath || formatAt(argv, i + 1) !== undefined)) {
      const format = formatAt(argv, ++i);
      if (format === undefined || format === "STRINGS") return wrongFormatText("STRING");
      if (protocol === 3) request.format = format;
      else if (format !== "STRING" && !hasPath) return needsResp3Text(format);
    } else if (name === undefined) {
      // NOESCAPE has no effect, because characters outside ASCII are never escaped.
      if (!isWord(argv, i, NOESCAPE)) request.indexes.push(i);
      if (request.indexes.length > MAX_PATHS) return `ERR JSON.GET takes at most ${MAX_PATHS} paths`;
    } else if (++i === argv.count) return wrongArityText("json.get");
    else if (argv.lengthOf(i) > MAX_LAYOUT_BYTES) {
      return `ERR ${name.toUpperCase()} may have at most ${MAX_LAYOUT_BYTES} bytes`;
    } else request.layout = { ...(request.layout ?? NO_LAYOUT), [name]: argv.view(i) };
  }
  return request;
}

function layoutOptionAt(argv: Argv, index: number): keyof Layout | undefined {
  for (const { name, word } of LAYOUT_OPTIONS) if (isWord(argv, index, word)) return name;
  return undefined;
}

/** Replies with the whole document by copying its stored bytes, without parsing them. */
function* replyRoot({ reply, tx }: DataContext, record: LiveRecord, isLegacy: boolean): Steps {
  reply.bulkBegin(stringSize(record) + (isLegacy ? 0 : 2), 0);
  if (!isLegacy) reply.raw(MARKS, OPEN_ARRAY, OPEN_ARRAY + 1);
  if (record.isTree) yield* visitStringInSteps(tx, record, (buf, start, end) => reply.raw(buf, start, end));
  else reply.raw(record.buf, record.payloadStart, record.payloadEnd);
  if (!isLegacy) reply.raw(MARKS, CLOSE_ARRAY, CLOSE_ARRAY + 1);
  reply.bulkEnd();
}

/**
 * Replies to a JSON.GET that has several paths or an EXPAND format.
 * - With FORMAT STRING, the reply is a JSON object that maps each path to an array of its matches.
 *   If all paths are legacy paths, each maps to a single value instead.
 * - With an EXPAND format, the reply is a RESP array that holds one array of matches per path.
 */
function* replySeveral(context: DataContext, record: LiveRecord, request: GetRequest): Steps {
  const { argv, reply } = context;
  const { layout, format } = request;
  const isText = format === "STRING";
  const indexes = request.indexes.length > 0 ? request.indexes : [argv.count];
  const parseCostOf = (index: number): number => (index < argv.count ? PARSE_COST * argv.lengthOf(index) : 0);
  const seen = new Set<string>();
  const distinct: number[] = [];
  let isLegacy = isText;
  for (const index of indexes) {
    const path = readPathArgument(context, index);
    if (path === undefined) return;
    isLegacy &&= path.isLegacy;
    const { size } = seen;
    if (!isText || seen.add(argv.text(index)).size > size) distinct.push(index);
    if (isPauseDue(parseCostOf(index))) yield;
  }
  if (!record.exists) return reply.nil();
  const text = yield* loadDocument(context, record);
  const selections: Selection[] = [];
  const names: Buffer[] = [];
  const budget = new PathBudget(reply);
  let valueCount = 0;
  let computedBytes = 0;
  for (const index of distinct) {
    // Parse the path a second time. Keeping the results of the first loop would cost more,
    // as there can be thousands of long paths.
    const path = readPathArgument(context, index) as JsonPath;
    const found = yield* findValues(text, path, budget);
    if (found instanceof PathFault) return reply.error(faultText(found));
    const isOne = isLegacy && selectsOne(path);
    if (isOne && found.matches.length === 0) return reply.error(missingPathText(argv.text(index)));
    valueCount += found.matches.length;
    if (valueCount > MAX_MATCHES) return reply.error(`ERR the paths match more than ${MAX_MATCHES} values together`);
    if (found.text !== text) computedBytes += found.text.length;
    if (computedBytes > MAX_REPLY_TEXT_BYTES) return reply.error(JSON_ERRORS.replyTooLarge);
    reply.checkRoom(computedBytes);
    selections.push({ ...found, isOne });
    if (isText) names.push(quoteString(argv.view(index)));
    if (isPauseDue(parseCostOf(index))) yield;
  }
  yield* isText ? replyAnswer(reply, { selections, names, layout }) : replyExpanded(reply, selections, format);
}

function* replyExpanded(reply: ReplyWriter, selections: readonly Selection[], format: ReplyFormat): Steps {
  let sizeBytes = 0;
  for (const { matches } of selections) {
    for (const { start, end } of matches) {
      sizeBytes += end - start;
      if (isPauseDue()) yield;
    }
  }
  if (sizeBytes > MAX_REPLY_TEXT_BYTES) return reply.error(JSON_ERRORS.replyTooLarge);
  reply.checkRoom(sizeBytes);
  reply.array(selections.length);
  for (const { text, matches } of selections) {
    reply.array(matches.length);
    for (const value of matches) yield* replyInFormat(reply, text, { value, format });
  }
}

function* replyAnswer(reply: ReplyWriter, answer: Answer): Steps {
  const counter = new Printer(answer.layout);
  yield* printAnswer(counter, answer);
  if (counter.sizeBytes > MAX_REPLY_TEXT_BYTES) return reply.error(JSON_ERRORS.replyTooLarge);
  reply.checkRoom(counter.sizeBytes);
  reply.bulkBegin(counter.sizeBytes, 0);
  yield* printAnswer(new Printer(answer.layout, reply), answer);
  reply.bulkEnd();
}

/** Prints the reply's JSON text. Stops early once the text exceeds MAX_REPLY_TEXT_BYTES. */
function* printAnswer(printer: Printer, { selections, names }: Answer): Steps {
  let chargedBytes = 0;
  for (let i = 0; i < selections.length; i++) {
    const { text, matches, isOne } = selections[i] as Selection;
    const name = names?.[i];
    if (name !== undefined) {
      printMark(printer, i === 0 ? OPEN_OBJECT : COMMA);
      for (let at = 0; at < name.length;) at = printer.print(name, at, name.length);
      printMark(printer, COLON);
    }
    if (!isOne) printMark(printer, OPEN_ARRAY);
    for (let position = 0; position < (isOne ? 1 : matches.length); position++) {
      if (position > 0) printMark(printer, COMMA);
      const { start, end } = matches[position] as ByteRange;
      for (let at = start; at < end;) {
        at = printer.print(text, at, end);
        if (printer.sizeBytes > MAX_REPLY_TEXT_BYTES) return;
        if (isPauseDue(printer.sizeBytes - chargedBytes)) yield;
        chargedBytes = printer.sizeBytes;
      }
    }
    if (!isOne) printMark(printer, CLOSE_ARRAY);
    if (name !== undefined && isPauseDue(name.length)) yield;
  }
  if (names !== undefined) printMark(printer, CLOSE_OBJECT);
}

function printMark(printer: Printer, mark: number): void {
  printer.print(MARKS, mark, mark + 1);
}
