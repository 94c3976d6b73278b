/**
 * Active expiry: removes records whose time is over, a few at a time: those that the database's expiry index names,
 * and those that are too young to be in the database.
 * Invariants
 * - Nothing visible changes: a record is removed only when its own expiry is at or before the slot's nowMs, which
 *   every later entry and read of the slot has passed. So the removal is local and never logged, and replicas agree.
 * - The index may be stale; the record decides. An entry of no more use is deleted by the flush that also has the
 *   removal of its record, so that a crash leaves no expired record without an entry.
 */

import { hash32 } from "../base/hash.ts";
import { DATABASE_COUNT } from "../meta/databases.ts";
import { type BackgroundDeps, BackgroundRounds, keyBehind, SlotTurns } from "./background-rounds.ts";
import { NO_DATABASE } from "./database-map.ts";
import { findDueDirty } from "./dirty-expiry.ts";
import { EXPIRY_KEY_OFFSET, expiryKeyHash, expiryKeyTime, expiryRange } from "./key-codec.ts";
import { keyspaceOf } from "./keyspace-salt.ts";
import type { OverlayTransaction } from "./overlay-transaction.ts";
import { Pace } from "./pace.ts";
import { isRecordExpired, recordExpireAtMs, recordTreeIds } from "./record-format.ts";
import type { SlotSpace } from "./slot-space.ts";
import { MISS, View } from "./transaction.ts";

const REST_MS = 100;
/** Entries of the expiry index looked at in one turn, and as many records that the database does not have. */
const TURN_ENTRIES = 512;
/** Records visited together: those that are not cached are read at once. */
const GROUP_ENTRIES = 32;

export interface ExpirerDeps extends BackgroundDeps {
  readonly begin: (space: SlotSpace, nowMs: number, seed: number) => OverlayTransaction;
}

export class Expirer extends BackgroundRounds<ExpirerDeps> {
  /** Records removed since the start. */
  expiredCount = 0;
  /** DEBUG SET-ACTIVE-EXPIRE. */
  isEnabled = true;
  /** Each is told of a key of a client's database after its record was removed, on followers too. No transaction is open then. */
  readonly listeners: ((space: SlotSpace, database: number, key: Buffer) => void)[] = [];
  readonly #turns: SlotTurns;
  readonly #value = new View();

  constructor(deps: ExpirerDeps) {
    super(deps, REST_MS);
    this.#turns = new SlotTurns(deps.spaces, hasDue);
  }

  protected async turn(): Promise<boolean> {
    const space = this.isEnabled ? this.#turns.next() : undefined;
    if (space === undefined) return false;
    if (space.dirtyExpiryMs <= space.nowMs) await this.#expireDirty(space);
    if (space.nextExpiryMs <= space.nowMs) await this.#expireIndexed(space);
    return true;
  }

  /** Removes some records that are not in the database yet. */
  async #expireDirty(space: SlotSpace): Promise<void> {
    const { generation } = space;
    const { keys, nextMs } = findDueDirty(this.deps.cache.slab, space, TURN_ENTRIES);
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
      space.expiryCursor = keyBehind(last);
    }
    if (next !== undefined) space.nextExpiryMs = Math.min(space.nextExpiryMs, expiryKeyTime(next));
  }

  /** Visits the records of due index entries. False where the slot has moved on meanwhile. */
  async #visitAll(space: SlotSpace, generation: number, keys: readonly Buffer[]): Promise<boolean> {
    const pace = new Pace(this.deps.clock);
    for (let at = 0; at < keys.length; at += GROUP_ENTRIES) {
      const group = keys.slice(at, at + GROUP_ENTRIES);
      const visits = await Promise.all(group.map((key) => this.#visit(space, generation, key)));
      if (visits.includes(false)) return false;
      if (pace.isDue(at + GROUP_ENTRIES - 1)) await pace.nextTurn();
    }
    return true;
  }

  /** Removes the record of a due index entry if it has expired. False where the slot has moved on meanwhile. */
  async #visit(space: SlotSpace, generation: number, indexKey: Buffer): Promise<boolean> {
    const { cache } = this.deps;
    for (;;) {
      if (space.generation !== generation || space.isDropped || this.isStopped) return false;
      if (space.lastingCount > 0) {
        // What is due is looked for again when the transaction has ended.
        space.nextExpiryMs = space.dirtyExpiryMs = 0;
        return false;
      }
      const tx = this.deps.begin(space, space.nowMs, 0);
      let database: number;
      try {
        database = this.#removeExpired(tx, indexKey, space.nowMs) ? tx.database : NO_DATABASE;
        tx.commit();
      } catch (thrown) {
        tx.rollback();
        if (thrown !== MISS) throw thrown;
        await tx.loadMissed();
        continue;
      }
      space.staleExpiryKeys.add(indexKey);
      cache.dirty.enqueue(space);
      if (database === NO_DATABASE || database >= DATABASE_COUNT) return true;
      this.expiredCount++;
      for (const listener of this.listeners) listener(space, database, indexKey.subarray(EXPIRY_KEY_OFFSET));
      return true;
    }
  }

  /** Answers whether there was a record to remove. */
  #removeExpired(tx: OverlayTransaction, indexKey: Buffer, nowMs: number): boolean {
    const value = this.#value;
    const hash = hash32(tx.hashKey, indexKey, EXPIRY_KEY_OFFSET, indexKey.length);
    tx.enterKeyspace(keyspaceOf(expiryKeyHash(indexKey), hash));
    if (!tx.readRecord(indexKey, EXPIRY_KEY_OFFSET, indexKey.length, value)) return false;
    const { buf, start, end } = value;
    if (!isRecordExpired(buf, start, nowMs) || recordExpireAtMs(buf, start) !== expiryKeyTime(indexKey)) return false;
    for (const tree of recordTreeIds(buf, start, end)) tx.discardTree(tree);
    tx.deleteRecord(indexKey, EXPIRY_KEY_OFFSET, indexKey.length);
    return true;
  }

  protected forgetProgress(): void {
    for (const space of this.deps.spaces()) {
      space.nextExpiryMs = space.dirtyExpiryMs = 0;
      space.expiryCursor = undefined;
    }
  }
}

function hasDue({ nextExpiryMs, dirtyExpiryMs, nowMs, lastingCount }: SlotSpace): boolean {
  return (nextExpiryMs <= nowMs || dirtyExpiryMs <= nowMs) && lastingCount === 0;
}
