/**
 * How a table counts its keys (docs/decisions/0098-approximate-key-counts.md). Pure.
 * The choice is made when the table is created, and never changes, because it decides how the table's slots are stored.
 */

export const KEY_COUNTS = ["Exact", "Approximate"] as const;
export type KeyCount = (typeof KEY_COUNTS)[number];

/** `keyCount` as specs and topologies store it. Exact is stored by omitting the field, so it works at any feature level. */
export type StoredKeyCount = Exclude<KeyCount, "Exact">;

/** Returns the prefix that marks a table's key count or size as approximate for people. It is empty for an exact table. */
export function countMarkOf({ keyCount }: { readonly keyCount?: KeyCount | undefined }): "~" | "" {
  return keyCount === "Approximate" ? "~" : "";
}
