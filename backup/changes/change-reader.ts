/**
 * Reads a table's changes from its archive, starting at a cursor (docs/decisions/0038-archive.md#reading-changes).
 *
 * Invariants
 * 1. Every entry after the cursor is yielded, in its slot's order. Otherwise a gap event names the slot.
 * 2. An entry that a failover voids or brings back is yielded again after the failover. Otherwise a gap event names the slot.
 * 3. The cursor passes a log object only after the caller has taken all its events.
 *    So `read` may fail or be abandoned at any point.
 * 4. The reader keeps only a few log objects and the cursor in memory.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import { type CatalogTable, readNewestLog } from "../archive/catalog.ts";
import { type EntryPlace, SlotTrail, takeObject } from "../archive/core/slot-trail.ts";
import { orDamage } from "../archive/documents.ts";
import { ForwardLog, markAfter } from "../archive/forward-log.ts";
import type { ListedLog } from "../archive/log-reader.ts";
import { lastLogKey } from "../archive/names.ts";
import { entriesOfRun, type LogHeader, unpackLog } from "../archive/objects.ts";
import { readAhead } from "../archive/read-ahead.ts";
import { readSpans, type SlotSpan } from "../archive/span-entries.ts";
import { problemOf } from "../archive/verify-table.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type ChangeEvent, type GapEvent, headerOf, readEvents } from "./core/change-events.ts";
import { CURSOR_FORMAT, type Cursor } from "./core/cursor.ts";

const LOGS_AHEAD = 3;
const BATCH_EVENTS = 1000;
const FINAL_CODES: ReadonlySet<string> = new Set([
  ...["ArchiveDamaged", "ArchiveTooNew", "LogEntryUnknown", "BadObjectKey"],
  ...["CursorFile", "TableNotInArchive", "TableReplaced", "WhichCluster"],
]);

interface LogObject extends ListedLog {
  readonly header: LogHeader;
  readonly runs: readonly Buffer[];
}

/** Whether a read that has failed with this error may succeed later. */
export function isStoreFailure(error: unknown): boolean {
  return error instanceof OperatingError && !FINAL_CODES.has(error.code);
}

/**
 * Creates a cursor for reading a table's changes.
 * @param sinceMs the time to start from. Defaults to the earliest restorable moment.
 */
export async function createCursor(
  store: ObjectStore,
  { folder, table }: CatalogTable,
  { sinceMs: wantedMs, signal }: StoreCall & { readonly sinceMs: number | undefined },
): Promise<Cursor> {
  const firstMs = (await readNewestLog(store, folder, { signal })).log?.header.windows[0]?.fromMs;
  const sinceMs = Math.max(0, wantedMs ?? firstMs ?? 0);
  return {
    format: CURSOR_FORMAT,
    clusterId: table.clusterId,
    table: table.name,
    folder,
    sinceMs,
    isSinceKept: wantedMs === undefined || (firstMs !== undefined && firstMs <= sinceMs),
    ...(await new ForwardLog(store, folder).findStart(sinceMs, { signal })),
    slots: Array.from({ length: table.slots }, () => null),
  };
}

export class ChangeReader {
  #cursor: Cursor;
  readonly #store: ObjectStore;
  readonly #hasArguments: boolean;
  readonly #log: ForwardLog;

  constructor(store: ObjectStore, options: { readonly cursor: Cursor; readonly hasArguments: boolean }) {
    this.#store = store;
    this.#log = new ForwardLog(store, options.cursor.folder);
    this.#cursor = options.cursor;
    this.#hasArguments = options.hasArguments;
  }

  get cursor(): Cursor {
    return this.#cursor;
  }

  /**
   * Yields batches of events, up to the current end of the archive.
   * An empty batch signals that `cursor` has advanced and can be saved.
   * If there is nothing new, this costs one listing. Calls must not overlap.
   * @throws OperatingError ArchiveTooNew, LogEntryUnknown, or an error of the store.
   */
  async *read(call: StoreCall = {}): AsyncGenerator<readonly ChangeEvent[]> {
    const fetch = async (listed: ListedLog) => {
      const bytes = await this.#store.get(listed.key, call);
      return { listed, log: bytes && (await orDamage(unpackLog({ key: listed.key, bytes }))) };
    };
    for await (const { listed, log } of readAhead(this.#log.listUnread(this.#cursor, call), LOGS_AHEAD, fetch)) {
      let { slots } = this.#cursor;
      // No gap is reported here. If a damaged or missing object had new entries, the next object reveals the gap.
      if (log instanceof OperatingError)
        yield [{ type: "damage", object: listed.key, problem: problemOf(log).problem }];
      else if (log !== undefined) slots = yield* this.#take({ ...listed, ...log }, call);
      this.#cursor = { ...this.#cursor, ...markAfter(this.#cursor, listed), slots };
      yield [];
    }
  }

  /** Yields the events of one log object, and returns the slots' cursors after that object. */
  async *#take(log: LogObject, call: StoreCall): AsyncGenerator<readonly ChangeEvent[], Cursor["slots"]> {
    const { sinceMs } = this.#cursor;
    const walk = new ObjectWalk(this.#cursor, log);
    const hasArguments = this.#hasArguments;
    if (walk.gap !== undefined) yield [walk.gap];
    const isWanted = ({ slot }: SlotSpan) => log.timeMs >= sinceMs || walk.begun.has(slot);
    yield* this.#giveAgain(walk.revived.filter(isWanted), { ...call, log, isVoided: false });
    let batch: ChangeEvent[] = [];
    for (const { slot, bytes, firstIndex } of walk.newRuns) {
      for (const buf of entriesOfRun({ key: log.key, bytes })) {
        const header = headerOf(buf);
        if (header.index < firstIndex) continue;
        if (header.nowMs >= sinceMs) walk.begun.add(slot);
        if (!walk.begun.has(slot)) continue;
        for (const event of readEvents({ buf, header }, { hasArguments, isVoided: false })) batch.push(event);
        if (batch.length < BATCH_EVENTS) continue;
        yield batch;
        batch = [];
      }
    }
    if (batch.length > 0) yield batch;
    yield* this.#giveAgain(walk.voided.filter(isWanted), { ...call, log, isVoided: true });
    return walk.finish();
  }

  async *#giveAgain(
    spans: readonly SlotSpan[],
    { log, isVoided, signal }: StoreCall & { readonly log: LogObject; readonly isVoided: boolean },
  ): AsyncGenerator<readonly ChangeEvent[]> {
    const { folder, archivers } = this.#cursor;
    const from = lastLogKey(folder, Math.max(log.timeMs, ...Object.values(archivers)));
    const options = { hasArguments: this.#hasArguments, isVoided };
    let gap: GapEvent | undefined;
    for await (const part of readSpans(this.#store, { folder, from, spans, isNewestFirst: isVoided, signal })) {
      if ("lostFromMs" in part) {
        gap = widenGap(gap, part.slot, { fromMs: part.lostFromMs, untilMs: log.timeMs });
        continue;
      }
      for (let at = 0; at < part.bodies.length; at += BATCH_EVENTS) {
        const bodies = part.bodies.slice(at, at + BATCH_EVENTS);
        yield bodies.flatMap((buf) => readEvents({ buf, header: headerOf(buf) }, options));
      }
    }
    if (gap !== undefined) yield [gap];
  }
}

/**
 * Compares a log object's header with a cursor.
 * It finds new entries, gaps, entries that a failover has undone (`voided`), and undone entries that are valid again (`revived`).
 */
class ObjectWalk {
  readonly newRuns: { readonly slot: number; readonly bytes: Buffer; readonly firstIndex: number }[] = [];
  readonly voided: SlotSpan[] = [];
  readonly revived: SlotSpan[] = [];
  /** The slots that have reached the cursor's `sinceMs`. */
  readonly begun = new Set<number>();
  gap: GapEvent | undefined;
  readonly #cursor: Cursor;
  readonly #log: LogObject;
  readonly #trails: SlotTrail[];

  constructor(cursor: Cursor, log: LogObject) {
    this.#cursor = cursor;
    this.#log = log;
    const { header, runs } = log;
    if (header.slots.length !== cursor.slots.length) {
      const problem = `the cursor has ${countOf(cursor.slots.length, "slot")}, and ${log.key} has ${header.slots.length}`;
      throw new OperatingError("CursorFile", `${problem}: delete the cursor file to start over`);
    }
    this.#trails = cursor.slots.map((slot) => new SlotTrail(slot ?? undefined));
    for (const [slot, state] of cursor.slots.entries()) if (state?.hasBegun) this.begun.add(slot);
    for (const { slot, start, voided, revived, gapFromMs, run, timeMs } of takeObject(this.#trails, log)) {
      if (start !== undefined) this.#checkStart(slot, start, timeMs);
      if (voided !== undefined) this.voided.push({ slot, ...voided });
      if (revived !== undefined) this.revived.push({ slot, ...revived });
      if (gapFromMs !== undefined) this.#noteGap(slot, gapFromMs, timeMs);
      if (run !== undefined) this.newRuns.push({ slot, bytes: runs[run.at] as Buffer, firstIndex: run.firstIndex });
    }
  }

  finish(): Cursor["slots"] {
    return this.#trails.map(({ state }, slot) => {
      if (state === undefined) return null;
      return { ...state, hasBegun: this.begun.has(slot) || state.completeMs >= this.#cursor.sinceMs };
    });
  }

  /**
   * Reports a gap if the reader may have missed entries between the cursor's `sinceMs` and `start`.
   * @param start the slot's first log position that the reader has seen.
   */
  #checkStart(slot: number, start: EntryPlace, untilMs: number): void {
    const { sinceMs, isSinceKept } = this.#cursor;
    const base = this.#log.header.slots[slot]?.base;
    const isBeforeBase = base?.timeMs === 0 || (start.index <= (base?.index ?? 0) && this.#isFirstBase(slot));
    if (start.index > 0 && !(isSinceKept && isBeforeBase)) this.#noteGap(slot, sinceMs, untilMs);
  }

  /**
   * Whether the slot's newest base copy is old enough that the reader wants no entries from before it.
   * That holds if the copy is not later than the cursor's `sinceMs`.
   * If `sinceMs` is 0, it must be the first copy of the slot's unbroken log.
   */
  #isFirstBase(slot: number): boolean {
    const checkpoint = this.#log.header.slots[slot];
    const { sinceMs } = this.#cursor;
    return (checkpoint?.base.timeMs ?? 0) <= (sinceMs > 0 ? sinceMs : (checkpoint?.sinceMs ?? 0));
  }

  #noteGap(slot: number, fromMs: number, untilMs: number): void {
    if (untilMs >= this.#cursor.sinceMs || this.begun.has(slot))
      this.gap = widenGap(this.gap, slot, { fromMs, untilMs });
  }
}

function widenGap(gap: GapEvent | undefined, slot: number, span: Pick<GapEvent, "fromMs" | "untilMs">): GapEvent {
  const { fromMs, untilMs, slots } = gap ?? { ...span, slots: [] as number[] };
  return {
    type: "gap",
    fromMs: Math.min(fromMs, span.fromMs, span.untilMs),
    untilMs: Math.max(untilMs, span.fromMs, span.untilMs),
    slots: slots.includes(slot) ? slots : [...slots, slot],
  };
}
