/**
 * Reads the records in a slot's expiry index in order, until the caller has accepted enough of them.
 * It skips the known gaps (expiry-gaps.ts), and records new gaps.
 * Damaged records are skipped too. They never become part of a gap, because an I/O error may be transient.
 */

import { hash32 } from "../../base/bytes/hash.ts";
import { lesser } from "../../base/extremes.ts";
import {
  EXPIRY_KEY_OFFSET,
  expiryKey,
  expiryKeyHash,
  expiryKeyTime,
  expiryRange,
  recordKey,
} from "../format/key-codec.ts";
import { keyspaceOf } from "../format/keyspace-salt.ts";
import { recordDueMs } from "../format/record-format.ts";
import type { SlotSpace } from "../slot-space.ts";
import { ignoreDamage, type Store, type StoreEntry } from "../store/store.ts";
import {
  type ExpiryPosition,
  type GapList,
  INDEX_END,
  MIN_GAP_ENTRIES,
  positionOf,
  type Stretch,
} from "./expiry-gaps.ts";

/** Entries that are read and checked in one step. */
const STEP_ENTRIES = 512;
const NO_KEY = { buf: Buffer.alloc(0), start: 0, end: 0 };
/** The placeholder for a value that cannot be read. */
const DAMAGED = Buffer.alloc(0);

export interface ExpiryWalkOptions {
  readonly space: SlotSpace;
  readonly gaps: GapList;
  /** The number of records wanted. */
  readonly count: number;
  /**
   * Called for each record, and returns whether the caller accepts it.
   * Later walks may skip a rejected record until a flush writes it again.
   */
  readonly take: (record: StoreEntry) => boolean;
  /** Called before each step except the first. Returning false ends the walk. */
  readonly goOn: () => Promise<boolean>;
}

export class ExpiryWalk {
  readonly #store: Store;
  readonly #options: ExpiryWalkOptions;
  readonly #generation: number;
  #takenCount = 0;
  #passedCount = 0;

  constructor(store: Store, options: ExpiryWalkOptions) {
    this.#store = store;
    this.#options = options;
    this.#generation = options.space.generation;
  }

  /**
   * Walks from `start` to the end of the index, and then from its beginning to `start`.
   * Returns the start position for the next walk.
   */
  async around(start: ExpiryPosition): Promise<ExpiryPosition> {
    return (await this.#walk({ from: start, to: INDEX_END })) ?? (await this.#walk({ from: 0n, to: start })) ?? start;
  }

  /** Walks one range. Returns the position at which it stopped early, or undefined if it reached the range's end. */
  async #walk(stretch: Stretch): Promise<ExpiryPosition | undefined> {
    const { space, gaps, count, goOn } = this.#options;
    for (let position = stretch.from; ;) {
      if (this.#takenCount >= count) return position;
      const { from, to } = gaps.nextOpen(position);
      if (from >= stretch.to) return undefined;
      const hasBegun = this.#takenCount + this.#passedCount > 0;
      if ((hasBegun && !(await goOn())) || space.generation !== this.#generation || space.isDropped) return from;
      position = await this.#step({ from, to: lesser(to, stretch.to) });
    }
  }

  /** Checks the first entries of a range. Returns the position after them. */
  async #step({ from, to }: Stretch): Promise<ExpiryPosition> {
    const { space, gaps, count, take } = this.#options;
    const { settleCount } = space;
    // Read as many entries as are still wanted, plus as many as were rejected so far. So the reads grow when candidates are rare.
    const limit = Math.min(STEP_ENTRIES, Math.max(MIN_GAP_ENTRIES, count - this.#takenCount + this.#passedCount));
    const entries = await this.#readIndex({ from, to }, limit).catch(ignoreDamage);
    if (entries === undefined) return to;
    const keys = entries.map(({ key }) => this.#recordKeyOf(key));
    const values = keys.length === 0 ? [] : await this.#readRecords(keys);
    // Ranges of rejected entries are remembered as gaps, which later walks skip.
    // Do not remember them if a flush ended during the read, because it may have added entries in those ranges.
    const isCurrent = space.settleCount === settleCount && space.generation === this.#generation;
    let run = { from, first: from, entryCount: 0 };
    const endRun = (end: ExpiryPosition) => {
      if (isCurrent && run.entryCount > 0 && run.first < end) gaps.add({ ...run, to: end });
    };
    let next = from;
    for (const [i, { key }] of entries.entries()) {
      const [value, timeMs] = [values[i], expiryKeyTime(key)];
      const position = positionOf(timeMs, expiryKeyHash(key));
      next = position + 1n;
      // The entry may be earlier than its record's expiry, if it was kept before the table got its eviction policy.
      const isListed = value !== undefined && value !== DAMAGED && recordDueMs(value, 0) >= timeMs;
      const isTaken = isListed && take({ key: keys[i] as Buffer, value });
      if (isTaken) this.#takenCount++;
      else this.#passedCount++;
      if (isTaken || value === DAMAGED) {
        endRun(position);
        if (this.#takenCount === count) return next;
        run = { from: next, first: next, entryCount: 0 };
      } else if (position >= run.from && run.entryCount++ === 0) run.first = position;
    }
    const isEnd = entries.length < limit;
    // Never extend a gap to the end of the index, because most new entries are added there.
    endRun(isEnd && to !== INDEX_END ? to : next);
    return isEnd ? to : next;
  }

  async #readIndex({ from, to }: Stretch, limit: number): Promise<readonly StoreEntry[]> {
    const lt = to === INDEX_END ? expiryRange(this.#generation, limit).lt : this.#keyAt(to);
    const iterator = this.#store.iterate({ gte: this.#keyAt(from), lt, limit });
    try {
      return await iterator.next(limit);
    } finally {
      await iterator.close();
    }
  }

  async #readRecords(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    const read = (some: readonly Buffer[]) => this.#store.getMany(some).catch(ignoreDamage);
    return (await read(keys)) ?? (await Promise.all(keys.map(async (key) => ((await read([key])) ?? [DAMAGED])[0])));
  }

  #keyAt(position: ExpiryPosition): Buffer {
    const due = { expireAtMs: Number(position >> 32n), hash: Number(BigInt.asUintN(32, position)) };
    return expiryKey(this.#generation, due, NO_KEY);
  }

  #recordKeyOf(buf: Buffer): Buffer {
    const hash = hash32(this.#options.space.hashKey, buf, EXPIRY_KEY_OFFSET, buf.length);
    const keyspace = keyspaceOf(expiryKeyHash(buf), hash);
    return recordKey({ generation: this.#generation, keyspace }, hash, {
      buf,
      start: EXPIRY_KEY_OFFSET,
      end: buf.length,
    });
  }
}
