/**
 * Provides the unflushed records in hash order, for SCAN: the transaction's own writes, and the slot's dirty records.
 * The transaction's writes are grouped by hash, and the groups are kept until the transaction ends.
 * So if a script scans and writes in a loop, each SCAN need not go through all of its earlier writes.
 */

import type { RecordCache } from "../cache/record-cache.ts";
import { saltOf } from "../format/keyspace-salt.ts";
import { HASHES, type ScanStart } from "../reads/loaded-range.ts";
import { DirtyCursor } from "./dirty-order.ts";
import type { Overlay } from "./overlay.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN, type OverlayEntry } from "./overlay-entry.ts";

/** When `#buckets` averages more than this many overlay entries per bucket, the number of buckets is multiplied by four. */
const BUCKET_ENTRIES = 32;

/** The records of a key space with an unsalted hash in [fromHash, endHash). */
export interface ScanSpan extends ScanStart {
  readonly endHash: number;
}

export interface ChangedRecord {
  readonly hash: number;
  readonly entry: OverlayEntry;
}

export class ScanOrder {
  readonly #overlay: Overlay;
  readonly #cache: RecordCache;
  /** The overlay's records, grouped into equal ranges of their unsalted hash. The first `#bucketedCount` entries have been added. */
  #buckets: OverlayEntry[][] = [[]];
  #bucketedCount = 0;

  constructor(overlay: Overlay, cache: RecordCache) {
    this.#overlay = overlay;
    this.#cache = cache;
  }

  /** Yields the span's records that the overlay writes or deletes, in hash order. */
  *changed({ keyspace, fromHash, endHash }: ScanSpan): Generator<ChangedRecord, undefined> {
    this.#fillBuckets();
    const width = HASHES / this.#buckets.length;
    for (let at = Math.floor(fromHash / width); at * width < endHash; at++) {
      const bucket = this.#buckets[at] as OverlayEntry[];
      if (bucket.length === 0) continue;
      yield* bucket
        .filter((entry) => entry.keyspace === keyspace && isChanged(entry))
        .map((entry) => ({ entry, hash: unsaltedHash(entry) }))
        .filter(({ hash }) => hash >= fromHash && hash < endHash)
        .sort((left, right) => left.hash - right.hash);
    }
  }

  /** The slot's dirty records from `fromHash` on. */
  dirty(start: ScanStart): DirtyCursor {
    return new DirtyCursor(this.#cache, start);
  }

  #fillBuckets(): void {
    const { count } = this.#overlay;
    let bucketCount = this.#buckets.length;
    while (count > bucketCount * BUCKET_ENTRIES) bucketCount *= 4;
    if (bucketCount !== this.#buckets.length) {
      this.#buckets = Array.from({ length: bucketCount }, () => []);
      this.#bucketedCount = 0;
    }
    const width = HASHES / bucketCount;
    for (; this.#bucketedCount < count; this.#bucketedCount++) {
      const entry = this.#overlay.at(this.#bucketedCount);
      if (entry.pageFlag === 0) this.#buckets[Math.floor(unsaltedHash(entry) / width)]?.push(entry);
    }
  }
}

function isChanged({ state }: OverlayEntry): boolean {
  return state === OVERLAY_WRITTEN || state === OVERLAY_DELETED;
}

function unsaltedHash({ hash, keyspace }: OverlayEntry): number {
  return (hash ^ saltOf(keyspace)) >>> 0;
}
