/**
 * JSON.SET and JSON.MSET. They compute all new documents before the first write,
 * so a command that returns an error changes nothing.
 * A path at which nothing can be set is not an error, as in Redis.
 * That value is skipped, the others are set, and the reply is null.
 */

import { Argv } from "../../base/argv.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { readDocument, replaceDocument, writeDocument } from "../../datatypes/json/document.ts";
import { MAX_DEPTH } from "../../datatypes/json/limits.ts";
import { findInsertions, findMatches } from "../../datatypes/json/paths/find-matches.ts";
import { PARSE_COST } from "../../datatypes/json/paths/parse-path.ts";
import { endsWithIndex, type JsonPath, PathFault } from "../../datatypes/json/paths/path.ts";
import { appendMember, type Edit, keepOutermost, replaceValue } from "../../datatypes/json/splice.ts";
import type { CompactJson } from "../../datatypes/json/text/compact.ts";
import { JsonFault } from "../../datatypes/json/text/fault.ts";
import { FLOAT_TYPES, type FloatType, roundFloatArrays } from "../../datatypes/json/text/float-arrays.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { isWord, optionWord } from "../argument-reader.ts";
import { viewsOf } from "../multi-slot/slot-effects.ts";
import { requireMemory, UNMEASURED_BYTES } from "../steps/work-memory.ts";
import type { DataContext, EffectRule } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";
import { requireDocumentMemory, requireEditMemory, spliceToStore } from "./edit-memory.ts";
import { faultText, JSON_ERRORS, missingPathText } from "./json-errors.ts";
import { openDocument, readJsonArgument, readPathArgument } from "./open-document.ts";
import { PathBudget } from "./path-budget.ts";

const NX = optionWord("nx");
const XX = optionWord("xx");
const FPHA = optionWord("fpha");
const FLOAT_WORDS = FLOAT_TYPES.map(optionWord);
const NOT_STATIC = "ERR wrong static path: a path with a wildcard, a filter or '..' can only replace values that exist";
const OUT_OF_BOUNDS = "ERR index out of bounds";
const INVALID_FPHA = `ERR invalid FPHA type: expected one of ${FLOAT_TYPES.join(", ")}`;

type Condition = "nx" | "xx" | undefined;

interface SetOptions {
  condition: Condition;
  floatType: FloatType | undefined;
}

interface Assignment {
  readonly path: JsonPath;
  readonly value: CompactJson;
  readonly condition: Condition;
  readonly budget?: PathBudget;
}

interface Assigned {
  /** The new text. Undefined if the condition fails, the path's parent is missing, or the value is too deep for every match. */
  readonly text: Buffer | undefined;
  /** The value was set at all matches. */
  readonly isComplete: boolean;
}

const NOT_ASSIGNED: Assigned = { text: undefined, isComplete: false };

export function* executeJsonSet(context: DataContext, record: LiveRecord): Steps {
  const { argv, reply, tx } = context;
  const options = readOptions(argv);
  if (typeof options === "string") return reply.error(options);
  const { condition, floatType } = options;
  const path = readPathArgument(context, 2);
  // Look up the key before parsing the value. A cache miss restarts the command, and would repeat the parsing.
  if (path === undefined || !openDocument(context, record)) return;
  let value = yield* readJsonArgument(context, 3);
  if (value === undefined) return;
  if (floatType !== undefined) {
    const text = yield* roundFloatArrays(value.text, floatType, levelOf(context));
    if (text instanceof JsonFault) return reply.error(faultText(text));
    value = { text, depth: value.depth };
  }
  if (condition === "xx" && !record.exists) return reply.nil();
  if (path.isRoot) {
    if (condition === "nx" && record.exists) return reply.nil();
    yield* replaceDocument(tx, record, value.text);
    return reply.ok();
  }
  if (!record.exists) return reply.error(JSON_ERRORS.notAtRoot);
  requireDocumentMemory(reply, record);
  const assigned = yield* assign(context, yield* readDocument(tx, record), { path, value, condition });
  if (typeof assigned === "string") return reply.error(assigned);
  if (assigned.text !== undefined) yield* writeDocument(tx, record, assigned.text);
  if (assigned.isComplete) reply.ok();
  else reply.nil();
}

/** Parses the options of JSON.SET. Returns them or an error text. */
function readOptions(argv: Argv): SetOptions | string {
  const options: SetOptions = { condition: undefined, floatType: undefined };
  for (let i = 4; i < argv.count; i++) {
    if (options.condition === undefined && isWord(argv, i, NX)) options.condition = "nx";
    else if (options.condition === undefined && isWord(argv, i, XX)) options.condition = "xx";
    else if (options.floatType === undefined && isWord(argv, i, FPHA)) {
      if (++i === argv.count) return wrongArityText("json.set");
      options.floatType = FLOAT_TYPES[FLOAT_WORDS.findIndex((word) => isWord(argv, i, word))];
      if (options.floatType === undefined) return INVALID_FPHA;
    } else return ERRORS.syntax;
  }
  return options;
}

/** Computes the document's text with the value set at the path, without storing it. Returns the outcome or an error text. */
function* assign(context: DataContext, text: Buffer, assignment: Assignment): Steps<Assigned | string> {
  const { path, value, condition, budget } = assignment;
  const { reply } = context;
  const matches = yield* findMatches(text, path, { shared: budget });
  if (matches instanceof PathFault) return faultText(matches);
  if (condition === (matches.length > 0 ? "nx" : "xx")) return NOT_ASSIGNED;
  requireEditMemory(reply, matches.length);
  const edits: Edit[] = [];
  let isTooDeep = false;
  // A nested match disappears when the outer match is replaced, so only the outermost matches are checked for depth.
  for (const match of matches.length > 1 ? yield* keepOutermost(matches) : matches) {
    if (match.depth + value.depth > MAX_DEPTH) isTooDeep = true;
    else edits.push(replaceValue(match, value.text));
    if (isPauseDue()) yield;
  }
  if (matches.length === 0) {
    if (!path.isDefinite) return NOT_STATIC;
    if (endsWithIndex(path)) return OUT_OF_BOUNDS;
    const insertions = yield* findInsertions(text, path, budget);
    if (insertions instanceof PathFault) return faultText(insertions);
    const [insertion] = insertions;
    if (insertion === undefined) return NOT_ASSIGNED;
    isTooDeep = insertion.parent.depth + 1 + value.depth > MAX_DEPTH;
    if (!isTooDeep) edits.push(appendMember(insertion.parent, insertion.name, value.text));
  }
  if (isTooDeep && !hasReplayRule(levelOf(context), "jsonCorrections")) return JSON_ERRORS.tooDeep;
  if (edits.length === 0) return NOT_ASSIGNED;
  const edited = yield* spliceToStore(reply, text, edits);
  return edited === undefined ? JSON_ERRORS.tooLarge : { text: edited, isComplete: !isTooDeep };
}

/** What JSON.MSET will store in one key. */
interface PendingWrite {
  /** The index of an argument that names the key. */
  readonly index: number;
  readonly text: Buffer;
  /** Whether `text` is an edit of the stored document rather than a new document. */
  readonly isEdit: boolean;
}

/** JSON.MSET. Each `key path value` triple sees the effects of the earlier triples. */
export function* executeJsonMset(context: DataContext, record: LiveRecord): Steps {
  const { argv, reply, tx } = context;
  if (argv.count % 3 !== 1) return reply.error(wrongArityText("json.mset"));
  const writes = new Map<string, PendingWrite>();
  const maySkip = hasReplayRule(levelOf(context), "jsonCorrections");
  const budget = new PathBudget(reply);
  let isComplete = true;
  let unmeasuredBytes = 0;
  for (let index = 1; index < argv.count; index += 3) {
    if (isPauseDue(PARSE_COST * argv.lengthOf(index + 1))) yield;
    const path = readPathArgument(context, index + 1);
    if (path === undefined || !openDocument(context, record, index)) return;
    const value = yield* readJsonArgument(context, index + 2);
    if (value === undefined) return;
    const key = argv.text(index);
    if (path.isRoot) {
      writes.set(key, { index, text: value.text, isEdit: false });
      continue;
    }
    const earlier = writes.get(key);
    if (earlier === undefined && !record.exists) return reply.error(JSON_ERRORS.notAtRoot);
    if (earlier === undefined) requireDocumentMemory(reply, record);
    const before = earlier?.text ?? (yield* readDocument(tx, record));
    budget.noteDocument(key, before.length);
    let assigned = yield* assign(context, before, { path, value, condition: undefined, budget });
    // An earlier `key path value` of this command may have shortened the array. Skip this value instead of failing.
    if (assigned === OUT_OF_BOUNDS && earlier !== undefined && maySkip) assigned = NOT_ASSIGNED;
    if (typeof assigned === "string") return reply.error(assigned);
    if (!assigned.isComplete && !maySkip) return reply.error(missingPathText(argv.text(index + 1)));
    isComplete &&= assigned.isComplete;
    const { text } = assigned;
    if (text === undefined) continue;
    writes.set(key, { index, text, isEdit: earlier?.isEdit ?? true });
    // Check the memory as the new documents accumulate.
    // All of them are kept until the end, and even a short command can name many.
    unmeasuredBytes += text.length;
    requireMemory(reply, "json.mset", unmeasuredBytes);
    if (unmeasuredBytes > UNMEASURED_BYTES) unmeasuredBytes = 0;
  }
  for (const { index, text, isEdit } of writes.values()) {
    record.findArgument(tx, argv, index);
    yield* (isEdit ? writeDocument : replaceDocument)(tx, record, text);
    if (isPauseDue(text.length)) yield;
  }
  if (isComplete) reply.ok();
  else reply.nil();
}

/**
 * Splits a JSON.MSET into one command per key. A key that occurs once gets a JSON.SET.
 * A key that occurs several times gets one JSON.MSET, because a separate JSON.SET could fail on a path that JSON.MSET only skips.
 */
export const jsonMsetEffects: EffectRule = ({ argv }) => {
  const indexesByKey = Map.groupBy(
    Array.from({ length: (argv.count - 1) / 3 }, (_, i) => 3 * i + 1),
    (index) => argv.text(index),
  );
  return Array.from(indexesByKey.values(), (indexes) => {
    const first = indexes[0] as number;
    if (indexes.length === 1) return argv.derive("JSON.SET", ...viewsOf(argv, first, first + 3));
    const effect = new Argv(argv.buf);
    effect.database = argv.database;
    effect.push(argv.start(0), argv.end(0));
    for (const index of indexes) for (let at = index; at < index + 3; at++) effect.push(argv.start(at), argv.end(at));
    return effect.own();
  });
};
