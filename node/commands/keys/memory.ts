/**
 * MEMORY USAGE estimates a key's size from its record and the sizes in its tree descriptors (docs/formats/keys.md).
 * It reads only the record, and samples nothing.
 * The MEMORY subcommands about the node are in memory-report.ts. Source: redis.io/docs/latest/commands/memory-usage.
 */

import { readU32, readU48 } from "../../base/bytes/bytes.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { descriptorsOffset, RECORD_STREAM } from "../../engine/format/record-format.ts";
import { LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { DESCRIPTOR_BYTES, treeMayHaveBuffers } from "../../engine/trees/tree-pages.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { missesNothing } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { INSPECT } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";

/** The overhead of a record or a page in the cache: its header, and its place in the index. */
const ENTRY_BYTES = 48;
/** The offsets of two fields in a tree descriptor: the next page number, and the total size of the elements. */
const NEXT_PAGE_OFFSET = 12;
const SIZE_OFFSET = 26;

const record = new LiveRecord();

function executeUsage({ argv, reply, tx }: DataContext): void {
  if (argv.count !== 3 && !(argv.count === 5 && argv.text(3).toLowerCase() === "samples")) {
    reply.error(ERRORS.syntax);
    return;
  }
  if (argv.count === 5 && !/^\d{1,9}$/.test(argv.text(4))) {
    reply.error(/^-\d{1,9}$/.test(argv.text(4)) ? ERRORS.syntax : ERRORS.notInteger);
    return;
  }
  if (!record.findArgument(tx, argv, 2)) {
    reply.nil();
    return;
  }
  let sizeBytes = ENTRY_BYTES + argv.lengthOf(2) + record.payloadSize;
  if (record.isTree) {
    const { buf, payloadStart, payloadEnd, type } = record;
    for (let at = payloadStart + descriptorsOffset(type); at + DESCRIPTOR_BYTES <= payloadEnd; at += DESCRIPTOR_BYTES) {
      const treeBytes = readU48(buf, at + SIZE_OFFSET);
      // The next unused page number normally gives the page count. It is too high for a trimmed stream, which has freed old
      // pages, and for a tree with write buffers, which reserve page numbers.
      // For those, estimate the count from the size.
      const pageCount =
        type === RECORD_STREAM || treeMayHaveBuffers(buf, at)
          ? 1 + Math.floor(treeBytes / LEAF_MAX_BYTES)
          : readU32(buf, at + NEXT_PAGE_OFFSET) - 1;
      sizeBytes += treeBytes + ENTRY_BYTES * pageCount;
    }
  }
  reply.integer(sizeBytes);
}

export const memoryUsageCommands = defineCommands("server", [
  {
    name: "memory|usage",
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(INSPECT, 2),
    execute: executeUsage,
    misses: missesNothing,
    traits: ["uncountedLookups", "noTouch"],
    docs: "4.0.0 | O(1) | Estimates the bytes that a key and its value take.",
  },
]);
