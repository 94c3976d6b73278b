/** Locates a given time or the latest moment in one table's archive. It also handles archives written while a clock was wrong. */

import { OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { MAX_ARCHIVE_LEAD_MS } from "../../node/meta/reports/clock-report.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { leadOf } from "./core/clock-evidence.ts";
import type { MomentPlace, SlotEnd } from "./core/named-place.ts";
import { formatLead, type HeadedLog, isComplete, LogTimes } from "./log-times.ts";
import type { LogHeader } from "./objects.ts";

/**
 * The clock that `--time` refers to: "table" for the times in the log entries, or "store" for the objects' upload times.
 * If the user chooses neither, the two clocks must agree.
 */
export type MomentClock = "table" | "store";

export interface TimePlace extends MomentPlace {
  /**
   * Set if the restore includes every entry up to the end of the log object `logKey`.
   * `ends` then has the positions from its header.
   */
  readonly isCheckpoint?: true | undefined;
  readonly notes: readonly string[];
}

interface Log {
  readonly key: string;
  readonly header: LogHeader;
}

interface Wanted {
  readonly folder: string;
  /** The table's name, for messages. */
  readonly name: string;
  readonly timeMs: number;
  /** The oldest log object whose windows include `timeMs`. */
  readonly start: Log;
}

export function endsOfCheckpoint({ slots }: LogHeader): SlotEnd[] {
  return slots.map(({ position, base }) => ({ position, baseMs: base.timeMs }));
}

/**
 * Returns a moment that includes every log entry up to the end of this log object, regardless of the entries' times.
 * Its `timeMs` only decides which keys had expired. It is the earlier of the object's own time and its upload time.
 */
function placeAtCheckpoint(folder: string, log: HeadedLog, note: string): TimePlace {
  const timeMs = log.timeMs - Math.max(0, leadOf(log));
  return { folder, timeMs, logKey: log.key, ends: endsOfCheckpoint(log.header), isCheckpoint: true, notes: [note] };
}

/**
 * Locates the moment for a restore to `timeMs`. If a node's clock went back, it includes the later log objects that have entries
 * up to that time.
 * @throws OperatingError ClockWrong if a wrong clock makes the result unreliable.
 */
export async function placeAtTime(
  store: ObjectStore,
  { folder, name, timeMs, start, clock }: Wanted & { readonly clock?: MomentClock | undefined },
  call?: StoreCall,
): Promise<TimePlace> {
  const times = await LogTimes.read(store, { folder, timeMs }, call);
  const doubt = clock === undefined ? times?.findDoubt(name, start.key) : undefined;
  if (doubt !== undefined) throw doubt;
  const late = await times?.findLateEntries(start);
  if (late?.header.slots.some(({ sinceMs }) => sinceMs === 0 || sinceMs > timeMs)) {
    const problem = `a node's clock was ahead, and the log of table ${name} has a gap since then, so ${formatTime(timeMs)} cannot be restored`;
    throw new OperatingError("ClockWrong", `${problem}; pass --clock store, or restore a named backup`);
  }
  return { folder, timeMs, logKey: (late ?? start).key, notes: times?.notes ?? [] };
}

/**
 * Returns the latest restorable moment, which is normally the end of the newest window.
 * If a node's clock was ahead, the entries' times are out of order, and stopping at a time could miss writes.
 * The moment then includes every entry up to the newest log object.
 */
export async function placeAtLatest(
  store: ObjectStore,
  { folder, name, timeMs, start, newest }: Wanted & { readonly newest: Log },
  call?: StoreCall,
): Promise<TimePlace> {
  const times = await LogTimes.read(store, { folder, timeMs }, call);
  const listed = times?.find(newest.key);
  const late = await times?.findLateEntries(start);
  if (listed !== undefined && (late !== undefined || times?.isAhead(listed))) {
    const cause = `a node's clock was ahead of ${leadOf(listed) > 0 ? `the store's by ${Math.round(leadOf(listed) / 1000)} s` : "the others"}`;
    if (!isComplete(newest.header)) {
      const remedy = "wait for its new base copies, or pass --time with --clock store";
      throw new OperatingError("ClockWrong", `${cause}, and the log of table ${name} has a gap; ${remedy}`);
    }
    const place = placeAtCheckpoint(
      folder,
      { ...listed, ...newest },
      `${cause}, so the moment is the newest log object`,
    );
    const lateMs = late?.header.runs.reduce((most, { lastMs }) => Math.max(most, lastMs), 0);
    return { ...place, timeMs: Math.min(place.timeMs, lateMs ?? place.timeMs) };
  }
  const isUneven = listed !== undefined && listed.timeMs - timeMs > MAX_ARCHIVE_LEAD_MS;
  const note = `the moment is the last that all slots have. Some have writes up to ${formatTime(listed?.timeMs ?? 0)}, because others had no leader or a clock was ahead`;
  return { folder, timeMs, logKey: start.key, notes: isUneven ? [note] : [] };
}

export interface StorePlace {
  readonly place: TimePlace;
  /** The error to throw if archiving was down before the requested time, so that `place` lacks the writes of that outage. */
  readonly refusal: OperatingError | undefined;
}

/**
 * Implements `--clock store`: returns the moment that includes all log objects uploaded by `timeMs`.
 * Returns undefined if that moment is not restorable.
 * Also returns undefined if no later object exists yet, because an earlier upload could still be in flight.
 */
export async function placeByStore(
  store: ObjectStore,
  { folder, name, timeMs, fromMs }: Omit<Wanted, "start"> & { readonly fromMs: number },
  call?: StoreCall,
): Promise<StorePlace | undefined> {
  const log = await (await LogTimes.read(store, { folder, timeMs }, call))?.findStored();
  if (log === undefined || log.timeMs < fromMs) return undefined;
  const { storedMs = 0, header } = log;
  const note = `the moment is the log object that the store took at ${formatTime(storedMs)}, when the table's time was ${formatLead(leadOf(log))}`;
  const place = placeAtCheckpoint(folder, log, note);
  const slowestMs = header.slots.reduce((least, slot) => Math.min(least, slot.timeMs), place.timeMs);
  const warning = `warning: some slots end at ${formatTime(slowestMs)} by their own time, because the archiver was catching up, they had no leader, or a clock was behind`;
  const notes = place.timeMs - slowestMs > MAX_ARCHIVE_LEAD_MS ? [note, warning] : [note];
  return { place: { ...place, notes }, refusal: log.isBeforeOutage ? inOutage(name, { timeMs, storedMs }) : undefined };
}

function inOutage(
  name: string,
  { timeMs, storedMs }: { readonly timeMs: number; readonly storedMs: number },
): OperatingError {
  // Round up, because the store may report its times in whole seconds.
  const beforeMs = 1000 * (Math.floor(storedMs / 1000) + 1);
  const problem = `the store took nothing of table ${name} in the ${Math.round((timeMs - storedMs) / 1000)} s before ${formatTime(timeMs)}, so a restore by its clock would lack the writes of that period`;
  const remedy = `pass --time ${formatTime(beforeMs)} to restore the state before it, or --clock table to cut the log by the table's own time (in spec.restore, time and clock: Table)`;
  return new OperatingError("TimeOutsideWindow", `${problem}; ${remedy}`, { data: { timeMs, latestMs: timeMs } });
}
