/**
 * Active expiry: removes records whose time is over, a few at a time: those that the database's expiry index names,
 * and those that are too young to be in the database.
 * Invariants
 * - Nothing visible changes: a record is removed only when its own expiry is at or before the slot's nowMs, which
 *   every later entry and read of the slot has passed. So the removal is local and never logged, and replicas agree.
 * - The index may be stale; the record decides. An entry of no more use is deleted by the flush that also has the
 *   removal of its record, so that a crash leaves no expired record without an entry.
 * - A hash that outlives some of its fields is left to `fields`, and keeps its entry until they are gone. Where they cannot
 *   be removed now, as on a follower, the slot is searched again after a pause. So a new leader finds what the old one left.
 * - A slot whose keys expire all the time is searched about once in `POLL_MS`, and not for each key. A backlog is removed without a pause.
 */

import { copyUnpooled } from "../../base/bytes/bytes.ts";
import { hash32 } from "../../base/bytes/hash.ts";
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
import { findDueDirty } from "./dirty-expiry.ts";

const POLL_MS = 100;
/** The most slots in one turn. Their indexes are read together. */
const TURN_SLOTS = 16;
/** The most entries of a slot's expiry index in one turn, and as many records that the database does not have. */
const TURN_ENTRIES = 512;
const TURN_BYTES = 128 * 1024;
/** A search reads somewhat more entries than were due in the slot's last search. The others would be read again and again. */
const SPARE_ENTRIES = { share: 0.5, least: 16 };
/** Records visited together: those that are not cached are read at once. */
const GROUP_ENTRIES = 32;
/** The pause before a slot is searched again for fields that could not be removed. */
const RETRY_MS = 500;
/** Fields that one hash may lose before the next one has its turn. */
const TURN_FIELDS = 2048;

/** What happens to hashes whose fields expire. No transaction is open during a call. */
export interface ExpiredFields {
  /** Removes some expired fields by a logged write. Resolves to their number, or to undefined where it may not write now. */
  removeSome(space: SlotSpace, key: DatabaseKey): Promise<number | undefined>;
  /** The record of a hash was removed because its last field had expired, on followers too. */
  noteEmptied(space: SlotSpace, key: DatabaseKey): void;
  /** The fields of the record value at `buf[start]`, expired or not. */
  countStored(buf: Buffer, start: number): number;
}

/** What a due index entry has led to. `fields`: the hash lives on, and has expired fields. `missed`: the record must be read first. */
type Finding = "stale" | "expired" | "emptied" | "fields" | "missed";

/** A slot as it was when a search for its due records began. */
interface Search {
  readonly space: SlotSpace;
  readonly generation: number;
  readonly nowMs: number;
  /** The read of the index, or none in a search of the dirty records. */
  readonly reads: readonly RangeRead[];
}

/** The work that remains after a group of index entries has been visited. */
interface Remainder {
  /** The entries whose records are being read, and those reads. */
  readonly missed: Buffer[];
  readonly loads: Promise<void>[];
  /** The hashes that have expired fields. */
  readonly hashes: DatabaseKey[];
}

export interface ExpirerDeps extends BackgroundDeps {
  readonly begin: (space: SlotSpace, nowMs: number, seed: number) => OverlayTransaction;
}

export class Expirer extends BackgroundRounds<ExpirerDeps> {
  /** Records removed since the start. */
  expiredCount = 0;
  /** Fields of hashes removed since the start. A follower counts only those that went with their hash. */
  expiredFieldCount = 0;
  fields: ExpiredFields | undefined;
  /** DEBUG SET-ACTIVE-EXPIRE. */
  isEnabled = true;
  /** Each is notified of a key of a client's database after its record was removed, on followers too. No transaction is open then. */
  readonly listeners: ((space: SlotSpace, database: number, key: Buffer) => void)[] = [];
  readonly #turns: SlotTurns;
  readonly #value = new View();
  /** Slots with fields that could not be removed, and when to search them again, in monotonic ms. */
  readonly #postponed = new Map<SlotSpace, number>();
  /** Slots whose cursor has passed a record that could not be read, and when to search them again. */
  readonly #damaged = new Map<SlotSpace, number>();
  /** The slots that have had a turn lately, with their time then. Records that have become due since then wait for the next poll. */
  readonly #searchedUpToMs = new Map<SlotSpace, number>();
  /** When that map was last emptied, in monotonic ms. */
  #polledAtMs = 0;
  readonly #readLimits = new WeakMap<SlotSpace, number>();
  /** Whether the commit of the last removal deletes the index entry that led to it. */
  #isEntryDropped = false;

  constructor(deps: ExpirerDeps) {
    super(deps, "expiry", POLL_MS);
    this.#turns = new SlotTurns(deps, (space) => hasDue(space, this.#searchedUpToMs.get(space)));
  }

  protected async turn(): Promise<boolean> {
    if (this.#postponed.size > 0) this.#resume(this.#postponed);
    if (this.#damaged.size > 0) this.#resume(this.#damaged);
    const spaces = this.#takeDueSlots();
    for (const space of spaces) if (space.dirtyExpiryMs <= space.nowMs) await this.#expireDirty(space);
    const searches = spaces
      .filter((space) => !space.isDropped && space.nextExpiryMs <= space.nowMs)
      .map((space) => this.#beginSearch(space));
    try {
      const slices = searches.length === 0 ? [] : await this.#turns.readTogether(searches);
      for (const [i, search] of searches.entries()) await this.#expireIndexed(search, slices[i] as RangeSlice);
    } finally {
      for (const space of spaces) space.searchedExpiryMs = Number.POSITIVE_INFINITY;
    }
    return spaces.length > 0;
  }

  #takeDueSlots(): SlotSpace[] {
    const searched = this.#searchedUpToMs;
    const nowMs = this.deps.clock.monotonicMs();
    // One slot's backlog can keep a round going for many polls.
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

  /** Throws any error other than damage again. */
  #noteDamage(space: SlotSpace, error: unknown): void {
    ignoreDamage(error);
    if (!this.#damaged.has(space)) this.#damaged.set(space, this.deps.clock.monotonicMs() + DAMAGE_PAUSE_MS);
  }

  #resume(waiting: Map<SlotSpace, number>): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const [space, retryMs] of waiting) {
      // A search that is under way ends first, or it might never get past the same hashes.
      const isSearching = space.nextExpiryMs <= (this.#searchedUpToMs.get(space) ?? space.nowMs);
      if (!space.isDropped && (nowMs < retryMs || isSearching)) continue;
      waiting.delete(space);
      searchAgain(space);
    }
  }

  /** Removes some records that are not in the database yet. */
  async #expireDirty(space: SlotSpace): Promise<void> {
    this.pace.chargeTo(space.table);
    if (this.pace.isOver()) await this.pace.nextSlice();
    if (space.isDropped) return;
    const { generation, nowMs } = space;
    const query = { limit: TURN_ENTRIES, hasFields: !this.#postponed.has(space) };
    const { keys, nextMs } = findDueDirty(this.deps.cache.slab, space, query);
    space.dirtyExpiryMs = nextMs;
    await this.#visitAll({ space, generation, nowMs, reads: [] }, keys);
  }

  #beginSearch(space: SlotSpace): Search {
    const { generation, nowMs } = space;
    space.searchedExpiryMs = space.nextExpiryMs;
    space.nextExpiryMs = Number.POSITIVE_INFINITY;
    const limit = this.#readLimits.get(space) ?? TURN_ENTRIES;
    const { gte, lt } = expiryRange(generation, limit, space.expiryCursor);
    return { space, generation, nowMs, reads: [{ gte, lt, limit, maxBytes: TURN_BYTES, isReverse: false }] };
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
    const last = due.at(-1);
    // The flusher may have written an entry that lies before the last one, and have taken the cursor back for it.
    if (last !== undefined && space.nextExpiryMs > expiryKeyTime(last)) {
      space.expiryCursor = copyUnpooled(keyBehind(last));
    }
    if (!slice.isEnd) next ??= last;
    if (next !== undefined) space.nextExpiryMs = Math.min(space.nextExpiryMs, expiryKeyTime(next));
  }

  /** Visits the records of due index entries. False where the slot has moved on meanwhile. */
  async #visitAll(search: Search, keys: readonly Buffer[]): Promise<boolean> {
    const { space, generation } = search;
    for (let at = 0; at < keys.length; at += GROUP_ENTRIES) {
      const hashes: DatabaseKey[] = [];
      for (let group = keys.slice(at, at + GROUP_ENTRIES); group.length > 0; ) {
        if (this.pace.isOver()) await this.pace.nextSlice();
        if (space.generation !== generation || space.isDropped || this.isStopped) return false;
        if (space.lastingCount > 0) {
          // The slot is searched again when the lasting transaction has ended.
          space.nextExpiryMs = space.dirtyExpiryMs = 0;
          return false;
        }
        const remainder: Remainder = { missed: [], loads: [], hashes };
        for (const key of group) this.#visit(search, key, remainder);
        if (remainder.loads.length > 0) await Promise.all(remainder.loads).catch(ignoreDamage);
        group = remainder.missed;
      }
      for (const hash of hashes) await this.#removeFields(space, hash).catch((error) => this.#noteDamage(space, error));
    }
    // A cursor into the old generation would lead the next search through other slots' keys.
    return space.generation === generation;
  }

  /** A hash with more expired fields than a turn takes is dirty then, and is found again among the dirty records. */
  async #removeFields(space: SlotSpace, key: DatabaseKey): Promise<void> {
    for (let total = 0; total < TURN_FIELDS && !this.isStopped; ) {
      if (this.pace.isOver()) await this.pace.nextSlice();
      const count = await this.fields?.removeSome(space, key);
      if (count === undefined && !this.#postponed.has(space)) {
        this.#postponed.set(space, this.deps.clock.monotonicMs() + RETRY_MS);
      }
      if (count === undefined || count === 0) return;
      total += count;
      this.expiredFieldCount += count;
    }
  }

  /** Removes the record of a due index entry if it has expired, or adds to `remainder`. */
  #visit({ space, reads }: Search, indexKey: Buffer, remainder: Remainder): void {
    const tx = this.deps.begin(space, space.nowMs, 0);
    let finding: Finding = "missed";
    try {
      finding = this.#removeExpired(tx, indexKey, space.nowMs);
    } catch (thrown) {
      if (thrown !== MISS) {
        tx.rollback();
        // A damaged record keeps its index entry, and the search goes on behind it.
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
    if (finding === "fields" && isVisible) {
      remainder.hashes.push({ database, key });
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

  #removeExpired(tx: OverlayTransaction, indexKey: Buffer, nowMs: number): Finding {
    const value = this.#value;
    const hash = hash32(tx.hashKey, indexKey, EXPIRY_KEY_OFFSET, indexKey.length);
    tx.enterKeyspace(keyspaceOf(expiryKeyHash(indexKey), hash));
    if (tx.wouldMiss(indexKey, EXPIRY_KEY_OFFSET, indexKey.length)) return "missed";
    if (!tx.readRecord(indexKey, EXPIRY_KEY_OFFSET, indexKey.length, value)) return "stale";
    const { buf, start, end } = value;
    const timeMs = expiryKeyTime(indexKey);
    if (timeMs !== recordDueMs(buf, start) && timeMs !== recordEndMs(buf, start)) return "stale";
    if (!isRecordExpired(buf, start, nowMs)) return "fields";
    this.#isEntryDropped = timeMs === recordDueMs(buf, start);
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

function searchAgain(space: SlotSpace): void {
  space.nextExpiryMs = space.dirtyExpiryMs = 0;
  space.expiryCursor = undefined;
}

function hasDue({ nextExpiryMs, dirtyExpiryMs, nowMs, lastingCount }: SlotSpace, upToMs = nowMs): boolean {
  return Math.min(nextExpiryMs, dirtyExpiryMs) <= Math.min(nowMs, upToMs) && lastingCount === 0;
}
