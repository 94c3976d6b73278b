/**
 * The counts behind INFO errorstats: error replies by their first word.
 * Each table has its own counts, because a script chooses the first word of its error, and that may be a stored value.
 */

import { SharedLimit } from "../../base/shared-limit.ts";
import type { TableId } from "../../meta/ids.ts";

/** The limit on a table's distinct error names, as in Redis. The node uses about twenty, but scripts can invent more. */
const MAX_NAMES_OF_TABLE = 128;
/** The limit on the names of all tables together. */
const MAX_NAMES = 32_768;

export class ErrorCounts {
  readonly #tables = new Map<TableId, Map<string, number>>();
  readonly #names = new SharedLimit(MAX_NAMES);

  /** Counts an error. A new name beyond the limits is not listed. */
  add(table: TableId, name: string): void {
    const counts = this.#tables.get(table) ?? new Map<string, number>();
    const count = counts.get(name);
    if (count === undefined && (counts.size >= MAX_NAMES_OF_TABLE || !this.#names.take(table))) return;
    this.#tables.set(table, counts.set(name, (count ?? 0) + 1));
  }

  /** Returns the counts of one table by name, or the sums over all tables. */
  list(of: TableId | "all"): ReadonlyMap<string, number> {
    if (of !== "all") return this.#tables.get(of) ?? new Map();
    const sums = new Map<string, number>();
    for (const counts of this.#tables.values()) {
      for (const [name, count] of counts) sums.set(name, (sums.get(name) ?? 0) + count);
    }
    return sums;
  }

  keepTables(isKept: (table: TableId) => boolean): void {
    for (const [table, counts] of this.#tables) {
      if (isKept(table)) continue;
      this.#names.add(table, -counts.size);
      this.#tables.delete(table);
    }
  }
}
