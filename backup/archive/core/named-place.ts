/** Types and helpers that locate a moment in the archive, either by its time or by a named backup's log positions. Pure. */

import type { NamedBackup, SavedTable } from "../objects.ts";
import type { LogPosition } from "./chain.ts";

/** The last log entry to restore in one slot. Used if a restore ends at exact log positions instead of a time. */
export interface SlotEnd {
  readonly position: LogPosition;
  /** The time of a base copy that leads to the position. Absent while none is known. */
  readonly baseMs?: number | undefined;
}

/**
 * Locates a moment to restore in the archive: the table's folder, the time,
 * and the log object from which the search goes backwards.
 * These fields are enough to find the same base copies and log entries again.
 */
export interface MomentPlace {
  readonly folder: string;
  readonly timeMs: number;
  readonly logKey: string;
  /** Each slot's last entry. If set, the log is cut at these positions, and `timeMs` only decides which keys had expired. */
  readonly ends?: readonly SlotEnd[] | undefined;
}

export function placeOf({ timeMs }: NamedBackup, { folder, log, ends }: SavedTable): MomentPlace {
  const place = { folder, timeMs, logKey: log };
  if (ends === undefined) return place;
  return { ...place, ends: ends.map(([term, index, crc, baseMs]) => ({ position: { term, index, crc }, baseMs })) };
}

/**
 * Returns the time after which log entries must be skipped when restoring this moment.
 * Returns Infinity if the moment has `ends`, because those log positions then decide where the restore stops.
 */
export function latestEntryMs({ timeMs, ends }: MomentPlace): number {
  return ends === undefined ? timeMs : Number.POSITIVE_INFINITY;
}

/** Returns the time after which a base copy of the slot is too new for restoring this moment. */
export function latestBaseMs({ timeMs, ends }: MomentPlace, slot: number): number {
  return ends === undefined ? timeMs : (ends[slot]?.baseMs ?? Number.POSITIVE_INFINITY);
}
