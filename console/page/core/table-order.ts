/** Which tables a list shows, and in what order. */

import type { HealthLevel, TableRow } from "../../api/views.ts";

const URGENCY: Readonly<Record<HealthLevel, number>> = { error: 3, warning: 2, unknown: 1, ok: 0 };

const FIGURES = {
  state: (row) => URGENCY[row.level],
  ops: (row) => row.opsPerSecond,
  errors: (row) => row.errorsPerSecond,
  p99: (row) => row.p99Ms,
  thread: (row) => row.threadShare,
  keys: (row) => row.keys,
  bytes: (row) => row.bytes,
  quota: (row) => row.quotaShare,
  slots: (row) => row.slots,
} satisfies Record<string, (row: TableRow) => number | null>;

export type SortKey = "name" | keyof typeof FIGURES;

/** The sort order of the table list. By default, names are sorted in ascending order, and numbers in descending order. */
export interface TableOrder {
  readonly key: SortKey;
  readonly isReversed: boolean;
}

/** Parses a sort parameter such as `bytes`, or `-bytes` for the reverse. The default puts tables with problems first. */
export function parseOrder(text = ""): TableOrder {
  const key = text.replace(/^-/, "");
  const isKnown = key === "name" || Object.hasOwn(FIGURES, key);
  return isKnown ? { key: key as SortKey, isReversed: key !== text } : { key: "state", isReversed: false };
}

const NAMES = new Intl.Collator("en", { numeric: true });

/**
 * Sorts the tables. Rows without a value come last in both directions.
 * Ties are sorted by name, so rows do not jump between polls.
 */
export function sortTables(rows: readonly TableRow[], { key, isReversed }: TableOrder): TableRow[] {
  const sign = isReversed ? -1 : 1;
  return rows.toSorted((a, b) => {
    if (key === "name") return sign * NAMES.compare(a.name, b.name);
    const [left, right] = [FIGURES[key](a), FIGURES[key](b)];
    if (left === right) return NAMES.compare(a.name, b.name);
    if (left === null || right === null) return left === null ? 1 : -1;
    return sign * (right - left);
  });
}

/** Returns the tables that match every word of the query. It searches the name, state, mode and the label `no password`. */
export function filterTables(rows: readonly TableRow[], query: string): TableRow[] {
  const words = query.toLowerCase().split(/\s+/);
  return rows.filter(({ name, state, mode, hasPassword }) => {
    const text = `${name} ${state} ${mode}${hasPassword ? "" : " no password"}`.toLowerCase();
    return words.every((word) => text.includes(word));
  });
}
