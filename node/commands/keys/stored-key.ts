/** Reads a key's value from its record and pages as they are stored in a database or a base copy, bypassing the cache. */

import { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import type { HashKey } from "../../base/bytes/hash.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import {
  descriptorsOffset,
  isRecordTree,
  RECORD_STRING,
  recordExpireAtMs,
  recordPayloadStart,
  recordType,
} from "../../engine/format/record-format.ts";
import type { PageNumber, Transaction, TreeId, View } from "../../engine/transaction.ts";
import { ReadOnlyTransaction } from "../../engine/transactions/read-only-transaction.ts";
import { DESCRIPTOR_BYTES, treeSizeBytes } from "../../engine/trees/tree-pages.ts";
import type { DumpedKey } from "./dump-rdb.ts";

const NO_NAME = Buffer.alloc(0);

export interface StoredRecord {
  /** The user's key. */
  readonly key: Buffer;
  /** See docs/formats/keys.md, "Record value". */
  readonly value: Buffer;
}

export interface PageSource {
  readonly hashKey: HashKey;
  readonly readPage: (tree: TreeId, page: PageNumber) => Buffer | undefined;
}

export interface OpenValue extends DumpedKey {
  readonly key: Buffer;
  /** Returns a transaction that reads this value with the clock set to `nowMs`. */
  readonly readAt: (nowMs: number) => Transaction;
}

/**
 * A stub transaction for reading one stored value outside a slot. It returns that value's record for any key.
 * Its clock defaults to 0, so that nothing counts as expired.
 * It caches no pages, so it can read a value that is larger than memory.
 */
class RecordTransaction extends ReadOnlyTransaction {
  readonly #value: Buffer;
  readonly #pages: PageSource;

  constructor(value: Buffer, pages: PageSource, nowMs = 0) {
    super(nowMs, pages.hashKey);
    this.#value = value;
    this.#pages = pages;
  }

  readRecord(_buf: Buffer, _start: number, _end: number, out: View): boolean {
    return this.show(this.#value, out);
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    this.show(present(this.#pages.readPage(tree, page), "a page of a stored tree"), out);
  }
}

export function openStoredKey({ key, value }: StoredRecord, pages: PageSource): OpenValue {
  const tx = new RecordTransaction(value, pages);
  const argv = Argv.of(NO_NAME, key);
  const record = new LiveRecord();
  record.findArgument(tx, argv, 1);
  return { key, tx, argv, record, readAt: (nowMs) => new RecordTransaction(value, pages, nowMs) };
}

/**
 * Returns the total size of the trees that store a large value. Unwritten gaps in a sparse string count too.
 * Returns 0 for a value that is stored in its record.
 */
export function treeBytesOf(record: LiveRecord): number {
  if (!record.isTree) return 0;
  let sizeBytes = 0;
  for (let at = record.payloadStart + descriptorsOffset(record.type); at < record.payloadEnd; at += DESCRIPTOR_BYTES) {
    sizeBytes += treeSizeBytes(record.buf, at);
  }
  return sizeBytes;
}

/** Returns the value of a string that lies in its record, or undefined for any other record. */
export function inlineStringOf(value: Buffer): Buffer | undefined {
  const isInline = recordType(value, 0) === RECORD_STRING && !isRecordTree(value, 0);
  return isInline ? value.subarray(recordPayloadStart(value, 0)) : undefined;
}

/** Returns the SET that creates the key, given its string. */
export function setCommandOf({ key, value }: StoredRecord, text: Buffer): (string | number | Buffer)[] {
  const expireAtMs = recordExpireAtMs(value, 0);
  return expireAtMs === 0 ? ["SET", key, text] : ["SET", key, text, "PXAT", expireAtMs];
}

/** Returns the RESTORE that creates the key, given its DUMP. */
export function restoreCommandOf({ key, value }: StoredRecord, payload: Buffer): (string | number | Buffer)[] {
  return ["RESTORE", key, recordExpireAtMs(value, 0), payload, "REPLACE", "ABSTTL"];
}
