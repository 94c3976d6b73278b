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
import { isStubEnough } from "../stubs/stubs.ts";
import { MAX_LOAD_ENTRIES, MISS, type PageNumber, type RecordNeed, type TreeId } from "../transaction.ts";
import { Loads } from "./loads.ts";

/** How many records a scan's first database read fetches. Each time a command needs more, the read grows by RANGE_GROWTH times. */
const FIRST_RANGE_ENTRIES = 128;
const RANGE_GROWTH = 8;
/**
 * The sizes of the first and the later database reads of a scan in a lasting transaction (`Engine.beginLasting`).
 * They are larger than usual, because such a transaction has a time limit, and each read takes several event-loop iterations.
 */
const LASTING_RANGE_ENTRIES = { first: 1024, later: 8192 };
/** A loaded range with more records than this is not kept for later scans. */
const KEPT_RANGE_ENTRIES = 1024;

type Missed =
  | { readonly kind: "entries"; readonly entries: MissedEntry[] }
  | { readonly kind: "range"; readonly start: ScanStart; readonly limit: number }
  | { readonly kind: "piece"; readonly index: SlotIndex; readonly piece: IndexPiece };

export class Misses {
  count = 0;
  /** If set, the rest of the transaction reads uncached records and pages synchronously, instead of throwing MISS. */
  isForcedSync = false;
  /** The loads of the current attempt. */
  loads = new Loads();
  readonly #ownLoads = this.loads;
  readonly #reads: ReadPath;
  #missed: Missed | undefined;
  /**
   * The ranges above KEPT_RANGE_ENTRIES that the current attempt has scanned.
   * `forget` frees them unless the command must run again.
   */
  readonly #scanned: LoadedRange[] = [];
  #hasMissed = false;
  readonly #isLasting: boolean;

  constructor(reads: ReadPath, isLasting: boolean) {
    this.#reads = reads;
    this.#isLasting = isLasting;
  }

  /** The records and pages that `load` will read. */
  get entries(): readonly MissedEntry[] {
    return this.#missed?.kind === "entries" ? this.#missed.entries : [];
  }

  /** Resets the state for a new attempt. */
  forget(): void {
    this.loads = this.#ownLoads;
    this.#missed = undefined;
    if (this.#scanned.length > 0) this.#dropScanned();
    this.#hasMissed = false;
  }

  /**
   * Called when a scan is done with a loaded range. If the range is large, it is freed when the next transaction begins.
   * It is kept if this attempt ends with a MISS, because the retry needs it again.
   */
  noteScanned(range: LoadedRange): void {
    if (range.limit > KEPT_RANGE_ENTRIES && !this.#isLasting) this.#scanned.push(range);
  }

  #dropScanned(): void {
    if (!this.#hasMissed) for (const range of this.#scanned) this.#reads.ranges.drop(range);
    this.#scanned.length = 0;
  }

  /** Loads the data for which the last attempt threw MISS. Rejects with the database's OperatingError. */
  load(): Promise<void> {
    const missed = this.#missed;
    this.#missed = undefined;
    this.loads.missed = undefined;
    assert(missed !== undefined, "something was missed");
    if (missed.kind === "range") return this.#reads.loadRange(missed.start, missed.limit);
    if (missed.kind === "piece") return this.#reads.pieces.load(missed.index, missed.piece);
    if (missed.entries.length === 1) return this.#reads.load(missed.entries[0] as MissedEntry, this.loads.kind);
    return this.#reads.loadAll(missed.entries, this.loads.kind);
  }

  /** Counts a miss, and returns whether the key must be read on the thread pool instead of on this thread. */
  mustMiss(databaseKey: Buffer): boolean {
    if (this.loads.isProbing) return true;
    this.count++;
    if (this.#reads.shouldMiss(this.isForcedSync || this.#reads.isSuspect(databaseKey))) return true;
    if (this.#reads.mode.isAsynchronous) this.loads.noteSlowRead();
    return false;
  }

  /** Records the missing entry, and ends the attempt by throwing MISS. */
  missEntry(entry: MissedEntry): never {
    this.noteEntry(entry);
    throw MISS;
  }

  /** Records the entry that `load` must read, without throwing MISS. The caller must end the command's attempt by itself. */
  noteEntry(entry: MissedEntry): void {
    if (this.loads.isProbing) {
      this.loads.noteProbed(entry, this.#reads);
      return;
    }
    this.#missed = { kind: "entries", entries: [entry] };
    this.loads.missed = this.#missed;
    this.#hasMissed = true;
  }

  /** Records the page that `load` must read, without throwing MISS. The caller must end the command's attempt by itself. */
  notePage(space: SlotSpace, tree: TreeId, page: PageNumber): void {
    this.noteEntry(missedPage(space, tree, page));
  }

  /** Adds a page to the load for the current MISS or probe. */
  addPage(space: SlotSpace, tree: TreeId, page: PageNumber): void {
    const missed = this.#missed;
    if (this.loads.isProbing) this.loads.noteProbed(missedPage(space.origin ?? space, tree, page), this.#reads);
    else if (missed?.kind === "entries" && missed.entries.length < MAX_LOAD_ENTRIES)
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
    // If a flush has invalidated a range that was loaded for this position, read as many records as that range had.
    // If the read shrank to its initial size after each flush, a long scan might never finish.
    return this.#missRecords(start, ranges.lastFrom(start)?.limit ?? this.#firstRangeEntries(expectedCount));
  }

  /**
   * Throws MISS for a scan that needs more records than were loaded.
   * If those records are damaged, throws the store's error instead.
   */
  missRange(start: ScanStart): never {
    const tooShort = this.#reads.ranges.lastFrom(start);
    if (tooShort?.damage !== undefined && isFresh(tooShort)) {
      // Drop the damaged range from the cache, so that the next scan retries the disk.
      // Fail only if the damage cut the read short.
      this.#reads.ranges.drop(tooShort);
      if (tooShort.pack.count < tooShort.limit) throw tooShort.damage.error;
    }
    // The scan has used up a range that was loaded for an earlier position. It will probably continue, so read a larger range.
    if (tooShort === undefined) this.#missRecords(start, Math.max(KEPT_RANGE_ENTRIES, this.#firstRangeEntries()));
    const grown = tooShort.limit * RANGE_GROWTH;
    const whole = start.space.keyCount + FIRST_RANGE_ENTRIES;
    // Each larger read starts over at `fromHash`.
    // So if the whole slot is at most four times the next read, read the whole slot now.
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

/** Returns the error for a page that a tree refers to, but that is missing from the database. */
export function lostPage({ table, slot, generation }: SlotSpace, tree: TreeId, page: PageNumber): OperatingError {
  return new OperatingError(
    "StoreCorrupt",
    `page ${page} of tree ${tree} of table ${table}, slot ${slot} is missing: restore this node from its replicas`,
    { data: { table, slot, generation, tree, page } },
  );
}

/** Describes a missed record for the read path. `hash` is the salted hash. */
export function missedRecord(
  space: SlotSpace,
  { hash, databaseKey, need }: { readonly hash: number; readonly databaseKey: Buffer; readonly need: RecordNeed },
): MissedEntry {
  const key = databaseKey.subarray(recordKeyOffset(databaseKey));
  return {
    space,
    pageFlag: 0,
    hash,
    key,
    databaseKey,
    isHeadEnough: need === "header",
    isOverwrite: need === "nothing",
    isStubEnough: isStubEnough(need),
  };
}

function missedPage(space: SlotSpace, tree: TreeId, page: PageNumber): MissedEntry {
  const key = Buffer.allocUnsafe(PAGE_KEY_BYTES);
  writePageKey(key, tree, page);
  const databaseKey = pageKey(space.generation, tree, page);
  return {
    space,
    pageFlag: FLAG_PAGE,
    hash: hashPage(tree, page),
    key,
    databaseKey,
    isHeadEnough: false,
    isOverwrite: false,
    isStubEnough: false,
  };
}
