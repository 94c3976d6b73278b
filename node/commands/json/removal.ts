/** JSON.DEL and JSON.CLEAR. Their replies count each matched value once, and do not count values that are nested in another match. */

import { assert } from "../../base/assert.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { writeDocument } from "../../datatypes/json/document.ts";
import { kindAt } from "../../datatypes/json/paths/scanner.ts";
import {
  type ByteRange,
  type Edit,
  keepOutermost,
  removeChildren,
  replaceValue,
  splice,
} from "../../datatypes/json/splice.ts";
import { readNumber } from "../../datatypes/json/text/numbers.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import type { DataContext } from "../table/command.ts";
import { findEditTarget, openTarget } from "./each-match.ts";

const EMPTY_CONTAINER_BYTES = 2;
const ZERO = Buffer.from("0");
const EMPTY_ARRAY = Buffer.from("[]");
const EMPTY_OBJECT = Buffer.from("{}");

/** Deleting the root, or the last member or element of the root, deletes the key. */
export function* executeDel(context: DataContext, record: LiveRecord): Steps {
  const { reply, tx } = context;
  const target = openTarget(context, record);
  if (target === undefined) return;
  if (!record.exists) return reply.integer(0);
  if (target.path.isRoot) {
    record.delete(tx);
    return reply.integer(1);
  }
  const found = yield* findEditTarget(target);
  if (found === undefined) return;
  const removed = yield* keepOutermost(found.matches);
  if (removed[0]?.depth === 0) record.delete(tx);
  else if (removed.length > 0) {
    const edited = yield* shrink(found.text, yield* removeChildren(found.text, removed));
    if (edited.length === EMPTY_CONTAINER_BYTES) record.delete(tx);
    else yield* writeDocument(tx, record, edited);
  }
  reply.integer(removed.length);
}

export function* executeClear(context: DataContext, record: LiveRecord): Steps {
  const target = openTarget(context, record);
  const found = target && (yield* findEditTarget(target));
  if (found === undefined) return;
  const edits: Edit[] = [];
  for (const match of yield* keepOutermost(found.matches)) {
    const cleared = clearedValue(found.text, match);
    if (cleared !== undefined) edits.push(replaceValue(match, cleared));
    if (isPauseDue(match.end - match.start)) yield;
  }
  if (edits.length > 0) yield* writeDocument(context.tx, record, yield* shrink(found.text, edits));
  context.reply.integer(edits.length);
}

/**
 * Returns the text that JSON.CLEAR puts in place of a value. Returns undefined if the value is already empty or zero, or if its
 * type cannot be cleared.
 */
function clearedValue(text: Buffer, { start, end }: ByteRange): Buffer | undefined {
  const kind = kindAt(text, start);
  if (kind === "number") return Number(readNumber(text, start, end)) === 0 ? undefined : ZERO;
  if (end - start === EMPTY_CONTAINER_BYTES) return undefined;
  return kind === "array" ? EMPTY_ARRAY : kind === "object" ? EMPTY_OBJECT : undefined;
}

function* shrink(text: Buffer, edits: readonly Edit[]): Steps<Buffer> {
  const edited = yield* splice(text, edits);
  assert(edited !== undefined, "a removal does not grow a document");
  return edited;
}
