/**
 * Remembers, for each pattern, where this node's last PKPATTERNMATCHDEL stopped. A client that repeats the command until nothing
 * is left then does not rescan the table from the start each time. A position is only a hint.
 * Losing it, or some of its saved keys, costs time but changes no result.
 */

import { encodeBulk, readBulks } from "../../commands/keys/key-list.ts";
import { bytesOf } from "../../commands/keys/key-search.ts";
import type { TableId } from "../../meta/ids.ts";

/**
 * The most resume positions of PKPATTERNMATCHDEL that a node stores.
 * Above this limit, the table with the most positions loses its least recently used one.
 */
export const MAX_POSITIONS = 256;
/** The most bytes of `found` keys that are stored with one position. */
const MAX_FOUND_BYTES = 32 * 1024;

/** A place within a slot: a key of its ordered index, or a cursor of SCAN. */
export interface SlotCursor {
  readonly kind: "index" | "scan";
  readonly from: string;
}

export interface PatternPosition {
  /** The slot at which to continue, as an index into the list of slots that can hold matching keys. */
  readonly slotIndex: number;
  /** Where to continue within the slot. Undefined means from its first key. */
  readonly cursor: SlotCursor | undefined;
  /** Matching keys before the cursor that are not deleted yet, as latin1 strings. */
  readonly found: readonly string[];
}

/**
 * The stored form of a position. The `found` keys are copied into one buffer.
 * As strings they are slices of larger replies, and V8 would keep those whole replies in memory.
 */
type Stored = Omit<PatternPosition, "found"> & { readonly found: Buffer };

export class PatternPositions {
  /** Each table's positions are in the order of their last use. */
  readonly #tables = new Map<TableId, Map<string, Stored>>();
  /** The newest walk of each table and name, while it runs. */
  readonly #newestWalks = new Map<string, object>();
  #count = 0;

  /** Records that a walk has begun. Call the returned function when it ends. */
  noteWalk(table: TableId, name: string, walk: object): () => void {
    this.#newestWalks.set(`${table} ${name}`, walk);
    return () => {
      if (this.isNewestWalk(table, name, walk)) this.#newestWalks.delete(`${table} ${name}`);
    };
  }

  /** Whether no walk with the same name has begun after this running one. */
  isNewestWalk(table: TableId, name: string, walk: object): boolean {
    return this.#newestWalks.get(`${table} ${name}`) === walk;
  }

  find(table: TableId, name: string): PatternPosition | undefined {
    const stored = this.#tables.get(table)?.get(name);
    return stored && { ...stored, found: readBulks(stored.found, 0) };
  }

  save(table: TableId, name: string, position: PatternPosition): void {
    this.forget(table, name);
    if (this.#count === MAX_POSITIONS) this.#evict();
    let bulks = "";
    for (const key of position.found) if (bulks.length + key.length < MAX_FOUND_BYTES) bulks += encodeBulk(key);
    const positions = this.#tables.get(table) ?? new Map<string, Stored>();
    this.#tables.set(table, positions.set(name, { ...position, found: bytesOf(bulks) }));
    this.#count++;
  }

  forget(table: TableId, name: string): void {
    const positions = this.#tables.get(table);
    if (positions?.delete(name)) this.#count--;
    if (positions?.size === 0) this.#tables.delete(table);
  }

  #evict(): void {
    const [table, positions] = [...this.#tables].reduce((most, one) => (one[1].size > most[1].size ? one : most));
    const [oldest = ""] = positions.keys();
    this.forget(table, oldest);
  }
}
