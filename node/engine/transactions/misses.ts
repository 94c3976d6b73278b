/**
 * Handles a transaction's cache misses. It decides whether uncached data is read at once, or the attempt ends with MISS.
 * After a MISS, it loads the data for the next attempt.
 */

import { assert } from "../../base/assert.ts";
import { OperatingError } from "../../base/errors.ts";
import { FLAG_PAGE, hashPage, PAGE_KEY_BYTES, writePageKey } from "../cache/cache-entry.ts";
import { pageKey, recordKeyOffset } from "../format/key-codec.ts";
import type { IndexPiece } from "../ordered/index-piece.ts";
import type { PieceRequest } from "../ordered/piece-loader.ts";
import type { SlotIndex } from "../ordered/slot-index.ts";
import { isFresh, type LoadedRange, type ScanStart } from "../reads/loaded-range.ts";
import type { MissedEntry, ReadPath } from "../reads/read-path.ts";
import type { SlotSpace } from "../slot-space.ts";
import { MISS, type PageNumber, type TreeId } from "../transaction.ts";

/** Records that a scan reads at first; eight times as many each time one command needs more. */
const FIRST_RANGE_ENTRIES = 128;
const RANGE_GROWTH = 8;
/** A lasting transaction has a time limit, and each read costs it some event-loop iterations. So it reads further ahead. */
const LASTING_RANGE_ENTRIES = { first: 1024, later: 8192 };
/** A loaded range with more records than this is not kept for later scans. */
const KEPT_RANGE_ENTRIES = 1024;
/** The most pages that one MISS can load, 8 MiB in total. */
const MAX_ENTRIES = 2048;

type Missed =
  | { readonly kind: "entries"; readonly entries: MissedEntry[] }
  | { readonly kind: "range"; readonly start: ScanStart; readonly limit: number }
  | { readonly kind: "piece"; readonly index: SlotIndex; readonly piece: IndexPiece };

export class Misses {
  count = 0;
  /** Whether records and pages are read on this thread to the end of the transaction. */
  isForcedSync = false;
  readonly #reads: ReadPath;
  #missed: Missed | undefined;
  /** The long loaded ranges that this attempt has finished scanning. */
  readonly #scanned: LoadedRange[] = [];
  #hasMissed = false;
  readonly #isLasting: boolean;

  constructor(reads: ReadPath, isLasting: boolean) {
    this.#reads = reads;
    this.#isLasting = isLasting;
  }

  /** Resets the state for a new attempt. */
  forget(): void {
    this.#missed = undefined;
    if (this.#scanned.length > 0) this.#dropScanned();
    this.#hasMissed = false;
  }

  /** Records that the attempt is done with a loaded range. A long range is dropped later, unless another miss forces a retry. */
  noteScanned(range: LoadedRange): void {
    if (range.limit > KEPT_RANGE_ENTRIES && !this.#isLasting) this.#scanned.push(range);
  }

  #dropScanned(): void {
    if (!this.#hasMissed) for (const range of this.#scanned) this.#reads.ranges.drop(range);
    this.#scanned.length = 0;
  }

  /** Reads what made the last attempt throw MISS. Rejects with the database's OperatingError. */
  load(): Promise<void> {
    const missed = this.#missed;
    this.#missed = undefined;
    assert(missed !== undefined, "something was missed");
    if (missed.kind === "range") return this.#reads.loadRange(missed.start, missed.limit);
    if (missed.kind === "piece") return this.#reads.pieces.load(missed.index, missed.piece);
    if (missed.entries.length === 1) return this.#reads.load(missed.entries[0] as MissedEntry);
    return Promise.all(missed.entries.map((entry) => this.#reads.load(entry))).then(() => undefined);
  }

  /** Counts a miss, and returns whether the key must be read on the thread pool instead of on this thread. */
  mustMiss(databaseKey: Buffer): boolean {
    this.count++;
    return this.#reads.shouldMiss(this.isForcedSync || this.#reads.isSuspect(databaseKey));
  }

  /** Records the missing entry, and ends the attempt by throwing MISS. */
  missEntry(entry: MissedEntry): never {
    this.noteEntry(entry);
    throw MISS;
  }

  /** As `missEntry`, for a caller that ends the attempt by itself. */
  noteEntry(entry: MissedEntry): void {
    this.#missed = { kind: "entries", entries: [entry] };
    this.#hasMissed = true;
  }

  /** As `noteEntry`, for a page. */
  notePage(space: SlotSpace, tree: TreeId, page: PageNumber): void {
    this.noteEntry(missedPage(space, tree, page));
  }

  /** Adds a page to the load for the current MISS. */
  addPage(space: SlotSpace, tree: TreeId, page: PageNumber): void {
    const missed = this.#missed;
    if (missed?.kind !== "entries" || missed.entries.length >= MAX_ENTRIES) return;
    missed.entries.push(missedPage(space.origin ?? space, tree, page));
  }

  /**
   * Returns the loaded range with which a scan starts, or undefined if the slot has no stored records.
   * Throws MISS if the range must be read first.
   */
  rangeFrom(start: ScanStart, expectedCount = 0): LoadedRange | undefined {
    const { space } = start;
    if (space.isComplete && space.settleCount === 0) return undefined;
    const { ranges } = this.#reads;
    const found = ranges.find(start);
    if (found !== undefined) return found;
    // If a flush has made the range stale, request it again with the same length.
    // A long scan might never finish if it fell back to the initial length.
    return this.#missRecords(start, ranges.lastFrom(start)?.limit ?? this.#firstRangeEntries(expectedCount));
  }

  /**
   * Throws MISS for a scan that needs more records than were loaded.
   * If those records are damaged, throws the store's error instead.
   */
  missRange(start: ScanStart): never {
    const tooShort = this.#reads.ranges.lastFrom(start);
    if (tooShort?.damage !== undefined && isFresh(tooShort)) {
      // Forget the damaged range, so that the next scan reads the disk again.
      this.#reads.ranges.drop(tooShort);
      if (tooShort.pack.count < tooShort.limit) throw tooShort.damage.error;
    }
    // A walk that has come to the end of one piece is likely to want many more records.
    if (tooShort === undefined) this.#missRecords(start, Math.max(KEPT_RANGE_ENTRIES, this.#firstRangeEntries()));
    const grown = tooShort.limit * RANGE_GROWTH;
    const whole = start.space.keyCount + FIRST_RANGE_ENTRIES;
    // Each attempt rereads from the start. So if the slot has at most four times the next read's records, read all of it now.
    this.#missRecords(start, start.fromHash === 0 && whole > grown && whole <= 4 * grown ? whole : grown);
  }

  /**
   * Returns the piece of the stored index with which an ordered scan starts.
   * Throws MISS if it must be read first, or the store's error if it is damaged.
   */
  indexPiece(request: PieceRequest): IndexPiece {
    const { pieces } = this.#reads;
    const found = pieces.find(request);
    if (found !== undefined) return found;
    this.count++;
    this.#missed = { kind: "piece", index: request.index, piece: pieces.prepare(request) };
    this.#hasMissed = true;
    throw MISS;
  }

  #firstRangeEntries(expectedCount = 0): number {
    if (!this.#isLasting) return expectedCount < FIRST_RANGE_ENTRIES ? FIRST_RANGE_ENTRIES : KEPT_RANGE_ENTRIES;
    return this.#hasMissed ? LASTING_RANGE_ENTRIES.later : LASTING_RANGE_ENTRIES.first;
  }

  #missRecords(start: ScanStart, limit: number): never {
    this.count++;
    this.#missed = { kind: "range", start, limit };
    this.#hasMissed = true;
    throw MISS;
  }
}

/** The error for a page that a tree names and the database lacks. */
export function lostPage({ table, slot, generation }: SlotSpace, tree: TreeId, page: PageNumber): OperatingError {
  return new OperatingError(
    "StoreCorrupt",
    `page ${page} of tree ${tree} of table ${table}, slot ${slot} is missing: restore this node from its replicas`,
    { data: { table, slot, generation, tree, page } },
  );
}

/** Describes a missed record for the read path. `hash` is the salted hash. */
export function missedRecord(space: SlotSpace, hash: number, databaseKey: Buffer): MissedEntry {
  return { space, pageFlag: 0, hash, key: databaseKey.subarray(recordKeyOffset(databaseKey)), databaseKey };
}

function missedPage(space: SlotSpace, tree: TreeId, page: PageNumber): MissedEntry {
  const key = Buffer.allocUnsafe(PAGE_KEY_BYTES);
  writePageKey(key, tree, page);
  const databaseKey = pageKey(space.generation, tree, page);
  return { space, pageFlag: FLAG_PAGE, hash: hashPage(tree, page), key, databaseKey };
}
