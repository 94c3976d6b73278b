/** The base of the Transactions over a snapshot. They can read records and pages, and every other method fails an assertion. */

import { AssertionError } from "../../base/assert.ts";
import type { HashKey } from "../../base/bytes/hash.ts";
import { Prng } from "../../base/prng.ts";
import type { PageNumber, Transaction, TreeId, View } from "../transaction.ts";
import { Loads } from "./loads.ts";

export abstract class ReadOnlyTransaction implements Transaction {
  readonly nowMs: number;
  readonly random = new Prng(0);
  readonly hashKey: HashKey;
  readonly loads: Loads;
  database = 0;
  readonly writeRecord = refuse;
  readonly deleteRecord = refuse;
  readonly newTreeId = refuse;
  readonly writePage = refuse;
  readonly editPage = refuse;
  readonly deletePage = refuse;
  readonly discardTree = refuse;
  readonly scanRecords = refuse;
  readonly hasKeyIndex = refuse;
  readonly scanKeys = refuse;
  readonly recordCount = refuse;
  readonly expiringCount = refuse;
  readonly flushDatabase = refuse;
  readonly flushAll = refuse;
  readonly swapDatabases = refuse;

  constructor(nowMs: number, hashKey: HashKey, loads = new Loads()) {
    this.nowMs = nowMs;
    this.hashKey = hashKey;
    this.loads = loads;
  }

  abstract readRecord(buf: Buffer, start: number, end: number, out: View): boolean;
  abstract readPage(tree: TreeId, page: PageNumber, out: View): void;

  /** Points `out` at `value` and returns true. Returns false if `value` is undefined. */
  protected show(value: Buffer | undefined, out: View): boolean {
    if (value === undefined) return false;
    out.buf = value;
    out.start = 0;
    out.end = value.length;
    return true;
  }
}

function refuse(): never {
  throw new AssertionError("a snapshot is only read, record by record");
}
