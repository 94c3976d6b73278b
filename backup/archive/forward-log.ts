/**
 * Lists a table's log objects oldest first, each only once. Used by `pika changes`, `pika backup history` and standbys.
 * Progress is tracked for each archiver process,
 * because a second archiver may add an object whose key sorts before those already read.
 */

import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type ListedLog, LOG_MARGIN_MS, listLogs, listLogsBackwards } from "./log-reader.ts";
import { lastLogKey, logKeyBefore, type Stamp } from "./names.ts";

/** Every 30th listing starts LOG_MARGIN_MS earlier than needed, to find objects that an unnoticed second archiver has stored late. */
const LOOK_BACK_LISTINGS = 30;

/** A reader's progress through a table's log objects. It is immutable, serializable data. */
export interface LogMark {
  /** Objects before this time are not read. */
  readonly floorMs: number;
  /** Maps the id of each recent archiver process to the time of the last log object read from it. */
  readonly archivers: Readonly<Record<string, number>>;
}

function hasRead({ floorMs, archivers }: LogMark, { run, timeMs }: Stamp): boolean {
  return timeMs < floorMs || timeMs <= (archivers[run] ?? -1);
}

export function markAfter(mark: LogMark, { run, timeMs }: Stamp): LogMark {
  const floorMs = Math.max(mark.floorMs, timeMs - LOG_MARGIN_MS);
  const times = Object.entries({ ...mark.archivers, [run]: timeMs });
  return { floorMs, archivers: Object.fromEntries(times.filter(([, lastMs]) => lastMs >= floorMs)) };
}

export class ForwardLog {
  readonly #store: ObjectStore;
  readonly #folder: string;
  #listingCount = 0;

  constructor(store: ObjectStore, folder: string) {
    this.#store = store;
    this.#folder = folder;
  }

  /**
   * Returns the starting point for reading all log entries since `sinceMs`.
   * Reading starts at the last log object before that time. That object has no wanted entries, but it lets the reader notice if
   * the next object is missing.
   */
  async findStart(sinceMs: number, call: StoreCall): Promise<LogMark> {
    if (sinceMs <= 0) return { floorMs: 0, archivers: {} };
    const from = lastLogKey(this.#folder, sinceMs - 1);
    for await (const { timeMs } of listLogsBackwards(this.#store, this.#folder, { ...call, from }))
      return { floorMs: timeMs, archivers: {} };
    return { floorMs: sinceMs, archivers: {} };
  }

  /**
   * Yields the log objects that `mark` does not record as read, up to the current end of the log.
   * This takes one listing, unless a new archiver appears.
   */
  async *listUnread(mark: LogMark, call: StoreCall): AsyncGenerator<ListedLog> {
    const list = (fromMs: number) =>
      listLogs(this.#store, this.#folder, { ...call, after: logKeyBefore(this.#folder, fromMs) });
    const [only, ...others] = Object.entries(mark.archivers);
    let listed = mark;
    if (this.#listingCount++ % LOOK_BACK_LISTINGS !== 0 && only !== undefined && others.length === 0) {
      const [run, timeMs] = only;
      let isAlone = true;
      for await (const log of list(timeMs)) {
        isAlone = log.run === run;
        if (!isAlone) break;
        if (hasRead(listed, log)) continue;
        listed = markAfter(listed, log);
        yield log;
      }
      if (isAlone) return;
    }
    for await (const log of list(listed.floorMs)) if (!hasRead(listed, log)) yield log;
  }
}
