/**
 * Counts the records in a snapshot of an approximate slot, and corrects the slot's counts and size.
 *
 * Invariants
 * 1. The counted records and `record` belong to the same state of the database. Later writes keep that state's error, and may only
 *    add to it. So subtracting it never makes a count too low.
 * 2. `record` includes all earlier corrections (`mayRecount`). Otherwise their errors would be subtracted twice.
 */

import { assert, present } from "../../base/assert.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import { recordKeyOffset, recordKeyspace } from "../format/key-codec.ts";
import { hasRecordExpiry } from "../format/record-format.ts";
import type { SlotRecord } from "../format/slot-record.ts";
import { wholeRecordBytes } from "../long-records/head.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { StoreEntry } from "../store/store.ts";

interface Counts {
  keyCount: number;
  expiringCount: number;
}

/** Whether the slot's stored counts may be too high, and a snapshot of it can be used to correct them. */
export function mayRecount({ approximation, flushed, generation, isInDoubt }: SlotSpace): boolean {
  const stored = flushed.approximation;
  if (stored === undefined || flushed.generation !== generation || isInDoubt) return false;
  return stored.blindCount > 0 && stored.correctionCount === approximation?.correctionCount;
}

export class Recount {
  /** The slot's record in the snapshot. */
  readonly record: SlotRecord;
  /** The size of the snapshot's pages. It must be set if the record's size is not verified. */
  pageBytes: number | undefined;
  readonly #keyspaces = new Map<Keyspace, Counts>();
  #recordBytes = 0;

  constructor(record: SlotRecord) {
    this.record = record;
  }

  add({ key, value }: StoreEntry): void {
    const counts = this.#countsOf(recordKeyspace(key));
    counts.keyCount++;
    if (hasRecordExpiry(value, 0)) counts.expiringCount++;
    this.#recordBytes += key.length - recordKeyOffset(key) + wholeRecordBytes(value, 0, value.length);
  }

  /** Corrects the slot, after all records of the snapshot were added. No transaction may be open on the slot. */
  correct(space: SlotSpace): void {
    const { record } = this;
    const approximation = present(space.approximation, "the state of an approximate slot");
    const stored = present(record.approximation, "the stored state of an approximate slot");
    assert(stored.correctionCount === approximation.correctionCount, "a count starts from the last correction");
    for (const { keyspace, keyCount, expiringCount } of record.databases?.states ?? [{ ...record, keyspace: 0 }]) {
      const counted = this.#countsOf(keyspace);
      space.databases?.count(keyspace, counted.keyCount - keyCount, counted.expiringCount - expiringCount);
    }
    space.keyCount -= record.keyCount;
    space.expiringCount -= record.expiringCount;
    for (const { keyCount, expiringCount } of this.#keyspaces.values()) {
      space.keyCount += keyCount;
      space.expiringCount += expiringCount;
    }
    const pageBytes = this.pageBytes ?? record.sizeBytes - stored.recordBytes;
    space.sizeBytes += this.#recordBytes + pageBytes - record.sizeBytes;
    space.isSizeVerified = true;
    approximation.recordBytes += this.#recordBytes - stored.recordBytes;
    approximation.noteCounted(stored.blindCount);
    approximation.correctionCount = (stored.correctionCount + 1) >>> 0;
  }

  #countsOf(keyspace: Keyspace): Counts {
    return this.#keyspaces.getOrInsertComputed(keyspace, noCounts);
  }
}

function noCounts(): Counts {
  return { keyCount: 0, expiringCount: 0 };
}
