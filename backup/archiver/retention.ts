/**
 * Chooses the cut-off times of each retention pass (docs/decisions/0038-archive.md#restores-and-clocks).
 * The retention period counts back from the earliest of three clocks: this machine's, the nodes' and the store's.
 * So nothing is deleted early as long as one clock is right.
 */

import type { Clock } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { leadOf } from "../archive/core/clock-evidence.ts";
import { orDamage, SMALL_READS } from "../archive/documents.ts";
import { listLogs, readLogHeader } from "../archive/log-reader.ts";
import { findLastLog } from "../archive/log-times.ts";
import { logKeyBefore, parseStamp } from "../archive/names.ts";
import { readAhead } from "../archive/read-ahead.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { type EarlierRetention, GRACE_MS, RetentionTime } from "./core/retention-time.ts";
import type { TableArchiver } from "./table-archiver.ts";

/** A pause between log objects that exceeds this time indicates an outage or a clock jump. */
const LONGEST_PAUSE_MS = 3_600_000;

export interface Horizons {
  readonly nowMs: number;
  /** Moments before this time have been removed from the windows. */
  readonly withdrawnMs: number;
  /** Objects that are needed only for restores to before this time may be deleted. */
  readonly horizonMs: number;
}

export class Retention {
  readonly #retentionMs: number;
  readonly #clock: Clock;
  readonly #store: ObjectStore;
  #time: RetentionTime | undefined;

  constructor(retentionMs: number, { clock, store }: { readonly clock: Clock; readonly store: ObjectStore }) {
    this.#retentionMs = retentionMs;
    this.#clock = clock;
    this.#store = store;
  }

  /**
   * Removes the expired moments from the windows of all archived tables. Resolves once the shortened windows are stored.
   * @param pendingMs the times of named backups that are not stored yet. These moments stay in the windows.
   */
  async clip(tables: readonly TableArchiver[], pendingMs: readonly number[], signal: AbortSignal): Promise<Horizons> {
    const wallMs = await this.#readClocks(tables, signal);
    this.#time ??= new RetentionTime(await this.#readEarlier(tables, wallMs, signal), this.#clock.monotonicMs());
    const nowMs = this.#time.trust(wallMs, this.#clock.monotonicMs());
    // Never expire a table's newest restorable moment, even if archiving has stalled for longer than the retention period.
    const newestMs = tables.flatMap(({ stored }) => stored?.header.windows.at(-1)?.untilMs ?? []);
    const withdrawnMs = Math.max(0, Math.min(nowMs - this.#retentionMs, ...newestMs, ...pendingMs));
    await Promise.all(tables.map((table) => table.clip(withdrawnMs, signal)));
    return { nowMs, withdrawnMs, horizonMs: this.#time.noteClipped(withdrawnMs, this.#clock.monotonicMs()) };
  }

  /**
   * Returns the current time according to the slowest of three clocks: this machine's, the nodes' and the store's.
   * The nodes' time is taken from the key of the newest log object, and the store's from that object's upload time.
   */
  async #readClocks(tables: readonly TableArchiver[], signal: AbortSignal): Promise<number> {
    const [newest] = tables
      .flatMap(({ folder, stored }) => (stored ? { folder, timeMs: parseStamp(stored.key)?.timeMs ?? 0 } : []))
      .toSorted((a, b) => b.timeMs - a.timeMs);
    if (newest === undefined) return this.#clock.wallMs();
    const { folder, timeMs } = newest;
    let leadMs = 0;
    for await (const log of listLogs(this.#store, folder, {
      after: logKeyBefore(folder, timeMs),
      pageSize: 2,
      signal,
    })) {
      leadMs = Math.max(0, leadOf(log));
      break;
    }
    return Math.min(this.#clock.wallMs(), timeMs - leadMs);
  }

  /**
   * Derives the initial state of retention from each table's log object of a day ago.
   * If no table has such an object, nothing is deleted during the first day.
   */
  async #readEarlier(tables: readonly TableArchiver[], wallMs: number, signal: AbortSignal): Promise<EarlierRetention> {
    const dayAgoMs = wallMs - GRACE_MS;
    const read = async ({ folder }: TableArchiver) => {
      const log = await findLastLog(this.#store, { folder, timeMs: dayAgoMs }, { signal });
      if (log === undefined) return [];
      const header = await orDamage(readLogHeader(this.#store, log.key, { signal }));
      const fromMs = header instanceof OperatingError ? 0 : header?.windows[0]?.fromMs;
      return [{ timeMs: log.timeMs, fromMs: fromMs ?? Number.POSITIVE_INFINITY }];
    };
    const logs = (await Array.fromAsync(readAhead(tables, SMALL_READS, read))).flat();
    // If no table is archived, `wallMs` comes from this machine's clock alone. Nothing confirms it, so set `trustedMs` to 0.
    if (logs.length === 0) return { trustedMs: tables.length > 0 ? wallMs : 0, horizonMs: 0 };
    const lastMs = Math.max(...logs.map(({ timeMs }) => timeMs));
    const trustedMs = dayAgoMs - lastMs > LONGEST_PAUSE_MS ? lastMs : wallMs;
    const horizonMs = Math.min(trustedMs - GRACE_MS - this.#retentionMs, ...logs.map(({ fromMs }) => fromMs));
    return { trustedMs, horizonMs };
  }
}
