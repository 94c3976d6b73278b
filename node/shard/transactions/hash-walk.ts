/** Walks the records of a table in hash order within a transaction, as SCAN does outside one (commands/multi-slot/scan-join.ts). */

import { scanSlot } from "../../commands/keys/scan.ts";
import type { ScanOptions } from "../../commands/keys/scan-options.ts";
import { HASHES } from "../../engine/reads/loaded-range.ts";
import { ignoreDamage } from "../../engine/store/store.ts";
import { MISS, type Transaction } from "../../engine/transaction.ts";
import { enterSlot, type TableSlots, type TableWalk, untilRead } from "./table-walk.ts";

/** The most records that one scan call visits in a slot. It is smaller than the batches in which the engine loads records. */
const PIECE_RECORDS = 512;
/** The walk yields after visiting this many records, which takes one or two milliseconds. */
const STEP_RECORDS = 8192;
/** Opening a slot costs about as much as looking at this many records. */
const SLOT_RECORDS = 4;
/** When a slot must be read from disk, the next slots are read with it, up to this many records and slots. */
const READ_AHEAD = { leastRecords: 1024, mostRecords: 16_384, slots: 256 };

export interface HashWalkOptions extends ScanOptions {
  readonly database: number;
  /** The only slots to walk. Undefined means all slots. */
  readonly slots?: ReadonlySet<number> | undefined;
  /** Receives each batch of matching keys. It may return a generator, to process them in steps. */
  readonly keep: (keys: readonly Buffer[]) => TableWalk<void> | undefined;
}

export class HashWalk {
  readonly #run: TableSlots;
  readonly #options: HashWalkOptions;
  #keyCount = 0;
  #stepRecords = 0;

  constructor(run: TableSlots, options: HashWalkOptions) {
    this.#run = run;
    this.#options = options;
  }

  /** Scans the table from `cursor`, as SCAN does. Returns the next cursor, or 0 at the end of the table. */
  *walk(cursor = 0): TableWalk<number> {
    let hash = cursor % HASHES;
    for (let slot = Math.floor(cursor / HASHES); slot < this.#run.reach.slots; slot++, hash = 0) {
      if (this.#options.slots?.has(slot) === false) continue;
      if (this.#keyCount >= this.#options.count) return slot * HASHES;
      hash = yield* this.#walkSlot(slot, hash);
      if (hash >= 0) return slot * HASHES + hash;
    }
    return 0;
  }

  /**
   * Scans one slot in the order of its keys' hashes, from `fromHash`.
   * Returns the hash at which to resume, or -1 at the slot's end.
   */
  *#walkSlot(slot: number, fromHash: number): TableWalk<number> {
    this.#stepRecords += SLOT_RECORDS;
    if (fromHash === 0) {
      const tx = this.#enter(slot);
      if (tx.recordCount() === 0 && !tx.isApproximate) return -1;
    }
    let hash = fromHash;
    for (let left = this.#options.count - this.#keyCount; left > 0 && hash >= 0;) {
      if (this.#stepRecords >= STEP_RECORDS) {
        this.#stepRecords = 0;
        yield;
      }
      const options = { ...this.#options, count: Math.min(left, PIECE_RECORDS) };
      const read = () => scanSlot(this.#enter(slot), hash, options);
      const { next, keys, seenCount } = yield* untilRead(this.#run, read, () => hash === 0 && this.#readAhead(slot));
      if (keys.length > 0) yield* this.#options.keep(keys) ?? [];
      this.#keyCount += keys.length;
      this.#stepRecords += seenCount;
      left -= seenCount;
      hash = next;
    }
    return hash;
  }

  /** Prefetches the slots after the slot `missed`. A table of many small slots would otherwise wait for the disk once per slot. */
  #readAhead(missed: number): void {
    const { leastRecords, mostRecords, slots } = READ_AHEAD;
    const end = Math.min(this.#run.reach.slots, missed + slots);
    let left = Math.min(mostRecords, Math.max(leastRecords, this.#options.count));
    for (let slot = missed; slot < end && left > 0; slot++) {
      if (this.#options.slots?.has(slot) === false) continue;
      const tx = this.#enter(slot);
      const count = tx.recordCount();
      left -= count;
      try {
        if (count > 0 && slot > missed) tx.scanRecords(0, () => false);
      } catch (thrown) {
        // Ignore damage during the prefetch, because the walk may end before it reaches that slot.
        if (thrown === MISS) this.#run.noteMiss();
        else ignoreDamage(thrown);
      }
    }
  }

  #enter(slot: number): Transaction {
    return enterSlot(this.#run, slot, this.#options.database);
  }
}
