/** Describes how an archived table divides, orders and counts its keys, in the terms of a PikaTable. Used in CLI output. */

import { splitKeysOf } from "../../node/meta/tables/split-keys.ts";
import { nameSome } from "./catalog.ts";
import type { ArchivedTable } from "./objects.ts";

export interface TableLayout extends Pick<ArchivedTable, "distribution" | "orderedKeys" | "keyCount"> {
  /** The split keys that give a new table the same ranges. Present if and only if this is a Range table. */
  readonly splitKeys?: readonly string[];
}

export function readLayout({ distribution, orderedKeys, keyCount, bounds }: ArchivedTable): TableLayout {
  const firstKeys = bounds?.at(-1)?.firstKeys;
  const splitKeys = firstKeys && { splitKeys: splitKeysOf(firstKeys) };
  return { distribution, orderedKeys, ...(keyCount && { keyCount }), ...splitKeys };
}

/**
 * Formats the layout for display, such as `distribution Range, split keys "g", "n"`.
 * Returns undefined for a Hash table with exact counts and without ordered keys.
 */
export function describeLayout({ orderedKeys, keyCount, splitKeys }: TableLayout): string | undefined {
  if (keyCount !== undefined) return `keyCount ${keyCount}`;
  if (splitKeys !== undefined) return describeRanges(splitKeys);
  return orderedKeys ? "distribution Hash, ordered keys" : undefined;
}

export function describeRanges(splitKeys: readonly string[]): string {
  return `distribution Range, split keys ${nameSome(splitKeys.map((key) => JSON.stringify(key)))}`;
}
