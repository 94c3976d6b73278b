/** What a restore or a promotion does with the expiries of keys and hash fields. What had expired at its moment stays gone. */

/** Formats number them in this order. */
export const EXPIRY_MODES = ["keep", "shift", "drop"] as const;
export type ExpiryMode = (typeof EXPIRY_MODES)[number];

/** How a manifest spells each mode. */
export const EXPIRY_MODE_NAMES = { keep: "Keep", shift: "Shift", drop: "Drop" } as const;

/** The feature level from which a promotion can count, shift and drop expiries. */
export const RETIMING_LEVEL = 5;

/** What the mode `keep` leaves out, because its expiry has passed since the moment. */
export interface ExpiredCounts {
  readonly keyCount: number;
  /** Of hashes that live on. */
  readonly fieldCount: number;
}

/** Such as "2 keys and 1 hash field". Undefined if there are none. */
export function formatExpired({ keyCount, fieldCount }: ExpiredCounts): string | undefined {
  const format = (count: number, noun: string): string[] =>
    count === 0 ? [] : [`${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`];
  return [...format(keyCount, "key"), ...format(fieldCount, "hash field")].join(" and ") || undefined;
}
