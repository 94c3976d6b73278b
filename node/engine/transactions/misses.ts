/**
 * What an attempt of a transaction wants that is not cached: whether it is read at once or ends the attempt with MISS,
 * and the load before the next attempt.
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
/** Longer pieces are not kept for the next scan. */
const KEPT_RANGE_ENTRIES = 1024;
/** Pages read ahead of a command at once: 8 MiB. */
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
  /** Long pieces that the attempt has read to the end. */
  readonly #scanned: LoadedRange[] = [];
  #hasMissed = false;
  readonly #isLasting: boolean;

  constructor(reads: ReadPath, isLasting: boolean) {
    this.#reads = reads;
    this.#isLasting = isLasting;
  }

  /** Another attempt begins. */
  forget(): void {
    this.#missed = undefined;
    if (this.#scanned.length > 0) this.#dropScanned();
    this.#hasMissed = false;
  }

  /** The attempt has what it wanted of the piece: unless it misses something else, a long one is of no more use. */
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

  /** Whether what is not cached is to be read on the thread pool rather than here. */
  mustMiss(databaseKey: Buffer): boolean {
    this.count++;
    return this.#reads.shouldMiss(this.isForcedSync || this.#reads.isSuspect(databaseKey));
  }

  /** Remembers what was missing and ends the attempt. */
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

  /** Has a page read together with what ended the attempt. */
  addPage(space: SlotSpace, tree: TreeId, page: PageNumber): void {
    const missed = this.#missed;
    if (missed?.kind !== "entries" || missed.entries.length >= MAX_ENTRIES) return;
    missed.entries.push(missedPage(space.origin ?? space, tree, page));
  }

  /** The database's records that a scan begins with, or undefined where the database has none. */
  rangeFrom(start: ScanStart, expectedCount = 0): LoadedRange | undefined {
    const { space } = start;
    if (space.isComplete && space.settleCount === 0) return undefined;
    const { ranges } = this.#reads;
    const found = ranges.find(start);
    if (found !== undefined) return found;
    // This much of a range that a flush has made stale is requested again. A long scan would never end if it started over.
    return this.#missRecords(start, ranges.lastFrom(start)?.limit ?? this.#firstRangeEntries(expectedCount));
  }

  /** Ends the attempt of a scan that needs more records than were read. Throws the damage if those cannot be read. */
  missRange(start: ScanStart): never {
    const tooShort = this.#reads.ranges.lastFrom(start);
    if (tooShort?.damage !== undefined && isFresh(tooShort)) {
      // The next scan asks the disk again.
      this.#reads.ranges.drop(tooShort);
      if (tooShort.pack.count < tooShort.limit) throw tooShort.damage.error;
    }
    // A walk that has come to the end of one piece is likely to want many more records.
    if (tooShort === undefined) this.#missRecords(start, Math.max(KEPT_RANGE_ENTRIES, this.#firstRangeEntries()));
    const grown = tooShort.limit * RANGE_GROWTH;
    const whole = start.space.keyCount + FIRST_RANGE_ENTRIES;
    // Each attempt reads from the start again, so a slot that is only a little larger is read whole.
    this.#missRecords(start, start.fromHash === 0 && whole > grown && whole <= 4 * grown ? whole : grown);
  }

  /** The piece of the stored index that an ordered scan begins with. Ends the attempt if that has to be read, or is damaged. */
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

/** @param hash salted, as the cache knows it. */
export function missedRecord(space: SlotSpace, hash: number, databaseKey: Buffer): MissedEntry {
  return { space, pageFlag: 0, hash, key: databaseKey.subarray(recordKeyOffset(databaseKey)), databaseKey };
}

function missedPage(space: SlotSpace, tree: TreeId, page: PageNumber): MissedEntry {
  const key = Buffer.allocUnsafe(PAGE_KEY_BYTES);
  writePageKey(key, tree, page);
  const databaseKey = pageKey(space.generation, tree, page);
  return { space, pageFlag: FLAG_PAGE, hash: hashPage(tree, page), key, databaseKey };
}
