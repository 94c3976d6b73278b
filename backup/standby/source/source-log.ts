/** Lists the source's log objects as the standby advances. The listing is cached, so that walking backwards needs no request. */

import type { Clock } from "../../../node/base/clock.ts";
import type { LogObjects } from "../../archive/backward-log.ts";
import { ForwardLog, type LogMark, markAfter } from "../../archive/forward-log.ts";
import { type ListedLog, LOG_MARGIN_MS, listLogsBackwards } from "../../archive/log-reader.ts";
import type { LogHeader } from "../../archive/objects.ts";
import type { ObjectStore, StoreCall } from "../../store/object-store.ts";
import { ArchiveEnd } from "./archive-end.ts";
import { LogCache } from "./log-cache.ts";

/**
 * The most new log objects that one `listMore` returns.
 * It is well below S3's page size of 1,000, because a listing may also repeat objects that are already known.
 */
const NEW_OBJECTS = 600;
const MAX_LISTED = 8192;

export class SourceLog implements LogObjects {
  readonly folder: string;
  readonly store: ObjectStore;
  readonly cache: LogCache;
  readonly end: ArchiveEnd;
  readonly #forward: ForwardLog;
  #mark: LogMark = { floorMs: 0, archivers: {} };
  /** The most recent log objects that `listMore` has returned, sorted by key. At most MAX_LISTED are kept. */
  #listed: ListedLog[] = [];

  constructor(
    { folder, slots }: { readonly folder: string; readonly slots: number },
    deps: { readonly store: ObjectStore; readonly clock: Clock },
  ) {
    this.folder = folder;
    this.store = deps.store;
    this.cache = new LogCache(slots, deps);
    this.end = new ArchiveEnd(folder, deps);
    this.#forward = new ForwardLog(deps.store, folder);
  }

  /** Resets the listing, so that the next `listMore` starts with the log objects from `timeMs` on. */
  restartAt(timeMs: number): void {
    this.#listed = [];
    this.#mark = { floorMs: timeMs, archivers: {} };
  }

  /** Lists the next log objects that have not been returned before. */
  async listMore(call: StoreCall): Promise<{ readonly logs: ListedLog[]; readonly isAtEnd: boolean }> {
    const logs: ListedLog[] = [];
    for await (const log of this.#forward.listUnread(this.#mark, call)) if (logs.push(log) === NEW_OBJECTS) break;
    const isAtEnd = logs.length < NEW_OBJECTS;
    this.#mark = logs.reduce(markAfter, this.#mark);
    if (logs.length > 0)
      this.#listed = [...this.#listed, ...logs].sort((a, b) => (a.key < b.key ? -1 : 1)).slice(-MAX_LISTED);
    if (isAtEnd) this.end.note(this.#listed.at(-1));
    return { logs, isAtEnd };
  }

  /** Drops the cached objects and listings that a standby at this time no longer needs. */
  forgetBefore(timeMs: number): void {
    this.cache.forgetBefore(timeMs);
    const oldCount = this.#listed.findIndex((log) => log.timeMs >= timeMs - LOG_MARGIN_MS);
    if (oldCount > 0) this.#listed = this.#listed.slice(oldCount);
  }

  readHeader(key: string, call: StoreCall): Promise<LogHeader> {
    return this.cache.header(key, call);
  }

  async *listBackwards(from: string, call: StoreCall): AsyncGenerator<ListedLog> {
    const kept = this.#listed.slice(0, this.#listed.findLastIndex(({ key }) => key === from) + 1);
    yield* kept.toReversed();
    const oldest = kept[0]?.key;
    for await (const log of listLogsBackwards(this.store, this.folder, { ...call, from: oldest ?? from }))
      if (log.key !== oldest) yield log;
  }
}
