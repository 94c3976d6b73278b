/** Reads the history of one archived table: its changes, and the archive's gaps. */

import { readNewestLog } from "../archive/catalog.ts";
import { intersect, type Spans, subtract, unite } from "../archive/core/spans.ts";
import { tailLog } from "../archive/tail.ts";
import { type ArchiveProblem, problemOf } from "../archive/verify-table.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type ChangeFilter, readChanges } from "./core/changes.ts";
import { History, type HistoryItem, type Omission, PARTS_APART_MS } from "./core/history.ts";

const MAX_PROBLEMS = 100;
const MAX_GAPS = 100;

export interface HistoryRequest extends ChangeFilter {
  readonly folder: string;
  /** The start of the time range. Defaults to the earliest restorable moment. */
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
  readonly limit: number;
  /** Called with the time up to which the log has been read. */
  readonly onProgress: (timeMs: number) => void;
}

export interface TableHistory {
  /** The part of the requested time range for which the archive has all slots. Undefined if there is none. */
  readonly span: Spans[number] | undefined;
  readonly windows: Spans;
  readonly items: readonly HistoryItem[];
  readonly omissions: readonly Omission[];
  /** The time spans in which changes may be missing from the history, or to which the table cannot be restored. */
  readonly gaps: Spans;
  /** Whether objects are damaged, or are missing inside a window. */
  readonly isDamaged: boolean;
  readonly problems: readonly ArchiveProblem[];
}

/** @throws OperatingError ArchiveTooNew, LogEntryUnknown, or an error of the store. */
export async function readHistory(store: ObjectStore, request: HistoryRequest, call: StoreCall): Promise<TableHistory> {
  const { folder, untilMs = Number.POSITIVE_INFINITY } = request;
  const newest = await readNewestLog(store, folder, call);
  const windows = newest.log?.header.windows ?? [];
  const firstMs = windows[0]?.fromMs ?? 0;
  const { sinceMs = firstMs } = request;
  const history = new History(request.limit);
  const problems = new Map<string, ArchiveProblem>();
  let gaps: Spans = [];
  let completeMs = 0;
  // Start reading a little early, because a flush may have reached some slots just before `sinceMs`.
  // The history must show when the flush began. Restoring to a later time would give a half-flushed table.
  const query = { folder, sinceMs: Math.max(0, sinceMs - PARTS_APART_MS), untilMs };
  for await (const event of tailLog(store, { ...query, select: (...entry) => readChanges(...entry, request) }, call)) {
    if (event.kind === "rewind") history.rewind(event.slot, event);
    else if (event.kind === "gap") gaps = addGap(gaps, event);
    else if (event.kind === "damage") {
      const problem = problemOf(event.error);
      if (problems.size < MAX_PROBLEMS) problems.set(problem.key, problem);
    } else {
      for (const entry of event.entries) {
        for (const change of entry.value)
          if (entry.timeMs >= sinceMs || !("keys" in change)) history.add(entry, change);
      }
      completeMs = event.completeMs;
      request.onProgress(completeMs);
    }
  }
  const span = {
    fromMs: Math.max(sinceMs, firstMs),
    untilMs: Math.min(untilMs, completeMs, windows.at(-1)?.untilMs ?? 0),
  };
  const spans = windows.length > 0 && span.fromMs <= span.untilMs ? [span] : [];
  const isInWindow = (gap: Spans[number]) => subtract([gap], windows).length === 0;
  return {
    span: spans[0],
    windows,
    items: history.items.filter(({ parts }) => parts.some(({ timeMs }) => timeMs >= sinceMs)),
    omissions: history.omissions,
    gaps: intersect(unite(gaps, subtract(spans, windows)), spans),
    isDamaged: problems.size > 0 || gaps.some(isInWindow),
    problems: [...problems.values()],
  };
}

/** Adds a gap to the list. Once there are MAX_GAPS, the last gap is extended instead. */
function addGap(gaps: Spans, { fromMs, untilMs }: Spans[number]): Spans {
  const lastMs = gaps.length < MAX_GAPS ? fromMs : (gaps.at(-1)?.fromMs ?? fromMs);
  return unite(gaps, [{ fromMs: Math.min(fromMs, lastMs), untilMs }]);
}
