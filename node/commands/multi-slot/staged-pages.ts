/**
 * PUTPAGES and SETPAGES, which log a large value as the raw pages of its trees (docs/formats/staged-pages.md).
 * The pages are collected in a temporary record, the stage, and then become the value of a key.
 * These commands occur only in logs. No client or script can send them.
 *
 *     PUTPAGES stage offset tree pages     in the internal database: adds pages to one of the stage's trees
 *     SETPAGES key stage size record       makes the stage's trees the value of the key, and removes the stage
 *     pages = (number u32 · length u48 · bytes)…
 *
 * Example: page 1 with the chunk "hi" → 00000001 00000000000e 03 00 0000 0000000e 00000000 68 69.
 *
 * Invariants
 * 1. A stage is a record in the internal database. Its trees are flushed, copied and garbage-collected like any others.
 *    They are incomplete, so nothing may read them as a value.
 * 2. Neither command depends on the clock.
 * 3. `offset` and `size` are the total size of the `pages` of all earlier PUTPAGES for this value.
 *    So if the log lacks a PUTPAGES, an assertion fails and no value is created.
 */

import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { readU32, readU48, writeU48 } from "../../base/bytes/bytes.ts";
import { LiveRecord, TREE_FORM } from "../../datatypes/record.ts";
import { descriptorsOffset, RECORD_LIST, recordPayloadStart, recordType } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { LIST } from "../../engine/trees/page.ts";
import { DESCRIPTOR_BYTES, treeSizeBytes } from "../../engine/trees/tree-pages.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import { NO_EVENTS } from "../events/event-rules.ts";
import { requireMemory } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { OVERWRITE, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";

/** The key of the stage for a command that runs in steps. This stage spans many log entries, and each slot has only one. */
export const RUN_STAGE = Buffer.from("stage:run");
/** The key of the stage for a transaction. This stage never outlives the transaction's log entry. */
export const ENTRY_STAGE = Buffer.from("stage:entry");
/**
 * The size of the header before each page in a PUTPAGES command.
 * A stored page's key has the same size, so the command's payload is exactly as large as the data that it adds to the slot.
 */
export const PAGE_HEADER_BYTES = 10;
/** The offsets of two fields in a tree descriptor: its kind, and the low 48 bits of its size (docs/formats/keys.md). */
const KIND_OFFSET = 7;
const SIZE_OFFSET = 26;

const stage = new LiveRecord();
const target = new LiveRecord();

/** Whether a stored record is a stage. Code that reads all values of a slot must skip stages. */
export function isStage(database: number, key: Buffer): boolean {
  return database === INTERNAL_DATABASE && key.equals(RUN_STAGE);
}

/** Returns the total size of the pages that a stage has received so far. `descriptors` is the payload of the stage's record. */
export function stagedBytesOf(descriptors: Buffer): number {
  let sizeBytes = 0;
  for (let at = 0; at < descriptors.length; at += DESCRIPTOR_BYTES) sizeBytes += treeSizeBytes(descriptors, at);
  return sizeBytes;
}

/** Returns a copy of the tree descriptors of the stage named in argument `index`, or an empty buffer if the stage does not exist. */
function readStage(tx: Transaction, argv: Argv, index: number): Buffer {
  stage.findArgument(tx, argv, index);
  return Buffer.from(stage.buf.subarray(stage.payloadStart, stage.payloadEnd));
}

/** Yields each page in the last argument of a PUTPAGES, as its number and a view of its bytes. */
export function* readPages(pages: Buffer): Generator<[number, Buffer]> {
  for (let start = PAGE_HEADER_BYTES; start < pages.length;) {
    const end = start + readU48(pages, start - PAGE_HEADER_BYTES + 4);
    assert(end <= pages.length, "a piece has whole pages");
    yield [readU32(pages, start - PAGE_HEADER_BYTES), pages.subarray(start, end)];
    start = end + PAGE_HEADER_BYTES;
  }
}

function executePutPages({ argv, reply, tx }: DataContext): void {
  const offset = Number(argv.text(2));
  const at = Number(argv.text(3)) * DESCRIPTOR_BYTES;
  let descriptors = readStage(tx, argv, 1);
  if (offset === 0) {
    stage.discardTrees(tx);
    descriptors = descriptors.subarray(0, 0);
  }
  assert(stagedBytesOf(descriptors) === offset && at <= descriptors.length, "a piece follows the one before it");
  if (at === descriptors.length) {
    descriptors = Buffer.concat([descriptors], at + DESCRIPTOR_BYTES);
    writeU48(descriptors, at, tx.newTreeId());
    descriptors[at + KIND_OFFSET] = LIST;
  }
  const tree = readU48(descriptors, at);
  const pages = argv.view(4);
  for (const [number, bytes] of readPages(pages)) {
    if (tx.lendPage !== undefined) tx.lendPage(tree, number, bytes);
    else tx.writePage(tree, number, Buffer.from(bytes));
  }
  writeU48(descriptors, at + SIZE_OFFSET, treeSizeBytes(descriptors, at) + pages.length);
  stage.write(tx, RECORD_LIST | TREE_FORM, descriptors, 0, descriptors.length);
  reply.ok();
}

function executeSetPages({ argv, reply, tx, forgetPolls }: DataContext): void {
  const sizeBytes = Number(argv.text(3));
  // With ENTRY_STAGE, all of the value's pages are in this one log entry, and its commit copies them into the cache at once.
  // Make room for them first. A replay needs that room too.
  if (argv.view(2).equals(ENTRY_STAGE)) requireMemory(reply, "setpages", sizeBytes);
  tx.database = INTERNAL_DATABASE;
  const staged = readStage(tx, argv, 2);
  const value = Buffer.from(argv.view(4));
  const start = recordPayloadStart(value, 0);
  const descriptors = value.subarray(start + descriptorsOffset(recordType(value, 0)));
  const isWhole = stagedBytesOf(staged) === sizeBytes && staged.length === descriptors.length;
  assert(isWhole, "a stage has all pages of its value");
  for (let at = 0; at < staged.length; at += DESCRIPTOR_BYTES) writeU48(descriptors, at, readU48(staged, at));
  stage.deleteKeepingTrees(tx);
  tx.database = argv.database;
  target.findArgument(tx, argv, 1);
  target.discardTrees(tx);
  forgetPolls?.(argv.database, argv.view(1));
  tx.writeRecord(target.key, value.subarray(0, start), value, start, value.length);
  reply.ok();
}

export const stagedPagesCommands = defineCommands("generic", [
  {
    name: "putpages",
    arity: 5,
    flags: ["write"],
    keys: oneKey(UPDATE),
    execute: executePutPages,
    events: NO_EVENTS,
    docs: "7.0.0 | O(N) where N is the number of pages | Adds pages to a stage.",
  },
  {
    name: "setpages",
    arity: 5,
    flags: ["write"],
    keys: oneKey(OVERWRITE),
    execute: executeSetPages,
    events: NO_EVENTS,
    docs: "7.0.0 | O(1) | Makes the pages of a stage the value of a key.",
  },
]);
