/**
 * The shared implementation of HSCAN, SSCAN and ZSCAN. The cursor is the hash value of the next element, a number below 2^32, so
 * the node keeps no state. A scan returns every element that exists from its first call to its last.
 * Elements with the same hash value are returned in the same call.
 *
 * As in Redis, a small collection is returned whole, with cursor 0. This happens for any cursor, so a scan misses nothing if the
 * collection shrinks from a tree to the inline form between calls.
 */

import type { Argv } from "../../base/argv.ts";
import type { ByteRange } from "../../datatypes/collections/collection.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { matchesGlob } from "../../datatypes/glob.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { readCursor, readScanOptions, type ScanOptions } from "../keys/scan-options.ts";
import type { DataContext } from "../table/command.ts";

/** The interface that a collection needs for HSCAN, SSCAN or ZSCAN. */
export interface ScannedCollection {
  readonly isTree: boolean;
  readonly element: ByteRange;
  open(tx: Transaction, argv: Argv, index: number): boolean;
  exists(): boolean;
  seekHash(hash: number): void;
  nextByHash(): boolean;
  hash(): number;
  /** For a hash: whether the current field has expired. */
  isExpired?(): boolean;
}

/** Scans the collection in argument 1. `replyValue`, if given, writes the current element's value or score after its name. */
export function executeElementScan(
  context: DataContext,
  collection: ScannedCollection,
  replyValue?: (reply: ReplyWriter) => void,
): void {
  const { argv, reply, tx } = context;
  const cursor = readCursor(argv, 2);
  if (cursor === undefined) {
    reply.error(ERRORS.invalidCursor);
    return;
  }
  if (!collection.open(tx, argv, 1)) {
    reply.error(ERRORS.wrongType);
    return;
  }
  if (!collection.exists()) {
    reply.array(2);
    reply.bulkText("0");
    reply.array(0);
    return;
  }
  const options = readScanOptions(argv, { from: 3, allowsType: false, allowsNoValues: collection instanceof Hash });
  if (typeof options === "string") reply.error(options);
  else scan(context, collection, { cursor, options, replyValue: options.omitsValues ? undefined : replyValue });
}

interface Scan {
  readonly cursor: number;
  readonly options: ScanOptions;
  readonly replyValue: ((reply: ReplyWriter) => void) | undefined;
}

function scan({ reply }: DataContext, collection: ScannedCollection, { cursor, options, replyValue }: Scan): void {
  const mark = reply.mark();
  let visited = 0;
  let replied = 0;
  let lastHash = -1;
  let next = 0;
  collection.seekHash(cursor);
  while (collection.nextByHash()) {
    if (collection.isTree) {
      const hash = collection.hash();
      if (visited >= options.count && hash !== lastHash) {
        next = hash;
        break;
      }
      lastHash = hash;
    }
    visited++;
    const { element } = collection;
    if (options.pattern !== undefined && !matchesGlob(options.pattern, element)) continue;
    if (collection.isExpired?.()) continue;
    reply.bulk(element.buf, element.start, element.end);
    replyValue?.(reply);
    replied++;
  }
  const from = reply.mark();
  reply.array(2);
  reply.bulkText(String(next));
  reply.array(replyValue === undefined ? replied : 2 * replied);
  reply.putBefore(mark, from);
}
