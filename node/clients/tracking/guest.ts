/**
 * A Guest registers a BCAST tracking connection in a table other than its own.
 * The client receives that table's keys as `__table@orders__:key`.
 */

import type { TableView } from "../../calls/tables.ts";
import type { Invalidation } from "./invalidation.ts";
import type { Tracker } from "./tracker.ts";

const NAMES_A_TABLE = /^__table@([^_:]+)__:/;

export class Guest {
  readonly owner: Tracker;
  readonly table: TableView;
  prefixes: readonly string[] = [];

  constructor(owner: Tracker, table: TableView) {
    this.owner = owner;
    this.table = table;
  }

  invalidate(keys: Invalidation): void {
    this.owner.invalidate(keys, `__table@${this.table.name}__:`);
  }
}

/**
 * Groups BCAST prefixes by the table that they name. For example, `__table@orders__:user:` adds `user:` to the group "orders".
 * The empty prefix goes into the group `undefined`. Any other prefix that names no table is left out.
 */
export function groupByTable(prefixes: readonly string[]): Map<string | undefined, string[]> {
  const groups = new Map<string | undefined, string[]>();
  for (const prefix of prefixes) {
    const [head = "", tableName] = NAMES_A_TABLE.exec(prefix) ?? [];
    if (tableName === undefined && prefix !== "") continue;
    groups.set(tableName, [...(groups.get(tableName) ?? []), prefix.slice(head.length)]);
  }
  return groups;
}
