/**
 * Active expiry: removes expired records in the background, a few at a time.
 * It finds flushed records through the database's expiry index, and unflushed records in the slot's dirty lists.
 * Sweeps (sweeper.ts) find flushed records without the index, and have them removed here too.
 * The read queue (reads/read-queue.ts) limits the share of the disk that the point reads for uncached records get.
 *
 * Invariants
 * - A record is removed only if its expiry is at or before the slot's `nowMs`. All later commands already treat it as absent.
 *   So each replica removes it on its own, without a log entry, and the replicas still agree.
 * - An index entry may be stale, so the expiry in the record itself is checked before the removal.
 * - An entry that is earlier than its record's expiry may be the record's only one. It is moved, and never just deleted.
 * - One flush deletes both a record and its index entry. So a crash leaves no expired record that the index does not list.
 * - If only some fields of a hash have expired, the `fields` handler removes them. The hash keeps its index entry until then.
 * - If this replica may not remove fields now, for example as a follower, the slot is searched again after a pause.
 *   So a follower that becomes the leader finds the remaining fields.
 * - Fields that a leader cannot remove count as lag until they are gone, although the search has passed them.
 * - A slot whose keys expire continually is searched about once per `POLL_MS`, not once per key.
 *   Keys that were already due at the last search are removed without that pause.
 */

import { assert } from "../../base/assert.ts";
import { copyUnpooled } from "../../base/bytes/bytes.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import type { Pace } from "../../base/time/pace.ts";
import { DATABASE_COUNT, type DatabaseKey } from "../../meta/tables/databases.ts";
import { type BackgroundDeps, BackgroundRounds, DAMAGE_PAUSE_MS, keyBehind, SlotTurns } from "../background-rounds.ts";
import { NO_DATABASE } from "../format/database-map.ts";
import { EXPIRY_KEY_OFFSET, expiryKeyHash, expiryKeyTime, expiryRange } from "../format/key-codec.ts";
import { keyspaceOf } from "../format/keyspace-salt.ts";
import {
  endsWithLastField,
  isRecordExpired,
  recordDueMs,
  recordEndMs,
  recordTreeIds,
} from "../format/record-format.ts";
import type { SlotSpace } from "../slot-space.ts";
import { sliceKey } from "../store/range-slice.ts";
import { ignoreDamage, type RangeRead, type RangeSlice } from "../store/store.ts";
import { MISS, View } from "../transaction.ts";
import type { OverlayTransaction } from "../transactions/overlay-transaction.ts";
import { takeDueDirty } from "./dirty-expiry.ts";
import { hasRoomForMoves, moveEntry } from "./entry-moves.ts";
import { ExpiryLag } from "./expiry-lag.ts";

const POLL_MS = 100;
/** The most slots that one `turn` handles. Their expiry indexes are read in one request. */
const TURN_SLOTS = 16;
/** The most entries of a slot's expiry index that one `turn` handles. The same limit applies to its dirty records. */
const TURN_ENTRIES = 512;
const TURN_BYTES = 128 * 1024;
/**
 * A search reads as many index entries as were due in the slot's last search, plus this margin.
 * Larger reads would fetch the entries that are not due again and again.
 */
const SPARE_ENTRIES = { share: 0.5, least: 16 };
/** How many records are visited as a group. The group's uncached records are loaded concurrently. */
const GROUP_ENTRIES = 32;
/** The pause before a slot is searched again for fields that could not be removed. */
const RETRY_MS = 500;
/** The most fields that are removed from one hash before the expirer moves on to the next hash. */
const TURN_FIELDS = 2048;

/** `follows`: this replica replays the removals of a leader or a standby's source. `blocked`: it leads, but cannot write now. */
export type FieldRefusal = "follows" | "blocked";

/** The handler for hashes with expired fields. Its methods are called while no transaction is open. */
export interface ExpiredFields {
  /** Removes some expired fields by a logged write. Resolves to their number, or to the reason why it cannot. */
  removeSome(space: SlotSpace, key: DatabaseKey): Promise<number | FieldRefusal>;
  /** Called after a hash was removed because its last field had expired. It is called on followers too. */
  noteEmptied(space: SlotSpace, key: DatabaseKey): void;
  /** Returns the number of fields in the record at `buf[start]`, including expired fields. */
  countStored(buf: Buffer, start: number): number;
}

/**
 * The result of visiting a due index entry. `fields` means that the hash still exists but has expired fields.
 * `early` means that the record is due later than its entry. `missed` means that the record must be loaded first.
 */
type Finding = "stale" | "early" | "expired" | "emptied" | "fields" | "missed";

/** A slot as it was when a search for its due records began. */
interface Search {
  readonly space: SlotSpace;
  readonly generation: number;
  readonly nowMs: number;
  /** The read of the expiry index. Empty for a search of the dirty records. */
  readonly reads: readonly RangeRead[];
  readonly pace: Pace;
  /** For a search of the index: whether it has met an early entry, and the earliest expiry that had really passed. */
  readonly met?: { hasEarly: boolean; oldestDueMs: number };
  /** For a sweep: the stored record or head of each key, and the slot's `settleCount` when they were read. */
  readonly scanned?: { readonly values: ReadonlyMap<Buffer, Buffer>; readonly settleCount: number };
}

/** Due records that a sweep has read at the slot's `settleCount`. The keys are encoded as in the expiry index. */
export interface ScannedRecords {
  readonly keys: readonly Buffer[];
  readonly values: readonly Buffer[];
  readonly settleCount: number;
}

/** A hash with expired fields, and the key of the expiry index that has led to it. */
interface DueHash extends DatabaseKey {
  readonly indexKey: Buffer;
}

/** A slot's oldest hash whose fields the leader could not remove, and when to try it again, in monotonic ms. */
interface BlockedHash {
  readonly indexKey: Buffer;
  retryMs: number;
}

/** The work that remains after a group of index entries has been visited. */
interface Remainder {
  /** The index entries whose records were not cached. `loads` has the reads of those records. */
  readonly missed: Buffer[];
  readonly loads: Promise<void>[];
  /** The hashes that have expired fields. */
  readonly hashes: DueHash[];
}

export interface ExpirerDeps extends BackgroundDeps {
  readonly begin: (space: SlotSpace, nowMs: number, seed: number) => OverlayTransaction;
  /**
   * Whether the slot's leader cannot get its entries confirmed. Removals could then be neither flushed nor shown,
   * and many of them would make every read of the slot wait.
   */
  readonly isHeldUp?: ((space: SlotSpace) => boolean) | undefined;
}

export class Expirer extends BackgroundRounds<ExpirerDeps> {
  /** Records removed since the start. */
  expiredCount = 0;
  /**
   * The number of expired hash fields that were removed since startup.
   * On a follower, it counts only the fields of hashes that were removed because all their fields had expired.
   */
  expiredFieldCount = 0;
  fields: ExpiredFields | undefined;
  /** Whether expired keys are removed in the background. DEBUG SET-ACTIVE-EXPIRE turns this on and off. */
  isEnabled = true;
  /**
   * Each listener is called after an expired key was removed from a database that clients can see.
   * Listeners are called on followers too. No transaction is open during the call.
   */
  readonly listeners: ((space: SlotSpace, database: number, key: Buffer) => void)[] = [];
  /** The lag of dirty records and of blocked fields. The sweeper measures that of the stored records. */
  readonly lag: ExpiryLag;
  readonly #turns: SlotTurns;
  readonly #blocked = new Map<SlotSpace, BlockedHash>();
  /** The slot whose dirty records are being removed, and their earliest expiry, which `dirtyExpiryMs` no longer covers. */
  #dirtySearch: { readonly space: SlotSpace; readonly dueMs: number } | undefined;
  readonly #header = new View("header");
  readonly #whole = new View();
  /** Slots with fields that could not be removed, and when to search them again, in monotonic ms. */
  readonly #postponed = new Map<SlotSpace, number>();
  /** Slots whose cursor has passed a record that could not be read, and when to search them again. */
  readonly #damaged = new Map<SlotSpace, number>();
  /**
   * For each slot that was searched in the current poll interval: the slot's `nowMs` at that search.
   * A record that expires after that time causes no new search until the next interval.
   */
  readonly #searchedUpToMs = new Map<SlotSpace, number>();
  /** When the current poll interval began and `#searchedUpToMs` was cleared, in monotonic ms. */
  #polledAtMs = 0;
  readonly #readLimits = new WeakMap<SlotSpace, number>();
  /**
   * Set by `#removeExpired`: whether the commit will also delete the expiry index entry that led to the removed record.
   * If it will not, `#visit` queues that entry for deletion.
   */
  #isEntryDropped = false;
  /** Set by `#removeExpired` if the record exists: when it is due. */
  #foundDueMs = 0;

  constructor(deps: ExpirerDeps) {
    super(deps, "expiry", POLL_MS);
    this.lag = new ExpiryLag(deps.clock, (space) => this.#findOldestDueMs(space));
    this.#turns = new SlotTurns(
      deps,
      (space) => hasDue(space, this.#searchedUpToMs.get(space)) && this.mayRemove(space),
    );
  }

  /** Whether a search for the slot's expired records may begin now. */
  mayRemove(space: SlotSpace): boolean {
    return this.isEnabled && this.deps.isHeldUp?.(space) !== true;
  }

  /** Removes the records that a sweep has found. Returns false if that was interrupted, and must be repeated. */
  removeScanned(space: SlotSpace, { keys, values, settleCount }: ScannedRecords, pace: Pace): Promise<boolean> {
    const scanned = { values: new Map(keys.map((key, i) => [key, values[i] as Buffer])), settleCount };
    return this.#visitAll({ space, generation: space.generation, nowMs: space.nowMs, reads: [], pace, scanned }, keys);
  }

  protected async turn(): Promise<boolean> {
    if (this.#postponed.size > 0) this.#resume(this.#postponed);
    if (this.#damaged.size > 0) this.#resume(this.#damaged);
    if (this.#blocked.size > 0) await this.#retryBlocked();
    const spaces = this.#takeDueSlots();
    for (const space of spaces) if (space.dirtyExpiryMs <= space.nowMs) await this.#expireDirty(space);
    const searches = spaces
      .filter((space) => !space.isDropped && space.nextExpiryMs <= searchEndMs(space))
      .map((space) => this.#beginSearch(space));
    try {
      const slices =
        searches.length === 0 ? [] : await this.deps.reads.awaitRange("expiry", this.#turns.readTogether(searches));
      for (const [i, search] of searches.entries()) await this.#expireIndexed(search, slices[i] as RangeSlice);
    } finally {
      for (const space of spaces) space.searchedExpiryMs = Number.POSITIVE_INFINITY;
    }
    return spaces.length > 0;
  }

  #findOldestDueMs(space: SlotSpace): number {
    const blocked = this.#blocked.get(space);
    return Math.min(
      space.dirtyExpiryMs || Number.POSITIVE_INFINITY,
      this.#dirtySearch?.space === space ? this.#dirtySearch.dueMs : Number.POSITIVE_INFINITY,
      blocked === undefined ? Number.POSITIVE_INFINITY : expiryKeyTime(blocked.indexKey),
    );
  }

  /** Visits each slot's oldest blocked hash again, and forgets it unless it is still blocked. */
  async #retryBlocked(): Promise<void> {
    for (const [space, blocked] of [...this.#blocked]) {
      const { generation, nowMs } = space;
      const startMs = this.deps.clock.monotonicMs();
      if (space.isDropped || expiryKeyTime(blocked.indexKey) > nowMs) this.#blocked.delete(space);
      else if (startMs >= blocked.retryMs && this.mayRemove(space)) {
        blocked.retryMs = startMs + RETRY_MS;
        this.pace.chargeTo(space.table);
        const search = { space, generation, nowMs, reads: [], pace: this.pace };
        const isDone = await this.#visitAll(search, [blocked.indexKey]);
        if (isDone && this.#blocked.get(space) === blocked) this.#blocked.delete(space);
      }
    }
  }

  #noteRefusal(space: SlotSpace, indexKey: Buffer, refusal: FieldRefusal): void {
    const retryMs = this.deps.clock.monotonicMs() + RETRY_MS;
    if (!this.#postponed.has(space)) this.#postponed.set(space, retryMs);
    const oldest = this.#blocked.get(space);
    if (refusal === "blocked" && (oldest === undefined || expiryKeyTime(indexKey) <= expiryKeyTime(oldest.indexKey)))
      this.#blocked.set(space, { indexKey: copyUnpooled(indexKey), retryMs });
  }

  #takeDueSlots(): SlotSpace[] {
    const searched = this.#searchedUpToMs;
    const nowMs = this.deps.clock.monotonicMs();
    // Start a new poll interval every POLL_MS, even in the middle of a round.
    // One slot with many expired keys can keep a round going for long, and the other slots must still be searched again.
    if (searched.size === 0 || nowMs >= this.#polledAtMs + POLL_MS) {
      searched.clear();
      this.#polledAtMs = nowMs;
    }
    const spaces: SlotSpace[] = [];
    while (this.isEnabled && spaces.length < TURN_SLOTS) {
      const space = this.#turns.next();
      if (space === undefined || spaces.includes(space)) break;
      spaces.push(space);
      searched.set(space, space.nowMs);
    }
    if (spaces.length === 0) searched.clear();
    return spaces;
  }

  /** After damage, schedules another search of the slot. Rethrows any other error. */
  #noteDamage(space: SlotSpace, error: unknown): void {
    ignoreDamage(error);
    if (!this.#damaged.has(space)) this.#damaged.set(space, this.deps.clock.monotonicMs() + DAMAGE_PAUSE_MS);
  }

  #resume(waiting: Map<SlotSpace, number>): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const [space, retryMs] of waiting) {
      // A retry restarts the slot's search from the beginning of its expiry index, so wait until the current search has ended.
      // Otherwise the search might revisit the same entries forever, and never reach the later entries.
      const isSearching = space.nextExpiryMs <= searchEndMs(space, this.#searchedUpToMs.get(space));
      if (!space.isDropped && (nowMs < retryMs || isSearching)) continue;
      waiting.delete(space);
      searchAgain(space);
    }
  }

  /** Removes some of the slot's expired dirty records. */
  async #expireDirty(space: SlotSpace): Promise<void> {
    this.pace.chargeTo(space.table);
    if (this.pace.isOver()) await this.pace.nextSlice();
    if (space.isDropped) return;
    const { generation, nowMs } = space;
    const query = { limit: TURN_ENTRIES, hasFields: !this.#postponed.has(space) };
    const { keys, nextMs } = takeDueDirty(this.deps.cache.slab, space, query);
    space.dirtyExpiryMs = nextMs;
    this.#dirtySearch = { space, dueMs: Math.min(...keys.map((key) => expiryKeyTime(key))) };
    try {
      await this.#visitAll({ space, generation, nowMs, reads: [], pace: this.pace }, keys);
    } finally {
      this.#dirtySearch = undefined;
    }
  }

  #beginSearch(space: SlotSpace): Search {
    assert(space.approximation === undefined, "only an exact slot has an expiry index");
    const { generation } = space;
    const nowMs = searchEndMs(space);
    space.searchedExpiryMs = space.nextExpiryMs;
    space.nextExpiryMs = Number.POSITIVE_INFINITY;
    const limit = this.#readLimits.get(space) ?? TURN_ENTRIES;
    const { gte, lt } = expiryRange(generation, limit, space.expiryCursor);
    const reads = [{ gte, lt, limit, maxBytes: TURN_BYTES, isReverse: false }];
    return { space, generation, nowMs, reads, pace: this.pace, met: { hasEarly: false, oldestDueMs: nowMs + 1 } };
  }

  /** Removes the due records that a slice of the index names, and moves the cursor past them. */
  async #expireIndexed(search: Search, slice: RangeSlice): Promise<void> {
    const { space, nowMs } = search;
    this.pace.chargeTo(space.table);
    if (this.pace.isOver()) await this.pace.nextSlice();
    const due: Buffer[] = [];
    let next: Buffer | undefined;
    while (next === undefined && due.length < slice.count) {
      const key = sliceKey(slice, due.length);
      if (expiryKeyTime(key) <= nowMs) due.push(key);
      else next = key;
    }
    const spareCount = SPARE_ENTRIES.least + Math.floor(SPARE_ENTRIES.share * due.length);
    this.#readLimits.set(space, Math.min(TURN_ENTRIES, due.length + spareCount));
    if (!(await this.#visitAll(search, due))) return;
    space.lagFromMs = search.met?.hasEarly ? search.met.oldestDueMs : 0;
    const last = due.at(-1);
    // Move the cursor past the entries that were just handled, unless a flush has meanwhile stored an earlier entry.
    // In that case the next search must still find the new entry.
    if (last !== undefined && space.nextExpiryMs > expiryKeyTime(last)) {
      space.expiryCursor = copyUnpooled(keyBehind(last));
    }
    if (!slice.isEnd) next ??= last;
    if (next !== undefined) space.nextExpiryMs = Math.min(space.nextExpiryMs, expiryKeyTime(next));
  }

  /**
   * Visits the records of due index entries.
   * Returns false if the search was interrupted, for example by a change of the slot's generation.
   */
  async #visitAll(search: Search, keys: readonly Buffer[]): Promise<boolean> {
    const { space, generation, pace } = search;
    for (let at = 0; at < keys.length; at += GROUP_ENTRIES) {
      const hashes: DueHash[] = [];
      for (let group = keys.slice(at, at + GROUP_ENTRIES); group.length > 0;) {
        if (pace.isOver()) await pace.nextSlice();
        if (space.generation !== generation || space.isDropped || this.isStopped) return false;
        if (space.lastingCount > 0) {
          // No record may be removed while a lasting transaction (`Engine.beginLasting`) is open on the slot.
          // Mark the slot as due, so that it is searched again afterwards. An expiry of 0 would hide the lag of its index.
          if (search.reads.length > 0) space.nextExpiryMs = Math.min(space.nextExpiryMs, space.searchedExpiryMs);
          else if (search.scanned === undefined) space.dirtyExpiryMs = 0;
          return false;
        }
        const remainder: Remainder = { missed: [], loads: [], hashes };
        for (const key of group) this.#visit(search, key, remainder);
        if (remainder.loads.length > 0) await Promise.all(remainder.loads).catch(ignoreDamage);
        group = remainder.missed;
      }
      for (const hash of hashes)
        await this.#removeFields(search, hash).catch((error) => this.#noteDamage(space, error));
    }
    // Return false if the slot has a new generation, so that the caller does not save a cursor into the old generation.
    // A search from such a cursor up to the new generation would cross the keys of other slots.
    return space.generation === generation;
  }

  /**
   * Removes a hash's expired fields, and stops after about TURN_FIELDS.
   * The removal makes the hash dirty, so `#expireDirty` finds it again if expired fields remain.
   */
  async #removeFields({ space, pace }: Search, hash: DueHash): Promise<void> {
    for (let total = 0; total < TURN_FIELDS && !this.isStopped;) {
      if (pace.isOver()) await pace.nextSlice();
      const count = (await this.fields?.removeSome(space, hash)) ?? "follows";
      if (typeof count === "string") return this.#noteRefusal(space, hash.indexKey, count);
      if (count === 0) return;
      total += count;
      this.expiredFieldCount += count;
    }
  }

  /**
   * Handles one due entry of the expiry index, and removes its record if that has expired.
   * If the record must be loaded first, or only some of its fields have expired, the work is added to `remainder` instead.
   */
  #visit({ space, reads, scanned, met }: Search, indexKey: Buffer, remainder: Remainder): void {
    assert(space.lastingCount === 0, "no record is removed during a lasting transaction");
    const tx = this.deps.begin(space, space.nowMs, 0);
    let finding: Finding = "missed";
    try {
      const stored = scanned?.settleCount === space.settleCount ? scanned.values.get(indexKey) : undefined;
      finding = this.#removeExpired(tx, indexKey, stored);
    } catch (thrown) {
      if (thrown !== MISS) {
        tx.rollback();
        // A damaged record keeps its index entry, and the search continues after it.
        this.#noteDamage(space, thrown);
        return;
      }
    }
    if (finding === "missed") {
      tx.rollback();
      remainder.missed.push(indexKey);
      remainder.loads.push(tx.loadMissed());
      return;
    }
    const { database } = tx;
    const isDropped = tx.commit() && this.#isEntryDropped;
    const isVisible = database !== NO_DATABASE && database < DATABASE_COUNT;
    const key = indexKey.subarray(EXPIRY_KEY_OFFSET);
    if (finding === "early" && met !== undefined) {
      met.hasEarly = true;
      moveEntry(this.deps.cache, space, { indexKey, dueMs: this.#foundDueMs });
    } else if (finding !== "stale" && met !== undefined) met.oldestDueMs = Math.min(met.oldestDueMs, this.#foundDueMs);
    if (finding === "fields" && isVisible) {
      remainder.hashes.push({ database, key, indexKey });
      return;
    }
    if (!isDropped && reads.length > 0) {
      space.staleExpiryKeys.add(indexKey);
      this.deps.cache.dirty.enqueue(space);
    }
    if (isVisible) this.#report(space, finding, { database, key });
  }

  #report(space: SlotSpace, finding: Finding, removed: DatabaseKey): void {
    if (finding === "emptied") this.fields?.noteEmptied(space, removed);
    if (finding !== "expired") return;
    this.expiredCount++;
    for (const listener of this.listeners) listener(space, removed.database, removed.key);
  }

  /** @param stored the key's record or head in the database, if that is known. */
  #removeExpired(tx: OverlayTransaction, indexKey: Buffer, stored: Buffer | undefined): Finding {
    const { nowMs } = tx;
    const key = { buf: indexKey, start: EXPIRY_KEY_OFFSET, end: indexKey.length };
    let value = this.#header;
    const hash = hash32(tx.hashKey, indexKey, EXPIRY_KEY_OFFSET, indexKey.length);
    tx.enterKeyspace(keyspaceOf(expiryKeyHash(indexKey), hash));
    // A hash whose last field has expired is read whole, because its fields are counted.
    if (stored !== undefined && !endsWithLastField(stored, 0)) tx.assumeStored(key, stored);
    else if (tx.wouldMiss(key, "header")) return "missed";
    if (!tx.readRecord(indexKey, key.start, key.end, value)) return "stale";
    if (endsWithLastField(value.buf, value.start) && isRecordExpired(value.buf, value.start, nowMs)) {
      value = this.#whole;
      tx.readRecord(indexKey, key.start, key.end, value);
    }
    const { buf, start, end } = value;
    const timeMs = expiryKeyTime(indexKey);
    const dueMs = recordDueMs(buf, start);
    this.#foundDueMs = dueMs;
    if (timeMs > dueMs && timeMs !== recordEndMs(buf, start)) return "stale";
    if (!isRecordExpired(buf, start, nowMs)) return timeMs < dueMs ? "early" : "fields";
    assert(timeMs <= nowMs, "a record is removed only through an index entry that is due");
    this.#isEntryDropped = timeMs === dueMs;
    const isEmptied = endsWithLastField(buf, start);
    if (isEmptied) this.expiredFieldCount += this.fields?.countStored(buf, start) ?? 0;
    for (const tree of recordTreeIds(buf, start, end)) tx.discardTree(tree);
    tx.deleteRecord(indexKey, EXPIRY_KEY_OFFSET, indexKey.length);
    return isEmptied ? "emptied" : "expired";
  }

  protected forgetProgress(): void {
    for (const space of this.deps.spaces()) searchAgain(space);
  }
}

/** Makes the expirer search the slot. Only a sweep changes the next expiry of an approximate slot's stored records. */
function searchAgain(space: SlotSpace): void {
  space.dirtyExpiryMs = 0;
  if (space.approximation === undefined) space.nextExpiryMs = 0;
  space.expiryCursor = undefined;
}

/** Returns the time up to which the slot's expiry index is searched. It is -1 if the slot has no index, or must be flushed first. */
function searchEndMs(space: SlotSpace, upToMs = space.nowMs): number {
  return space.approximation === undefined && hasRoomForMoves(space) ? Math.min(space.nowMs, upToMs) : -1;
}

function hasDue(space: SlotSpace, upToMs = space.nowMs): boolean {
  const isDue =
    space.dirtyExpiryMs <= Math.min(space.nowMs, upToMs) || space.nextExpiryMs <= searchEndMs(space, upToMs);
  return isDue && space.lastingCount === 0;
}
