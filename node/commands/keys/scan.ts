/**
 * KEYS and SCAN over the records of one slot. A client's cursor is `slot × 2^32 + hash` (docs/formats/keys.md).
 * This file uses only the hash, and replies with the next hash, or 0 at the slot's end. scan-join.ts moves from slot to slot.
 *
 * A key that exists during the whole scan is returned at least once. This holds because records are ordered by hash, and one call
 * returns all records with the same hash. key-search.ts decides which calls use the ordered index instead.
 */

import { type ByteRange, matchesAll, matchesGlob } from "../../datatypes/glob.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import type { Transaction, View } from "../../engine/transaction.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { NO_KEYS } from "../table/keys.ts";
import { hashCursorOf } from "./scan-cursors.ts";
import { readCursor, readScanOptions, type ScanOptions } from "./scan-options.ts";

const record = new LiveRecord();
const TWO_32 = 2 ** 32;

function executeKeys({ argv, reply, tx }: DataContext): void {
  // Do not scan an empty database. After many deletions, the engine would have to skip all entries that it has not compacted yet.
  if (tx.recordCount() === 0 && !tx.isApproximate) {
    reply.array(0);
    return;
  }
  const range = { buf: argv.buf, start: argv.start(1), end: argv.end(1) };
  const pattern = matchesAll(range) ? undefined : range;
  // Write each key straight into the reply. Collecting a large slot's keys in an array would take far more memory.
  const mark = reply.mark();
  let count = 0;
  tx.scanRecords(0, (key, value) => {
    if (isWanted(tx, { key, value, pattern, type: undefined })) {
      reply.bulk(key.buf, key.start, key.end);
      count++;
    }
    return true;
  });
  const from = reply.mark();
  reply.array(count);
  reply.putBefore(mark, from);
}

function executeScan({ argv, reply, tx }: DataContext): void {
  const cursor = readCursor(argv, 1);
  if (cursor === undefined) {
    reply.error(ERRORS.invalidCursor);
    return;
  }
  const options = readScanOptions(argv, { from: 2, allowsType: true });
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const { pattern, type } = options;
  const mark = reply.mark();
  let seenCount = 0;
  let count = 0;
  const visit = (key: View, value: View): boolean => {
    if (isWanted(tx, { key, value, pattern, type })) {
      reply.bulk(key.buf, key.start, key.end);
      count++;
    }
    return ++seenCount < options.count;
  };
  const next = tx.scanRecords(hashCursorOf(cursor) % TWO_32, visit, options.count);
  const from = reply.mark();
  reply.array(2);
  reply.bulkText(String(Math.max(0, next)));
  reply.array(count);
  reply.putBefore(mark, from);
}

/**
 * Examines about `options.count` records from `fromHash` on. Returns copies of the matching keys, and the hash at which to
 * continue, which is -1 at the end of the slot.
 */
export function scanSlot(
  tx: Transaction,
  fromHash: number,
  options: ScanOptions,
): { next: number; keys: Buffer[]; seenCount: number } {
  const keys: Buffer[] = [];
  let seen = 0;
  const visit = (key: View, value: View): boolean => {
    if (isWanted(tx, { key, value, pattern: options.pattern, type: options.type })) keys.push(copyOf(key));
    return ++seen < options.count;
  };
  const next = tx.scanRecords(fromHash, visit, options.count);
  return { next, keys, seenCount: seen };
}

interface Candidate {
  readonly key: View;
  readonly value: View;
  readonly pattern: ByteRange | undefined;
  readonly type: number | undefined;
}

function isWanted(tx: Transaction, { key, value, pattern, type }: Candidate): boolean {
  if (pattern !== undefined && !matchesGlob(pattern, key)) return false;
  return record.read(tx, value) && (type === undefined || record.type === type);
}

function copyOf(key: View): Buffer {
  return Buffer.from(key.buf.subarray(key.start, key.end));
}

export const scanCommands = defineCommands("generic", [
  {
    name: "keys",
    arity: 2,
    flags: ["readonly"],
    keys: NO_KEYS,
    execute: executeKeys,
    fanOut: { over: "leaders", join: "arrays" },
    categories: ["dangerous"],
    docs: "1.0.0 | O(N) where N is the number of keys of the table. With ordered keys, a seek for each slot plus the keys that have the prefix | Returns all keys that match a pattern.",
  },
  {
    name: "scan",
    arity: -2,
    flags: ["readonly"],
    keys: NO_KEYS,
    execute: executeScan,
    fanOut: { over: "cursor" },
    docs: "2.8.0 | O(1) for a call, O(N) for the whole walk. With ordered keys and a prefix, a seek for each slot plus COUNT for a call | Walks over the keys of the table, some at each call.",
  },
]);
