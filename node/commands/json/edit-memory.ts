/**
 * The memory checks of commands that edit a document. A short command can name a large document, match many values, or
 * multiply its argument. Each check comes before the reply and the write, and throws as `requireMemory` does.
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
 * Checks that there is memory to work on a document. The document is held both in its pages and in one buffer, and a write makes
 * a second version of each.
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
