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
 */

import { copyUnpooled } from "../../base/bytes/bytes.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import { DATABASE_COUNT, type DatabaseKey } from "../../meta/tables/databases.ts";
import { type BackgroundDeps, BackgroundRounds, keyBehind, SlotTurns } from "../background-rounds.ts";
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
import { ignoreDamage, isStoreDamage } from "../store/store.ts";
import { MISS, View } from "../transaction.ts";
import type { OverlayTransaction } from "../transactions/overlay-transaction.ts";
import { findDueDirty } from "./dirty-expiry.ts";

const POLL_MS = 100;
/** Entries of the expiry index looked at in one turn, and as many records that the database does not have. */
const TURN_ENTRIES = 512;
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

/** What a due index entry has led to. `fields`: the hash lives on, and has expired fields. */
type Finding = "stale" | "expired" | "emptied" | "fields";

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

  constructor(deps: ExpirerDeps) {
    super(deps, "expiry", POLL_MS);
    this.#turns = new SlotTurns(deps, hasDue);
  }

  protected async turn(): Promise<boolean> {
    if (this.#postponed.size > 0) this.#resumePostponed();
    const space = this.isEnabled ? this.#turns.next() : undefined;
    if (space === undefined) return false;
    this.pace.chargeTo(space.table);
    if (space.dirtyExpiryMs <= space.nowMs) await this.#expireDirty(space);
    if (space.nextExpiryMs <= space.nowMs) await this.#turns.blame(space, this.#expireIndexed(space));
    return true;
  }

  #resumePostponed(): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const [space, retryMs] of this.#postponed) {
      // A search that is under way ends first, or it might never get past the same hashes.
      if (!space.isDropped && (nowMs < retryMs || space.nextExpiryMs <= space.nowMs)) continue;
      this.#postponed.delete(space);
      searchAgain(space);
    }
  }

  /** Removes some records that are not in the database yet. */
  async #expireDirty(space: SlotSpace): Promise<void> {
    const { generation } = space;
    const query = { limit: TURN_ENTRIES, hasFields: !this.#postponed.has(space) };
    const { keys, nextMs } = findDueDirty(this.deps.cache.slab, space, query);
    space.dirtyExpiryMs = nextMs;
    await this.#visitAll(space, generation, keys);
  }

  /** Removes some records that the index names, from the cursor on. */
  async #expireIndexed(space: SlotSpace): Promise<void> {
    const { generation, nowMs } = space;
    space.nextExpiryMs = Number.POSITIVE_INFINITY;
    const entries = await this.read(expiryRange(generation, TURN_ENTRIES, space.expiryCursor), TURN_ENTRIES);
    const keys = entries.map(({ key }) => key);
    const due = keys.filter((key) => expiryKeyTime(key) <= nowMs);
    if (!(await this.#visitAll(space, generation, due))) return;
    const next = keys[due.length] ?? (keys.length === TURN_ENTRIES ? keys.at(-1) : undefined);
    const last = due.at(-1);
    // The flusher may have written an entry that lies before the last one, and have taken the cursor back for it.
    if (last !== undefined && space.nextExpiryMs > expiryKeyTime(last)) {
      space.expiryCursor = copyUnpooled(keyBehind(last));
    }
    if (next !== undefined) space.nextExpiryMs = Math.min(space.nextExpiryMs, expiryKeyTime(next));
  }

  /** Visits the records of due index entries. False where the slot has moved on meanwhile. */
  async #visitAll(space: SlotSpace, generation: number, keys: readonly Buffer[]): Promise<boolean> {
    const { pace } = this;
    for (let at = 0; at < keys.length; at += GROUP_ENTRIES) {
      if (pace.isOver()) await pace.nextSlice();
      const group = keys.slice(at, at + GROUP_ENTRIES);
      const visits = await Promise.all(group.map((key) => this.#visit(space, generation, key)));
      if (visits.includes(false)) return false;
      for (const visit of visits)
        if (typeof visit === "object") await this.#removeFields(space, visit).catch(ignoreDamage);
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

  /**
   * Removes the record of a due index entry if it has expired. Returns the key of a hash that only has expired fields, and
   * false where the slot has moved on meanwhile.
   */
  async #visit(space: SlotSpace, generation: number, indexKey: Buffer): Promise<boolean | DatabaseKey> {
    const { cache } = this.deps;
    for (;;) {
      if (space.generation !== generation || space.isDropped || this.isStopped) return false;
      if (space.lastingCount > 0) {
        // What is due is looked for again when the transaction has ended.
        space.nextExpiryMs = space.dirtyExpiryMs = 0;
        return false;
      }
      const tx = this.deps.begin(space, space.nowMs, 0);
      let finding: Finding;
      let database: number;
      try {
        finding = this.#removeExpired(tx, indexKey, space.nowMs);
        database = tx.database;
        tx.commit();
      } catch (thrown) {
        tx.rollback();
        // A damaged record keeps its index entry, and the search goes on behind it.
        if (isStoreDamage(thrown)) return true;
        if (thrown !== MISS) throw thrown;
        await tx.loadMissed().catch(ignoreDamage);
        continue;
      }
      const isVisible = database !== NO_DATABASE && database < DATABASE_COUNT;
      const key = indexKey.subarray(EXPIRY_KEY_OFFSET);
      if (finding === "fields" && isVisible) return { database, key };
      space.staleExpiryKeys.add(indexKey);
      cache.dirty.enqueue(space);
      if (finding === "emptied" && isVisible) this.fields?.noteEmptied(space, { database, key });
      if (finding !== "expired" || !isVisible) return true;
      this.expiredCount++;
      for (const listener of this.listeners) listener(space, database, key);
      return true;
    }
  }

  #removeExpired(tx: OverlayTransaction, indexKey: Buffer, nowMs: number): Finding {
    const value = this.#value;
    const hash = hash32(tx.hashKey, indexKey, EXPIRY_KEY_OFFSET, indexKey.length);
    tx.enterKeyspace(keyspaceOf(expiryKeyHash(indexKey), hash));
    if (!tx.readRecord(indexKey, EXPIRY_KEY_OFFSET, indexKey.length, value)) return "stale";
    const { buf, start, end } = value;
    const timeMs = expiryKeyTime(indexKey);
    if (timeMs !== recordDueMs(buf, start) && timeMs !== recordEndMs(buf, start)) return "stale";
    if (!isRecordExpired(buf, start, nowMs)) return "fields";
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

function hasDue({ nextExpiryMs, dirtyExpiryMs, nowMs, lastingCount }: SlotSpace): boolean {
  return (nextExpiryMs <= nowMs || dirtyExpiryMs <= nowMs) && lastingCount === 0;
}
