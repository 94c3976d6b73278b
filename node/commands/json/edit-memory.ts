/**
 * Memory checks for the commands that edit a JSON document.
 * Even a short command can need much memory: the document may be large, the path may match many values, or the argument may be
 * copied to every match.
 * Each check runs before the command replies or writes, and throws as `requireMemory` does.
 */

import type { Steps } from "../../base/steps.ts";
import { type Edit, splice } from "../../datatypes/json/splice.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize } from "../../datatypes/string/string.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { requireMemory } from "../steps/work-memory.ts";

/** An estimate of the objects that a write makes for one match: its edit, its new text and its result. */
const EDIT_BYTES = 320;

/**
 * Aborts the command unless there is memory for three times the document's size.
 * A document is in memory both as pages and as one contiguous buffer, and a write creates a new version of each.
 */
export function requireDocumentMemory(reply: ReplyWriter, record: LiveRecord): void {
  requireMemory(reply, "json", 3 * stringSize(record));
}

export function requireEditMemory(reply: ReplyWriter, matchCount: number): void {
  requireMemory(reply, "json", EDIT_BYTES * matchCount);
}

/** Like `splice`, but also checks that there is enough memory for the pages of the new text. */
export function* spliceToStore(reply: ReplyWriter, text: Buffer, edits: readonly Edit[]): Steps<Buffer | undefined> {
  const edited = yield* splice(text, edits);
  if (edited !== undefined) requireMemory(reply, "json", edited.length);
  return edited;
}
