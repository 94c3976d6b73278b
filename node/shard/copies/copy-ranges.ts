/**
 * Splits a snapshot into key ranges with digests,
 * so that a resumed copy transfers only the ranges that differ (docs/formats/peer-wire.md).
 * The ranges are small because keys are stored in hash order. Writes are therefore scattered, and would change every large range.
 */

import { hash } from "node:crypto";
import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { sizeOfEntry } from "../../base/bytes/entry-view.ts";
import type { SnapshotEntry, SnapshotRange } from "../replica/replica-log.ts";

const RANGE_ENTRIES = 16;
const RANGE_BYTES = 4096;
const RANGE_DIGEST_BYTES = 16;
/** A value longer than this is not copied into a range's digest input. Its SHA-256 is used instead. */
const COPIED_VALUE_BYTES = 1024;

const scratch = new ByteWriter();

export function sizeOfEntries(entries: Iterable<SnapshotEntry>): number {
  let sizeBytes = 0;
  for (const entry of entries) sizeBytes += sizeOfEntry(entry);
  return sizeBytes;
}

/** Whether a range with `count` entries and `valueBytes` bytes of values is full. */
export function isRangeFull(count: number, valueBytes: number): boolean {
  return count >= RANGE_ENTRIES || valueBytes >= RANGE_BYTES;
}

export function cutIntoRanges(entries: readonly SnapshotEntry[]): (readonly SnapshotEntry[])[] {
  const ranges: SnapshotEntry[][] = [];
  let from = 0;
  let valueBytes = 0;
  for (const [at, { value }] of entries.entries()) {
    valueBytes += value.length;
    if (at + 1 < entries.length && !isRangeFull(at + 1 - from, valueBytes)) continue;
    ranges.push(entries.slice(from, at + 1));
    from = at + 1;
    valueBytes = 0;
  }
  return ranges;
}

/** Returns the last key and the digest of a range. `entries` must not be empty. */
export function describeRange(entries: readonly SnapshotEntry[]): SnapshotRange {
  scratch.length = 0;
  for (const { key, value } of entries) {
    const content = value.length > COPIED_VALUE_BYTES ? hash("sha256", value, "buffer") : value;
    scratch.bytes(key, 0, key.length);
    scratch.varint(value.length);
    scratch.raw(content, 0, content.length);
  }
  const digest = hash("sha256", scratch.written(), "buffer").subarray(0, RANGE_DIGEST_BYTES);
  return { lastKey: (entries.at(-1) as SnapshotEntry).key, digest };
}
