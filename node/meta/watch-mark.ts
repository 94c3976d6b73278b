/** What a WATCH remembers of its slot, so that a later leader can tell whether its keys have changed. */

import type { DatabaseKey } from "./tables/databases.ts";

/** The state of a slot at the time of a WATCH. The expiry times are in ms since 1970, or 0 if there is no such expiry. */
export interface WatchMark {
  /** The last entry of the slot's log. */
  readonly position: { readonly term: number; readonly index: number; readonly crc: number };
  /** The latest expiry among the watched keys that had expired but were not removed yet. */
  readonly lastExpiredMs: number;
  /** The earliest expiry among the watched keys that had not expired. */
  readonly nextExpiryMs: number;
}

/** The keys of one WATCH command, with their slot's state at that time. */
export interface MarkedKeys {
  readonly keys: readonly DatabaseKey[];
  readonly mark: WatchMark;
}
