/**
 * Finds a table's log objects and reads their headers. A store lists only forwards, and a week of log has 300,000
 * objects, so the end is found by bisection over the times in the keys. Files that are not log objects are skipped.
 */

import type { ListCall, ListedObject, ObjectStore, StoreCall } from "../store/object-store.ts";
import { headerEndOf } from "./container.ts";
import { logFolder, logKey, logKeyBefore, parseStamp, type Stamp } from "./names.ts";
import { type LogHeader, unpackLogHeader } from "./objects.ts";

/** When two archivers store the same entry, the times in their objects' keys may differ by this much. */
export const LOG_MARGIN_MS = 600_000;
/** How many bytes are requested first when reading a log header. This is enough for a table with a few hundred slots. */
const FIRST_READ_BYTES = 16 * 1024;
/** The time span of the first backward listing. A busy table stores 150 objects in this time. */
const SPAN_MS = 300_000;
const SPAN_GROWTH = 4;
/** `listLogsBackwards` lists ever longer time spans, and stops lengthening them once one has this many objects. */
const FULL_SPAN_OBJECTS = 4000;
const MAX_TIME_MS = 10 ** 14 - 1;

export interface EndSearch extends StoreCall {
  /** A guess at the time of the newest log object. A good one saves about 20 requests, and a bad one changes no result. */
  readonly nearMs?: number | undefined;
}

export type ListedLog = ListedObject & Stamp;

/**
 * Returns a log object's header without downloading the whole object, or undefined if the object does not exist.
 * @throws OperatingError ArchiveDamaged or ArchiveTooNew.
 */
export async function readLogHeader(store: ObjectStore, key: string, call?: StoreCall): Promise<LogHeader | undefined> {
  const bytes = await readLogStart(store, key, call);
  return bytes === undefined ? undefined : unpackLogHeader({ key, bytes });
}

/** Returns the object's first bytes, at least up to the end of its header. Fails in the same way as `readLogHeader`. */
export async function readLogStart(store: ObjectStore, key: string, call?: StoreCall): Promise<Buffer | undefined> {
  const bytes = await store.get(key, { ...call, maxBytes: FIRST_READ_BYTES });
  if (bytes === undefined) return undefined;
  const maxBytes = headerEndOf("log", { key, bytes });
  return maxBytes > bytes.length ? store.get(key, { ...call, maxBytes }) : bytes;
}

/** The log objects of the table in this folder, oldest first. */
export async function* listLogs(store: ObjectStore, table: string, call?: ListCall): AsyncGenerator<ListedLog> {
  for await (const object of store.list(logFolder(table), call)) {
    const stamp = parseStamp(object.key);
    if (stamp !== undefined && logKey(table, stamp) === object.key) yield { ...object, ...stamp };
  }
}

/** The time of the first log object at `fromMs` or later. */
async function firstTime(
  store: ObjectStore,
  table: string,
  { fromMs, signal }: StoreCall & { readonly fromMs: number },
): Promise<number | undefined> {
  if (fromMs > MAX_TIME_MS) return undefined;
  for await (const { timeMs } of listLogs(store, table, { after: logKeyBefore(table, fromMs), pageSize: 2, signal })) {
    return timeMs;
  }
  return undefined;
}

/**
 * Finds the approximate end of the log by bisection.
 * Returns the time of a log object that is at most SPAN_MS older than the newest.
 */
async function findEnd(
  store: ObjectStore,
  table: string,
  { oldestMs, nearMs = 0, signal }: EndSearch & { readonly oldestMs: number },
): Promise<number> {
  const guessMs = Math.floor(nearMs) - SPAN_MS / 2;
  let foundMs = (guessMs > oldestMs && (await firstTime(store, table, { fromMs: guessMs, signal }))) || oldestMs;
  let emptyFromMs = Number.POSITIVE_INFINITY;
  for (let stepMs = SPAN_MS; emptyFromMs - foundMs > SPAN_MS; stepMs *= SPAN_GROWTH ** 2) {
    const fromMs = Math.min(foundMs + stepMs, Math.floor((foundMs + emptyFromMs) / 2));
    const timeMs = await firstTime(store, table, { fromMs, signal });
    if (timeMs === undefined) emptyFromMs = fromMs;
    else foundMs = timeMs;
  }
  return foundMs;
}

/** Lists the log objects newest first, starting with the key `from` if that is given. */
export async function* listLogsBackwards(
  store: ObjectStore,
  table: string,
  { from, nearMs, signal }: EndSearch & { readonly from?: string } = {},
): AsyncGenerator<ListedLog> {
  const oldestMs = await firstTime(store, table, { fromMs: 0, signal });
  if (oldestMs === undefined) return;
  let last = from;
  let startMs = parseStamp(from ?? "")?.timeMs ?? (await findEnd(store, table, { oldestMs, nearMs, signal }));
  for (let spanMs = SPAN_MS; ;) {
    startMs = Math.max(startMs - spanMs, 0);
    const after = logKeyBefore(table, startMs);
    const span: ListedLog[] = [];
    for await (const log of listLogs(store, table, { after, signal })) {
      if (last !== undefined && log.key > last) break;
      span.push(log);
    }
    yield* span.reverse();
    if (startMs <= oldestMs) return;
    if (span.length < FULL_SPAN_OBJECTS) spanMs *= SPAN_GROWTH;
    last = after;
  }
}

/** The `count` newest log objects, newest first. */
export async function newestLogs(
  store: ObjectStore,
  table: string,
  { count, nearMs, signal }: EndSearch & { readonly count: number },
): Promise<ListedLog[]> {
  const logs: ListedLog[] = [];
  for await (const log of listLogsBackwards(store, table, { nearMs, signal })) {
    if (logs.length < count) logs.push(log);
    if (logs.length >= count) break;
  }
  return logs;
}

export async function newestLogKeys(...search: Parameters<typeof newestLogs>): Promise<string[]> {
  return (await newestLogs(...search)).map(({ key }) => key);
}
