/**
 * Lists the keys of a table that has damaged data.
 * SCAN fails at the damage, so this file searches for the next cursor that works.
 * That is possible because a cursor is `slot × 2^32 + hash` (docs/formats/keys.md).
 */

import { messageOf } from "../../node/base/errors.ts";
import { unlessRefused } from "../../operator/redis/server.ts";
import type { Names } from "./pika-keys.ts";

const HASHES = 2 ** 32;
/** A cursor past the last slot of any table. */
const END_CURSOR = 2 ** 46;
/**
 * The distances from a failed cursor at which SCAN is tried again. They grow slowly, so that the search does not jump over intact
 * data between two damaged blocks.
 */
const PROBE = { firstStep: 4096, growth: 1.125 };

/** Sends one SCAN. @throws OperatingError `Refused` for an error reply. */
export type Scan = (cursor: number, count: number) => Promise<Names>;

export interface SalvagedPage extends Names {
  /** Describes the part of the table that was skipped to reach `cursor`. */
  readonly gap?: string;
}

/**
 * Continues a scan after SCAN has failed at `cursor` because of damaged data. It first retries with smaller counts, to return the
 * keys before the damage. If that fails, it returns a cursor after the damage.
 * @throws `refusal`, the original error, if SCAN fails at every cursor.
 */
export async function scanAroundDamage(
  scan: Scan,
  { cursor, count, refusal }: { readonly cursor: number; readonly count: number; readonly refusal: unknown },
): Promise<SalvagedPage> {
  const tryScan = (from: number, keyCount = 1) => unlessRefused(scan(from, keyCount));
  if ((await tryScan(END_CURSOR)) === undefined) throw refusal;
  for (let fewer = count >> 1; fewer > 1; fewer >>= 1) {
    const page = await tryScan(cursor, fewer);
    if (page !== undefined) return page;
  }
  const works = async (from: number) => (await tryScan(from)) !== undefined;
  const next = (await works(cursor)) ? cursor : await findWorkingCursor(cursor, works);
  // Retry the failed cursor, because an intact replica may have become the leader during the search.
  const page = await tryScan(cursor);
  if (page !== undefined) return page;
  const gap = `the keys from SCAN cursor ${cursor} to ${next}, whose names cannot be read: ${messageOf(refusal)}`;
  return { names: [], cursor: String(Math.max(next, cursor + 1)), gap };
}

/** Returns the first cursor after `failed` at which SCAN works. */
async function findWorkingCursor(failed: number, works: (cursor: number) => Promise<boolean>): Promise<number> {
  let low = failed;
  let high = END_CURSOR;
  // Search slot by slot, and begin with small steps in each. A SCAN runs on from the end of one slot into the next, so the damage
  // may be at the start of a later slot.
  for (let origin = failed; origin < END_CURSOR && high === END_CURSOR; origin = endOfSlot(origin)) {
    const probes = probesFrom(origin);
    const at = (await Promise.all(probes.map(works))).indexOf(true);
    low = probes[(at < 0 ? probes.length : at) - 1] ?? low;
    high = probes[at] ?? high;
  }
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (await works(middle)) high = middle;
    else low = middle;
  }
  return high;
}

/** Returns the cursors to probe after `origin`, in ascending order. The last is the start of the next slot. */
function probesFrom(origin: number): number[] {
  const end = endOfSlot(origin);
  const probes: number[] = [];
  for (let step = PROBE.firstStep; origin + step < end; step = Math.ceil(step * PROBE.growth))
    probes.push(origin + step);
  return [...probes, end];
}

function endOfSlot(cursor: number): number {
  return cursor - (cursor % HASHES) + HASHES;
}
