/**
 * The slots that a connection has written to, whose followers WAIT must check. A switch of table resets the set.
 * Beyond MAX_SLOTS, the whole table counts as written. WAIT may then wait for more than necessary, but never for less.
 */

import type { TableId } from "../../meta/ids.ts";

/**
 * The most slots that are remembered individually.
 * This bounds the memory per connection, and the list of slots that WAIT sends to peers.
 */
const MAX_SLOTS = 64;

export class WrittenSlots {
  readonly #slots = new Set<number>();
  #table: TableId | undefined;
  #last = -1;
  /**
   * A bitmap of which of the slots 0 to 63 are in `#slots`.
   * It is faster to test than the set, and most tables have no more than 64 slots.
   */
  #lowBits = 0;
  #highBits = 0;
  #isWhole = false;

  /** Records a possible write to a slot. It is called for every write command, so it must be cheap. */
  note(table: TableId, slot: number): void {
    if (table === this.#table && (slot === this.#last || this.#isWhole)) return;
    if (table !== this.#table) this.#begin(table);
    this.#last = slot;
    if (slot < 64 && this.#testAndSet(slot)) return;
    this.#slots.add(slot);
    if (this.#slots.size > MAX_SLOTS) this.noteAll(table);
  }

  /** Records a possible write to many slots, by marking the whole table as written. */
  noteAll(table: TableId): void {
    if (table !== this.#table) this.#begin(table);
    this.#isWhole = true;
    this.#slots.clear();
  }

  /** Returns the written slots of `table`. Returns undefined if the whole table counts as written, or if nothing was written yet. */
  of(table: TableId): ReadonlySet<number> | undefined {
    return table === this.#table && !this.#isWhole && this.#slots.size > 0 ? this.#slots : undefined;
  }

  #begin(table: TableId): void {
    this.#table = table;
    this.#slots.clear();
    this.#last = -1;
    this.#lowBits = 0;
    this.#highBits = 0;
    this.#isWhole = false;
  }

  /** Sets the slot's bit, and returns whether it was set before. */
  #testAndSet(slot: number): boolean {
    const bit = 1 << (slot & 31);
    const bits = slot < 32 ? this.#lowBits : this.#highBits;
    if (slot < 32) this.#lowBits = bits | bit;
    else this.#highBits = bits | bit;
    return (bits & bit) !== 0;
  }
}
