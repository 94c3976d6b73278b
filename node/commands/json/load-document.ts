/**
 * Loads a JSON document for a read, after checking that the node has memory for it.
 * The list of the path's matches needs no such check. It grows gradually, so the cache has time to shrink.
 */

import type { Steps } from "../../base/steps.ts";
import { readDocument } from "../../datatypes/json/document.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { stringSize } from "../../datatypes/string/string.ts";
import { requireMemory } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";

/** A read holds a document twice: as one buffer, and as pages, which may not be cached yet. */
const COPIES = 2;

/** Like `readDocument`, but checks the memory first. It throws as `requireMemory` does. */
export function loadDocument({ reply, tx }: DataContext, record: LiveRecord): Steps<Buffer> {
  requireMemory(reply, "json", COPIES * stringSize(record));
  return readDocument(tx, record);
}
