/** JSON.MERGE patches the values that match the path. If nothing matches, it stores the patch itself as a new key or member. */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { replaceDocument, writeDocument } from "../../datatypes/json/document.ts";
import { MAX_DEPTH } from "../../datatypes/json/limits.ts";
import { mergePatch } from "../../datatypes/json/merge-patch.ts";
import { findInsertions, type Match } from "../../datatypes/json/paths/find-matches.ts";
import { endsWithIndex, type JsonPath, PathFault } from "../../datatypes/json/paths/path.ts";
import { appendMember, type Edit } from "../../datatypes/json/splice.ts";
import type { CompactJson } from "../../datatypes/json/text/compact.ts";
import { type JsonFault, TOO_DEEP } from "../../datatypes/json/text/fault.ts";
import { MemberNames } from "../../datatypes/json/text/member-names.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";
import { findEditTarget, openTarget, refuse, refuseMissingPath } from "./each-match.ts";
import { spliceToStore } from "./edit-memory.ts";
import { faultText, JSON_ERRORS } from "./json-errors.ts";
import { readJsonArgument } from "./open-document.ts";

export class MergeTools {
  readonly record = new LiveRecord();
  readonly names = new MemberNames();
}

export function* executeMerge(context: DataContext, { record, names }: MergeTools): Steps {
  const { reply, tx } = context;
  const target = openTarget(context, record);
  const patch = target && (yield* readJsonArgument(context, 3));
  if (target === undefined || patch === undefined) return;
  if (!record.exists) {
    if (!target.path.isRoot) return refuse(context, JSON_ERRORS.notAtRoot);
    yield* replaceDocument(tx, record, patch.text);
    return reply.ok();
  }
  const found = yield* findEditTarget(target);
  if (found === undefined) return;
  const { text, matches } = found;
  if (matches.length === 0 && (!target.path.isDefinite || endsWithIndex(target.path))) return refuseMissingPath(target);
  const fitting = yield* keepFitting(matches, patch);
  const isCorrected = hasReplayRule(levelOf(context), "jsonCorrections");
  if (fitting.length < matches.length && !isCorrected) return refuse(context, JSON_ERRORS.tooDeep);
  const edits = yield* matches.length > 0
    ? mergePatch({ text, matches: fitting }, patch.text, names)
    : addMember(text, target.path, patch);
  if (edits === TOO_DEEP && isCorrected) return reply.nil();
  if (!Array.isArray(edits)) return refuse(context, faultText(edits));
  if (edits.length === 0) return reply.nil();
  const edited = yield* spliceToStore(reply, text, edits);
  if (edited === undefined) return refuse(context, JSON_ERRORS.tooLarge);
  if (!edited.equals(text)) yield* writeDocument(tx, record, edited);
  if (fitting.length === matches.length) reply.ok();
  else reply.nil();
}

/** Returns the matches at which the patch does not make the document too deep. As in JSON.SET, the others are skipped. */
function* keepFitting(matches: readonly Match[], patch: CompactJson): Steps<Match[]> {
  const fitting: Match[] = [];
  for (const match of matches) {
    if (match.depth + patch.depth <= MAX_DEPTH) fitting.push(match);
    if (isPauseDue()) yield;
  }
  return fitting;
}

/** Returns the edit that adds `value` as a new member at `path`, or no edits if the parent object is missing. */
function* addMember(text: Buffer, path: JsonPath, value: CompactJson): Steps<Edit[] | JsonFault | PathFault> {
  const insertions = yield* findInsertions(text, path);
  if (insertions instanceof PathFault) return insertions;
  if (insertions[0] === undefined) return [];
  const { parent, name } = insertions[0];
  return parent.depth + 1 + value.depth > MAX_DEPTH ? TOO_DEEP : [appendMember(parent, name, value.text)];
}
