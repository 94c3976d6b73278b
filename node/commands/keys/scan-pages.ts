/** Decides how many keys one KEYS, SCAN or range command reads from the ordered index. The same rules apply inside a transaction. */

import type { Argv } from "../../base/argv.ts";
import type { SlotLayout } from "../../meta/slot.ts";
import type { KeyList } from "./key-list.ts";
import type { PieceRequest } from "./key-piece.ts";
import { type OrderedScan, searchFrom, slotsOfSearch } from "./key-search.ts";
import type { ScanScope } from "./scan-cursors.ts";

type Scan = Extract<OrderedScan, { kind: "scan" }>;

/** A SCAN call returns once it has skipped max(SCAN_SKIPPED_KEYS, 10 × COUNT) keys. */
export const SCAN_SKIPPED_KEYS = 1000;
/**
 * Raises a small COUNT for a SCAN of the ordered index in a hash-partitioned table.
 * Each such call must seek in every slot, which would take most of the time if it returned few keys.
 * With more than `fromSlots` slots, COUNT is at least the number of slots divided by `slotsPerKey`.
 */
const LEAST_PAGE = { fromSlots: 64, slotsPerKey: 8 };

/**
 * Returns the request to the ordered index for KEYS or a range command. KEYS has no limit.
 * A range command asks for one key more than its limit, to learn where the next page starts.
 */
export function requestOf(scan: Exclude<OrderedScan, Scan>): PieceRequest {
  const count = scan.kind === "keys" ? Number.POSITIVE_INFINITY : scan.count + 1;
  return { search: scan.search, count, maxSkipped: Number.POSITIVE_INFINITY };
}

/** Removes and returns the extra key that starts a range command's next page. Returns an empty string on the last page. */
export function takeNextKey(keys: KeyList, limit: number): string {
  return keys.count > limit ? keys.pop() : "";
}

/** Returns the request for a SCAN call that starts at `position`, and the slots to read. */
export function scanRequestOf(
  layout: SlotLayout,
  scan: Scan,
  position: string,
): { readonly request: PieceRequest; readonly slots: readonly number[] } {
  const search = searchFrom(scan.search, position);
  const slots = slotsOfSearch(layout, search);
  const isWide = layout.ranges === undefined && slots.length > LEAST_PAGE.fromSlots;
  const count = Math.max(scan.count, isWide ? Math.floor(slots.length / LEAST_PAGE.slotsPerKey) : 0);
  return { request: { search, count, maxSkipped: Math.max(SCAN_SKIPPED_KEYS, 10 * count) }, slots };
}

export function scopeOf(table: number, { database }: Argv, scan: Scan): ScanScope {
  return { table, database, prefix: scan.search.low };
}
