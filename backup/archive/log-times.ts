/**
 * Detects wrong clocks around the time to restore, by comparing the times in the log objects' keys with their upload times
 * (docs/decisions/0038-archive.md#restores-and-clocks). This machine's clock is not used.
 * In a copied archive, it takes the upload times from the objects' headers (recorded-times.ts).
 * It also finds later log objects that the restore needs because a node's clock went back.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { IDLE_SEAL_MS } from "../../node/meta/api/backup-api.ts";
import { MAX_CLOCK_OFFSET_MS } from "../../node/meta/reports/clock-report.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { ClockEvidence, isStoredBy, leadOf, PACED_OBJECTS, type TimedLog } from "./core/clock-evidence.ts";
import { orDamage, SMALL_READS } from "./documents.ts";
import { listLogs, listLogsBackwards, readLogHeader } from "./log-reader.ts";
import { lastLogKey, logKeyBefore, parseStamp } from "./names.ts";
import type { LogHeader, LogRun } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";
import { RecordedTimes } from "./recorded-times.ts";

/**
 * Limits the search for wrong clocks after the requested time. It stops once this many log objects have had plausible times.
 * For a busy table, that is nearly three hours of log.
 */
const ORDINARY_OBJECTS = 5000;
const FIRST_SUSPECTS = 64;
/** How many log objects from the requested time on are checked for being copies. */
const SAMPLED_OBJECTS = 4;
/** A running archiver stores a write within this time, even if the store is slow. */
const STORED_WITHIN_MS = 10_000;
/**
 * How many log objects after a pause in archiving are searched for writes made during that pause.
 * One is not enough: a restarted archiver may store a few objects before it has fetched the entries that it missed.
 */
const RESUMING_OBJECTS = 4;

export interface HeadedLog extends TimedLog {
  readonly header: LogHeader;
}

export interface LastStoredLog extends HeadedLog {
  /**
   * True if the archiver or the store was down after this object.
   * The object may then lack writes from well before the requested time.
   */
  readonly isBeforeOutage: boolean;
}

interface NewestLog extends TimedLog {
  /** Set if the object is a copy, and `storedMs` is only an estimate of its original upload time. */
  readonly isEstimated?: true;
}

interface Surroundings {
  readonly evidence: ClockEvidence;
  readonly newest: NewestLog;
  /** `earlier` has the last log objects before the moment, and `later` has the objects from the moment on. Both are oldest first. */
  readonly earlier: readonly TimedLog[];
  readonly later: readonly TimedLog[];
  /** Set if the objects around the moment are copies, whose listed upload times must be corrected. */
  readonly recorded: RecordedTimes | undefined;
}

async function take<T>(items: AsyncIterable<T>, count: number): Promise<T[]> {
  const taken: T[] = [];
  for await (const item of items) if (taken.push(item) === count) break;
  return taken;
}

/** Returns the newest log object that is not after `timeMs`. Without `timeMs`, returns the newest of all. */
export async function findLastLog(
  store: ObjectStore,
  { folder, timeMs }: { readonly folder: string; readonly timeMs?: number },
  call?: StoreCall,
): Promise<TimedLog | undefined> {
  return (await take(listBefore(store, { folder, timeMs: timeMs === undefined ? undefined : timeMs + 1 }, call), 1))[0];
}

function listBefore(
  store: ObjectStore,
  { folder, timeMs }: { readonly folder: string; readonly timeMs: number | undefined },
  call: StoreCall | undefined,
): AsyncIterable<TimedLog> {
  const from = timeMs === undefined ? {} : { from: lastLogKey(folder, Math.max(0, timeMs - 1)) };
  return listLogsBackwards(store, folder, { ...call, ...from });
}

/**
 * No object records the upload time of the newest one.
 * In a copied archive, assume that the clocks differed by as much as for the object before it.
 */
function estimateNewest(newest: TimedLog, previous: TimedLog | undefined, times: RecordedTimes): NewestLog {
  const original = previous && times.correct(previous);
  if (original === undefined || original === previous) return newest;
  return { ...newest, storedMs: newest.timeMs - leadOf(original), isEstimated: true };
}

/** Whether every slot has a base copy and an unbroken log up to this checkpoint. */
export function isComplete({ slots }: LogHeader): boolean {
  return slots.every(({ sinceMs }) => sinceMs > 0);
}

export function formatLead(leadMs: number): string {
  return `${Math.round(Math.abs(leadMs) / 1000)} s ${leadMs > 0 ? "ahead of" : "behind"} the store's clock`;
}

/** Examines the times of a table's log objects around the time to restore, for signs of wrong clocks. */
export class LogTimes {
  readonly #store: ObjectStore;
  readonly #place: { readonly folder: string; readonly timeMs: number };
  readonly #around: Surroundings;
  readonly #call: StoreCall;

  private constructor(
    store: ObjectStore,
    { folder, timeMs, ...around }: Surroundings & { readonly folder: string; readonly timeMs: number },
    call: StoreCall,
  ) {
    this.#store = store;
    this.#place = { folder, timeMs };
    this.#around = around;
    this.#call = call;
  }

  /** Lists the table's log objects around `place.timeMs`. Returns undefined if the table has no log objects. */
  static async read(
    store: ObjectStore,
    place: { readonly folder: string; readonly timeMs: number },
    call: StoreCall = {},
  ): Promise<LogTimes | undefined> {
    const { folder, timeMs } = place;
    const listLater = (pageSize?: number) =>
      listLogs(store, folder, {
        ...call,
        ...(pageSize && { pageSize }),
        after: logKeyBefore(folder, Math.max(0, timeMs)),
      });
    const [first, last, before, after] = await Promise.all([
      take(listLogs(store, folder, { ...call, pageSize: 2 }), 2),
      take(listBefore(store, { folder, timeMs: undefined }, call), 2),
      take(listBefore(store, place, call), PACED_OBJECTS),
      take(listLater(SAMPLED_OBJECTS), SAMPLED_OBJECTS),
    ]);
    if (first[0] === undefined || last[0] === undefined) return undefined;
    // Reading every header is slow, so first check on a few objects whether the listing's times are the original ones.
    const times = new RecordedTimes(store, call);
    await times.learn([...first.slice(1), last[0], ...before, ...after]);
    const recorded = [...before, ...after].some((log) => times.correct(log) !== log) ? times : undefined;
    const newest = estimateNewest(last[0], last[1], times);
    const earlier = before.map((log) => times.correct(log));
    const evidence = new ClockEvidence(times.correct(first[0]), newest);
    const later: TimedLog[] = [];
    let ordinaryCount = 0;
    for await (const log of recorded?.correctAll(listLater()) ?? listLater()) {
      const isOdd = evidence.isAhead(log) || isForced(log, later.at(-1));
      later.push(log);
      if (!isOdd && ++ordinaryCount === ORDINARY_OBJECTS) break;
    }
    return new LogTimes(store, { ...place, evidence, newest, earlier: earlier.reverse(), later, recorded }, call);
  }

  /** Warnings for the user that do not prevent the restore. */
  get notes(): string[] {
    const { usualLeadMs } = this.#around.evidence;
    if (usualLeadMs <= MAX_CLOCK_OFFSET_MS) return [];
    return [
      `the table's time is always about ${formatLead(usualLeadMs)}; the moment is by the table's time, so check NTP`,
    ];
  }

  /** Returns the listed log object with this key. Only the newest object and the objects from the requested time on are searched. */
  find(key: string): TimedLog | undefined {
    return [this.#around.newest, ...this.#around.later].find((log) => log.key === key);
  }

  isAhead(log: TimedLog): boolean {
    return this.#around.evidence.isAhead(log);
  }

  /** Returns a ClockWrong error if the table's time and the store's clock disagree around the requested time. */
  findDoubt(table: string, startKey?: string): OperatingError | undefined {
    const { evidence, earlier, later } = this.#around;
    const { timeMs } = this.#place;
    const log = evidence.findAhead(timeMs, later, startKey) ?? evidence.findBehind(timeMs, earlier);
    if (log === undefined) return undefined;
    const leadMs = leadOf(log);
    const effect = leadMs > 0 ? "could lack earlier writes" : "could include later writes";
    const problem = `a clock was wrong around ${formatTime(timeMs)}: the time of table ${table} was ${formatLead(leadMs)}, so a restore to that time ${effect}`;
    const remedy =
      "pass --clock store to restore what the store had by then, or --clock table if the time is from the table's log (in spec.restore, clock: Store or Table)";
    return new OperatingError("ClockWrong", `${problem}; ${remedy}`, { data: { timeMs, leadMs, key: log.key } });
  }

  /**
   * Returns the newest log object that was uploaded by the requested time.
   * Returns undefined if some slot had no usable base copy at that point, or if no object was uploaded after it.
   */
  async findStored(): Promise<LastStoredLog | undefined> {
    const { timeMs } = this.#place;
    const [store, place, call, { later, recorded }] = [this.#store, this.#place, this.#call, this.#around];
    async function* newestFirst(): AsyncGenerator<TimedLog> {
      yield* later.toReversed();
      const earlier = listBefore(store, place, call);
      yield* recorded?.correctAll(earlier) ?? earlier;
    }
    let next: TimedLog[] = [];
    for await (const listed of newestFirst()) {
      // No object records the upload of a copy's newest object, so that cannot show that the store had nothing more by then.
      if (listed.key === this.#around.newest.key && this.#around.newest.isEstimated) continue;
      if (!isStoredBy(listed, timeMs)) {
        next = [listed, ...next].slice(0, RESUMING_OBJECTS);
        continue;
      }
      const header = await readLogHeader(store, listed.key, call);
      if (next.length === 0 || header === undefined || !isComplete(header)) return undefined;
      return { ...listed, header, isBeforeOutage: await this.#isBeforeOutage({ ...listed, header }, next) };
    }
    return undefined;
  }

  /**
   * Whether the archiver or the store was down between this log object's upload and the requested time.
   * A long pause always counts as an outage. A short one may only mean that the table was idle, so it counts only if the `next`
   * objects contain a write that should have been uploaded by then.
   */
  async #isBeforeOutage({ storedMs = 0, header }: HeadedLog, next: readonly TimedLog[]): Promise<boolean> {
    const overdueMs = this.#place.timeMs - storedMs - STORED_WITHIN_MS;
    if (overdueMs <= 0 || overdueMs > IDLE_SEAL_MS) return overdueMs > 0;
    // Look for a write that was made early enough to have been stored by the requested time.
    // Double `elapsedMs` to be safe: after a node's clock is set back, the times in its log advance at only half speed.
    const isOverdue = ({ slot, firstMs }: LogRun) => {
      const elapsedMs = firstMs - (header.slots[slot]?.timeMs ?? 0);
      return elapsedMs >= 0 && 2 * elapsedMs < overdueMs;
    };
    const headers = await Promise.all(next.map(({ key }) => orDamage(readLogHeader(this.#store, key, this.#call))));
    return headers.some((one) => !(one instanceof OperatingError) && one?.runs.some(isOverdue));
  }

  /**
   * Searches the log objects after `start` for further entries at or before the requested time.
   * Returns the last object that has any.
   * Such entries exist if a slot's time went back. For example, an idle leader with a fast clock extends the window into the
   * future, and its successor then logs writes at the correct time.
   */
  async findLateEntries(start: { readonly key: string; readonly header: LogHeader }): Promise<HeadedLog | undefined> {
    const { later } = this.#around;
    const suspects = listSuspects(later.filter(({ key }) => key > start.key));
    let found: HeadedLog | undefined;
    for await (const log of readAhead(suspects, SMALL_READS, (one) => this.#readIfLate(one, start.header)))
      found = log ?? found;
    // Check the following objects too, because an archiver that is catching up spreads the late entries over several objects.
    for (const listed of later.filter(({ key }) => found !== undefined && key > found.key)) {
      const log = await this.#readIfLate(listed, start.header);
      if (log === undefined) break;
      found = log;
    }
    return found;
  }

  async #readIfLate(log: TimedLog, { slots }: LogHeader): Promise<HeadedLog | undefined> {
    const header = await orDamage(readLogHeader(this.#store, log.key, this.#call));
    if (header === undefined || header instanceof OperatingError) return undefined;
    // Ignore an object whose windows end before the requested time, because it comes from a second archiver that lags.
    // It may have entries that a failover has undone, which the check below would mistake for late entries.
    if ((header.windows.at(-1)?.untilMs ?? 0) < this.#place.timeMs) return undefined;
    const isLate = header.runs.some(({ slot, previous, last, firstMs }) => {
      const { term = 0, index = 0 } = slots[slot]?.position ?? {};
      return firstMs <= this.#place.timeMs && (previous.index >= index || last.term > term);
    });
    return isLate ? { ...log, header } : undefined;
  }
}

/**
 * Whether the time in the log object's key looks artificial, because it is at most 1 ms after the previous key's.
 * Keys must ascend, so the archiver adds 1 ms to the previous time if the nodes' clocks have stalled or gone back.
 */
function isForced(log: TimedLog, previous: TimedLog | undefined): boolean {
  return previous !== undefined && log.timeMs - previous.timeMs <= 1;
}

/**
 * Selects the log objects that are most likely to have entries written after a clock went back.
 * Reading all objects would take hours.
 * It takes the first FIRST_SUSPECTS objects, the last one, and those next to any of these signs:
 * - a key whose time is at most 1 ms after the previous key's;
 * - a long pause in the keys' times or in the upload times;
 * - a new archiver process.
 */
function listSuspects(logs: readonly TimedLog[]): TimedLog[] {
  const runs = new Set<string | undefined>();
  const followsFault = logs.map((log, at) => {
    const [previous = log, runCount] = [logs[at - 1], runs.size];
    const pauseMs = Math.max(log.timeMs - previous.timeMs, (log.storedMs ?? 0) - (previous.storedMs ?? 0));
    return runs.add(parseStamp(log.key)?.run).size > runCount || isForced(log, previous) || pauseMs > 2 * IDLE_SEAL_MS;
  });
  return logs.filter(
    (_, at) => at < FIRST_SUSPECTS || followsFault[at - 1] || followsFault[at] || (followsFault[at + 1] ?? true),
  );
}
