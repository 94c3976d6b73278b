/** Where a restore of a named backup starts and ends. Pure. */

import type { NamedBackup, SavedTable } from "../objects.ts";
import type { LogPosition } from "./chain.ts";

/** A slot's last entry in a moment that is defined by positions. */
export interface SlotEnd {
  readonly position: LogPosition;
  /** The time of a base copy that leads to the position. Absent while none is known. */
  readonly baseMs?: number | undefined;
}

/** All that is needed to find the same chains again. */
export interface MomentPlace {
  readonly folder: string;
  readonly timeMs: number;
  readonly logKey: string;
  /** By slot. With these, the log is cut by positions, and `timeMs` only says which keys had expired. */
  readonly ends?: readonly SlotEnd[] | undefined;
}

export function placeOf({ timeMs }: NamedBackup, { folder, log, ends }: SavedTable): MomentPlace {
  const place = { folder, timeMs, logKey: log };
  if (ends === undefined) return place;
  return { ...place, ends: ends.map(([term, index, crc, baseMs]) => ({ position: { term, index, crc }, baseMs })) };
}

/**
 * The latest time that an entry of the moment may have. A reader follows each slot's chain to its end, and skips later entries.
 * Chains to positions end exactly at the moment, so no clock matters then.
 */
export function latestEntryMs({ timeMs, ends }: MomentPlace): number {
  return ends === undefined ? timeMs : Number.POSITIVE_INFINITY;
}

/** The latest time that a base copy of the slot may have. */
export function latestBaseMs({ timeMs, ends }: MomentPlace, slot: number): number {
  return ends === undefined ? timeMs : (ends[slot]?.baseMs ?? Number.POSITIVE_INFINITY);
}
