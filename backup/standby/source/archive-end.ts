/**
 * Tracks the source's newest log object, and estimates the current time for a delayed standby.
 * The estimate is the earliest of three clocks: this machine's, the source's and the store's.
 * A clock that is ahead therefore cannot shorten the delay (docs/decisions/0038-archive.md#restores-and-clocks).
 */

import type { Clock } from "../../../node/base/clock.ts";
import { type NewestLog, readNewestLog } from "../../archive/catalog.ts";
import { leadOf, type TimedLog } from "../../archive/core/clock-evidence.ts";
import { listLogs } from "../../archive/log-reader.ts";
import { findLastLog } from "../../archive/log-times.ts";
import { logKeyBefore } from "../../archive/names.ts";
import type { ObjectStore, StoreCall } from "../../store/object-store.ts";

/** How often a delayed standby looks up the newest log object. Its normal reads are too far behind to see that object. */
const REFRESH_MS = 60_000;

/** Returns the earlier of a log object's two times: the source's time in its key, and the store's upload time. */
export function earliestTimeOf(log: TimedLog): number {
  return log.timeMs - Math.max(0, leadOf(log));
}

export class ArchiveEnd {
  readonly #folder: string;
  readonly #store: ObjectStore;
  readonly #clock: Clock;
  #newest: TimedLog | undefined;
  #read: NewestLog | undefined;
  /** Monotonic times. `#seenMs` is when `#newest` was first listed. `#askedMs` is when a listing last reached the end of the log. */
  #seenMs: number;
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(folder: string, { store, clock }: { readonly store: ObjectStore; readonly clock: Clock }) {
    this.#folder = folder;
    this.#store = store;
    this.#clock = clock;
    this.#seenMs = clock.monotonicMs();
  }

  /** The time since a new log object was last seen. */
  get quietMs(): number {
    return this.#clock.monotonicMs() - this.#seenMs;
  }

  /** Records that a listing has reached the end of the log, with `log` as its last object. */
  note(log: TimedLog | undefined): void {
    this.#askedMs = this.#clock.monotonicMs();
    if (log === undefined || log.key <= (this.#newest?.key ?? "")) return;
    this.#newest = log;
    this.#seenMs = this.#askedMs;
  }

  async nowMs(call: StoreCall): Promise<number> {
    if (this.#newest === undefined || this.#clock.monotonicMs() - this.#askedMs >= REFRESH_MS) await this.#list(call);
    if (this.#newest === undefined) return 0;
    return Math.floor(Math.min(this.#clock.wallMs(), earliestTimeOf(this.#newest) + this.quietMs));
  }

  /** Returns the newest log object in the store. Takes one request if there is no new object. */
  async read(call: StoreCall): Promise<NewestLog> {
    const newest = await this.#list(call);
    if (newest === undefined) return { log: undefined, damage: [] };
    if (this.#read?.log?.key === newest.key && this.#read.damage.length === 0) return this.#read;
    this.#read = await readNewestLog(this.#store, this.#folder, { ...call, nearMs: newest.timeMs });
    return this.#read;
  }

  async #list(call: StoreCall): Promise<TimedLog | undefined> {
    const folder = this.#folder;
    let newest: TimedLog | undefined;
    if (this.#newest !== undefined) {
      const after = logKeyBefore(folder, this.#newest.timeMs);
      for await (const log of listLogs(this.#store, folder, { ...call, after })) newest = log;
    }
    newest ??= await findLastLog(this.#store, { folder }, call);
    this.note(newest);
    return newest;
  }
}
