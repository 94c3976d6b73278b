/**
 * How a table counts its keys (docs/decisions/0097-overwrites-and-expiry.md#approximate-key-counts). Pure.
 * The choice is made when the table is created, and never changes, because it decides how the table's slots are stored.
 */

export const KEY_COUNTS = ["Exact", "Approximate"] as const;
export type KeyCount = (typeof KEY_COUNTS)[number];

/** `keyCount` as specs and topologies store it. Exact is stored by omitting the field, so it works at any feature level. */
export type StoredKeyCount = Exclude<KeyCount, "Exact">;

/** The prefix of a table's key count or size for people. `≥` marks a partial figure, and `~` an approximate one. */
export type CountMark = `${"≥" | ""}${"~" | ""}`;

export function countMarkOf(table: {
  readonly spec: { readonly keyCount?: KeyCount | undefined };
  readonly isCountPartial?: boolean | undefined;
}): CountMark {
  return `${table.isCountPartial ? "≥" : ""}${table.spec.keyCount === "Approximate" ? "~" : ""}`;
}

/** Explains the mark `≥`. */
export const PARTIAL_COUNT_NOTE = "≥ marks a partial count, because the leaders of some slots have not reported";
