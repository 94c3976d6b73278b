/** How much one call of KEYS, SCAN or a range command reads from the ordered index, within a transaction and outside. */

import type { Argv } from "../../base/argv.ts";
import type { SlotLayout } from "../../meta/slot.ts";
import type { KeyList } from "./key-list.ts";
import type { PieceRequest } from "./key-piece.ts";
import { type OrderedScan, searchFrom, slotsOfSearch } from "./key-search.ts";
import type { ScanScope } from "./scan-cursors.ts";

type Scan = Extract<OrderedScan, { kind: "scan" }>;

/** A SCAN ends its page once it has skipped so many keys, or ten times its COUNT if that is more. */
export const SCAN_SKIPPED_KEYS = 1000;
/**
 * The minimum page size with a hash layout, where each SCAN call seeks in every slot.
 * Above `fromSlots` slots, a page has at least one key per `slotsPerKey` slots. Otherwise the seeks would dominate the scan.
 */
const LEAST_PAGE = { fromSlots: 64, slotsPerKey: 8 };

/** KEYS reads all keys. A range command reads its page, and the key that starts the next one. */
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
