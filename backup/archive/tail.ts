/**
 * Reads a table's archived log forwards, and yields the entries of all slots in time order.
 * It never writes to the store, and continues past damaged and missing objects.
 *
 * Invariants
 * 1. A slot's entries are yielded in the order in which they were archived.
 *    An entry is repeated only if one failover undid it and another made it valid again.
 * 2. An entry is buffered until all slots have been read up to its time. To bound memory, the oldest entries are yielded early
 *    once the buffer exceeds MAX_WAITING_BYTES. A lagging slot's entries then come out of time order.
 * 3. An entry that a failover has undone is either never yielded, or is retracted by a later `rewind` event.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { EntryHeader, readHeader, viewOf } from "../../node/binlog/entry.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type EntryPlace, isVoided, type Rewind, type SlotTrail, takeObject } from "./core/slot-trail.ts";
import { orDamage } from "./documents.ts";
import { ForwardLog } from "./forward-log.ts";
import { type ListedLog, LOG_MARGIN_MS, readLogHeader } from "./log-reader.ts";
import { entriesOfRun, type LogHeader, unpackLog } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";
import { readSpans, type SlotSpan, type SpanPart } from "./span-entries.ts";

/** How many log objects are read ahead. Each has up to about 8 MiB before compression. */
const LOGS_AHEAD = 4;
const MAX_WAITING_BYTES = 16 * 1024 * 1024;
/** The estimated memory overhead of each buffered log entry, on top of its bytes. */
const ENTRY_OVERHEAD_BYTES = 512;

export interface TailQuery<Value> {
  /** The table's folder. */
  readonly folder: string;
  /** The time range to read. Both ends are included. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /**
   * Extracts the value to keep from an entry's body (docs/formats/binlog.md), or returns undefined to skip the entry.
   * The value must not be a view of the body.
   */
  readonly select: (body: Buffer, header: EntryHeader) => Value | undefined;
}

export interface TailEntry<Value> extends EntryPlace {
  readonly slot: number;
  readonly timeMs: number;
  readonly value: Value;
}

export type TailEvent<Value> =
  /** Emitted once for each log object. The archive has the entries of all slots up to `completeMs`. */
  | { readonly kind: "entries"; readonly entries: readonly TailEntry<Value>[]; readonly completeMs: number }
  | ({ readonly kind: "rewind"; readonly slot: number } & Rewind)
  /** The archive lacks entries of this span, in at least one slot. */
  | { readonly kind: "gap"; readonly fromMs: number; readonly untilMs: number }
  | { readonly kind: "damage"; readonly error: OperatingError };

interface LogObject extends ListedLog {
  readonly header: LogHeader;
  /** The bytes of the log entries, one buffer for each element of `header.runs`. Absent if only the header was read. */
  readonly runs?: readonly Buffer[];
}

/** @throws OperatingError ArchiveTooNew, or an error of the store. */
export async function* tailLog<Value>(
  store: ObjectStore,
  query: TailQuery<Value>,
  call: StoreCall = {},
): AsyncGenerator<TailEvent<Value>> {
  const { folder, sinceMs, untilMs } = query;
  const merger = new Merger(query, (span, from) =>
    readSpans(store, { ...call, folder, from, spans: [span], isNewestFirst: false }),
  );
  const read = async (log: ListedLog): Promise<LogObject | undefined> => {
    if (merger.completeMs >= untilMs) {
      const header = await readLogHeader(store, log.key, call);
      return header && { ...log, header };
    }
    const bytes = await store.get(log.key, call);
    return bytes && { ...log, ...(await unpackLog({ key: log.key, bytes })) };
  };
  const forward = new ForwardLog(store, folder);
  const logs = forward.listUnread(await forward.findStart(sinceMs, call), call);
  for await (const log of readAhead(logs, LOGS_AHEAD, (log) => orDamage(read(log)))) {
    if (log instanceof OperatingError) yield { kind: "damage", error: log };
    else if (log !== undefined) {
      for await (const event of merger.take(log)) {
        if (event.kind !== "gap" || (event.fromMs <= untilMs && event.untilMs >= sinceMs)) yield event;
      }
    }
    // Keep reading headers for LOG_MARGIN_MS past `untilMs`. They may show a failover that undid entries in the requested range.
    if (merger.completeMs >= untilMs + LOG_MARGIN_MS) break;
  }
  yield merger.release(Number.POSITIVE_INFINITY);
}

/** Reads a range of one slot's log entries, searching backwards from the log object `from`. */
type ReadSpan = (span: SlotSpan, from: string) => AsyncIterable<SpanPart>;

class Merger<Value> {
  completeMs = 0;
  readonly #query: TailQuery<Value>;
  readonly #readSpan: ReadSpan;
  readonly #trails: SlotTrail[] = [];
  readonly #header = new EntryHeader();
  #waiting: (TailEntry<Value> & { readonly sizeBytes: number })[] = [];

  constructor(query: TailQuery<Value>, readSpan: ReadSpan) {
    this.#query = query;
    this.#readSpan = readSpan;
  }

  async *take(log: LogObject): AsyncGenerator<TailEvent<Value>> {
    const { key, timeMs, header, runs } = log;
    for (const { slot, rewind, revived, gapFromMs, run, timeMs: untilMs } of takeObject(this.#trails, log)) {
      const gapFrom = (fromMs: number) => ({ kind: "gap", fromMs: Math.min(fromMs, untilMs), untilMs }) as const;
      if (rewind !== undefined) {
        this.#waiting = this.#waiting.filter((entry) => entry.slot !== slot || !isVoided(entry, rewind));
        yield { kind: "rewind", slot, ...rewind };
      }
      if (gapFromMs !== undefined) yield gapFrom(gapFromMs);
      for await (const part of revived ? this.#readSpan({ slot, ...revived }, key) : []) {
        if ("bodies" in part) this.#add(part.bodies, 0);
        else yield gapFrom(part.lostFromMs);
      }
      const bytes = run && runs?.[run.at];
      if (run && bytes) this.#add(entriesOfRun({ key, bytes }), run.firstIndex);
    }
    const leastMs = header.slots.reduce((least, slot) => Math.min(least, slot.timeMs), timeMs);
    this.completeMs = Math.max(this.completeMs, leastMs);
    yield this.release(this.completeMs);
  }

  /** Releases the waiting entries up to `untilMs`. Also releases later entries until at most MAX_WAITING_BYTES remain. */
  release(untilMs: number): TailEvent<Value> {
    const waiting = this.#waiting.sort((one, other) => one.timeMs - other.timeMs);
    let excessBytes = waiting.reduce((sum, { sizeBytes }) => sum + sizeBytes, -MAX_WAITING_BYTES);
    let count = 0;
    for (const { timeMs, sizeBytes } of waiting) {
      if (timeMs > untilMs && excessBytes <= 0) break;
      excessBytes -= sizeBytes;
      count++;
    }
    return { kind: "entries", entries: waiting.splice(0, count), completeMs: this.completeMs };
  }

  #add(bodies: Iterable<Buffer>, firstIndex: number): void {
    const { sinceMs, untilMs, select } = this.#query;
    const header = this.#header;
    for (const body of bodies) {
      readHeader(viewOf(body), 0, header);
      const { slot, term, index, nowMs: timeMs } = header;
      const value = index < firstIndex || timeMs < sinceMs || timeMs > untilMs ? undefined : select(body, header);
      if (value === undefined) continue;
      this.#waiting.push({ slot, term, index, timeMs, value, sizeBytes: ENTRY_OVERHEAD_BYTES + body.length });
    }
  }
}
