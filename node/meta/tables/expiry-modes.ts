/**
 * How a restore or a promotion treats the expiries of keys and hash fields.
 * Data that had already expired at the restored moment never come back.
 */

import { pluralize } from "../../base/text/count-of.ts";

/** Stored and wire formats encode a mode as its index in this list. */
export const EXPIRY_MODES = ["keep", "shift", "drop"] as const;
export type ExpiryMode = (typeof EXPIRY_MODES)[number];

/** How a manifest spells each mode. */
export const EXPIRY_MODE_NAMES = { keep: "Keep", shift: "Shift", drop: "Drop" } as const;

/** Counts the keys and hash fields that the mode `keep` omits, because they have expired since the restored moment. */
export interface ExpiredCounts {
  readonly keyCount: number;
  /** The number of expired hash fields. Only fields of hashes that still exist are counted. */
  readonly fieldCount: number;
}

/** Formats the counts, for example as "2 keys and 1 hash field". Returns undefined if both are 0. */
export function formatExpired({ keyCount, fieldCount }: ExpiredCounts): string | undefined {
  const format = (count: number, noun: string): string[] =>
    count === 0 ? [] : [`${count.toLocaleString("en-US")} ${pluralize(count, noun)}`];
  return [...format(keyCount, "key"), ...format(fieldCount, "hash field")].join(" and ") || undefined;
}
