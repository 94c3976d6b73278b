/**
 * The state of a slot whose table has `keyCount: Approximate` (docs/decisions/0097-overwrites-and-expiry.md#approximate-key-counts).
 * A *blind write* replaces an uncached record without reading it, and counts its key as new. A sweep corrects the counts later.
 *
 * Invariants
 * 1. The slot's counts and size are never too low. They are exact while `blindCount` is 0.
 * 2. No *guarded* record is replaced blindly: one that owns trees, which would be orphaned, or a hash with field expiries, whose
 *    events would be lost. An uncached record has been flushed, so it is enough to note the guarded records that flushes encode.
 * 3. If a stored record has a body, `hasBodies` is set. A blind write then deletes its key's body, whether or not it exists.
 */

import { assert } from "../../base/assert.ts";
import { RecordFilter } from "../cache/record-filter.ts";
import { hasFieldExpiries, isRecordTree } from "../format/record-format.ts";
import type { StoredApproximation } from "../format/slot-record.ts";
import { LONG_RECORD_BYTES } from "../long-records/head.ts";

/** The filter has 2 to 4 bytes for each key of its capacity. It is rebuilt once it has twice as many keys. */
const FILTER = { bytesPerKey: 4, leastKeys: 128 };

/** What a sweep learns about the records that it reads, and about those that are flushed meanwhile. */
export class RecordSurvey {
  earliestExpiryMs = Number.POSITIVE_INFINITY;
  hasBodies = false;
  /** The salted hashes of the guarded records. */
  readonly guarded: number[] = [];

  note({ hash, isGuarded, isLong, dueMs }: RecordFacts): void {
    if (dueMs !== 0 && dueMs < this.earliestExpiryMs) this.earliestExpiryMs = dueMs;
    this.hasBodies ||= isLong;
    if (isGuarded) this.guarded.push(hash | 0);
  }
}

export interface RecordFacts {
  /** The salted hash of the key. */
  readonly hash: number;
  readonly isGuarded: boolean;
  readonly isLong: boolean;
  /** The earliest expiry of the key or its fields, or 0. */
  readonly dueMs: number;
}

export function isGuardedRecord(buf: Buffer, start: number): boolean {
  return isRecordTree(buf, start) || hasFieldExpiries(buf, start);
}

export function isLongRecord(sizeBytes: number): boolean {
  return sizeBytes >= LONG_RECORD_BYTES;
}

export const EMPTY_APPROXIMATION: StoredApproximation = {
  blindCount: 0,
  correctionCount: 0,
  recordBytes: 0,
  earliestExpiryMs: Number.POSITIVE_INFINITY,
  hasBodies: false,
  hasGuarded: false,
};

/** Returns the state of a slot that was copied from another node. Nothing is known about its records until the first sweep. */
export function approximationOfCopy(sizeBytes: number): StoredApproximation {
  return {
    ...EMPTY_APPROXIMATION,
    blindCount: 1,
    recordBytes: sizeBytes,
    earliestExpiryMs: 0,
    hasBodies: true,
    hasGuarded: true,
  };
}

export class Approximation {
  /** See StoredApproximation for these five. */
  blindCount: number;
  correctionCount: number;
  recordBytes: number;
  hasBodies: boolean;
  hasGuarded: boolean;
  /** An estimate of what the uncounted blind writes have added to the slot's size. It is not stored. */
  blindBytes = 0;
  /** Set while a sweep runs. */
  survey: RecordSurvey | undefined;
  /** The filter of the guarded records. Undefined until a sweep has found them all. */
  #filter: RecordFilter | undefined;
  /** How many more keys the filter can take before it must be rebuilt. */
  #filterRoom = 0;

  constructor(stored: StoredApproximation) {
    this.blindCount = stored.blindCount;
    this.correctionCount = stored.correctionCount;
    this.recordBytes = stored.recordBytes;
    this.hasBodies = stored.hasBodies;
    this.hasGuarded = stored.hasGuarded;
    if (!stored.hasGuarded) this.#fillFilter([]);
  }

  /** Whether the filter is missing or overfull, so that writes read although they need not. */
  get needsFilter(): boolean {
    return this.#filterRoom <= 0;
  }

  /** Whether an uncached record with this salted hash may be replaced without being read. */
  mayReplace(hash: number): boolean {
    return this.#filter?.mayHave(0, hash) === false;
  }

  noteBlindWrite(sizeBytes: number): void {
    assert(this.#filter !== undefined, "no write is blind until all guarded records are known");
    this.blindCount++;
    this.blindBytes += sizeBytes;
  }

  /** Notes that a sweep has corrected the counts for this many blind writes. */
  noteCounted(count: number): void {
    assert(count > 0 && count <= this.blindCount, "a sweep corrects only blind writes that are still uncounted");
    this.blindBytes = Math.floor(this.blindBytes * (1 - count / this.blindCount));
    this.blindCount -= count;
  }

  /** Notes a record that a flush encodes. `stored` is the state that the same flush will store. */
  noteEncoded(stored: StoredApproximation, facts: RecordFacts): void {
    const { hash, isGuarded, isLong, dueMs } = facts;
    this.survey?.note(facts);
    if (dueMs !== 0 && dueMs < stored.earliestExpiryMs) stored.earliestExpiryMs = dueMs;
    if (isLong) this.hasBodies = stored.hasBodies = true;
    if (!isGuarded) return;
    this.hasGuarded = stored.hasGuarded = true;
    if (!this.mayReplace(hash)) return;
    this.#filter?.add(0, hash);
    this.#filterRoom--;
    assert(!this.mayReplace(hash), "a guarded record is never replaced blindly");
  }

  /** Replaces what is known about the stored records with the result of a finished sweep. */
  adopt({ hasBodies, guarded }: RecordSurvey): void {
    this.hasBodies = hasBodies;
    this.hasGuarded = guarded.length > 0;
    this.#fillFilter(guarded);
  }

  toStored(earliestExpiryMs: number): StoredApproximation {
    const { blindCount, correctionCount, recordBytes, hasBodies, hasGuarded } = this;
    return { blindCount, correctionCount, recordBytes, earliestExpiryMs, hasBodies, hasGuarded };
  }

  #fillFilter(hashes: readonly number[]): void {
    const capacity = Math.max(FILTER.leastKeys, hashes.length);
    this.#filter = new RecordFilter(FILTER.bytesPerKey * capacity);
    this.#filterRoom = 2 * capacity - hashes.length;
    for (const hash of hashes) this.#filter.add(0, hash);
  }
}
