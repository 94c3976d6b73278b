/**
 * Locates the moment that a standby should reach in the archive: the latest moment, a given time, or a named backup.
 * If the archive does not have that moment, the result gives the reason.
 */

import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { type CatalogTable, nameSome } from "../../archive/catalog.ts";
import { brokenMoment } from "../../archive/chains.ts";
import { type MomentPlace, placeOf } from "../../archive/core/named-place.ts";
import { covers, formatSpans, intersect } from "../../archive/core/spans.ts";
import { orDamage, readNamedBackup } from "../../archive/documents.ts";
import { findLastLog } from "../../archive/log-times.ts";
import { findCoveringLog } from "../../archive/moments.ts";
import { namedBackupKey } from "../../archive/names.ts";
import type { LogHeader } from "../../archive/objects.ts";
import { placeAtLatest, placeAtTime } from "../../archive/time-places.ts";
import type { StoreCall } from "../../store/object-store.ts";
import type { Plan, Standing } from "../ports.ts";
import type { SourceLog } from "./source-log.ts";

export type Waiting = Extract<Plan, { kind: "waiting" }>;

export function waiting(reason: string, message: string): Waiting {
  return { kind: "waiting", reason, message };
}

export class GoalPlaces {
  readonly #source: CatalogTable;
  readonly #log: SourceLog;
  /**
   * The last result of `findTime`. It is cached because a promotion asks again for each cut,
   * and the check for wrong clocks takes many requests.
   */
  #checked: MomentPlace | undefined;

  constructor(source: CatalogTable, log: SourceLog) {
    this.#source = source;
    this.#log = log;
  }

  /** Returns the newest restorable moment at or before `limitMs`. If there is none, returns the reason for waiting. */
  async findNewest(limitMs: number, call: StoreCall): Promise<MomentPlace | Waiting> {
    const windows = (await this.#log.end.read(call)).log?.header.windows ?? [];
    const [first] = windows;
    if (first === undefined) return this.#nothingRestorable();
    const timeMs = intersect(windows, [{ fromMs: 0, untilMs: limitMs }]).at(-1)?.untilMs;
    if (timeMs !== undefined)
      return { folder: this.#source.folder, timeMs, logKey: (await this.#findStart(timeMs, call)).key };
    const problem = `the archive of table ${this.#source.table.name} begins at ${formatTime(first.fromMs)}, which is less than the delay ago`;
    return waiting(
      "DelayNotReached",
      `${problem}; wait, or lower replicaOf.delaySeconds. The source's retention must be longer than the delay`,
    );
  }

  /**
   * Returns the place at which a restore of the latest moment would end.
   * @throws OperatingError NothingRestorable, ArchiveDamaged or ClockWrong
   */
  async findLatest(call: StoreCall): Promise<MomentPlace> {
    const { folder, table } = this.#source;
    const { log: newest, damage } = await this.#log.end.read(call);
    if (damage[0] !== undefined) throw damage[0];
    const timeMs = newest?.header.windows.at(-1)?.untilMs;
    if (newest === undefined || timeMs === undefined) {
      const { reason, message } = this.#nothingRestorable();
      throw new OperatingError(reason, message);
    }
    const wanted = { folder, name: table.name, timeMs, start: await this.#findStart(timeMs, call), newest };
    const place = await placeAtLatest(this.#log.store, wanted, call).catch((cause: unknown) => {
      if (codeOf(cause) !== "ClockWrong") throw cause;
      const problem = `a clock at the source was ahead, and the log of table ${table.name} has a gap since then`;
      throw new OperatingError("ClockWrong", `${problem}, so its last writes cannot be applied`, { cause });
    });
    // The result is unused. The call serves only to throw if this log object was earlier found to be damaged.
    await this.#log.cache.header(place.logKey, call);
    return place;
  }

  async findTime(timeMs: number, call: StoreCall): Promise<MomentPlace | Waiting> {
    if (this.#checked?.timeMs === timeMs) return this.#checked;
    const { folder, table } = this.#source;
    const windows = (await this.#log.end.read(call)).log?.header.windows ?? [];
    const endMs = windows.at(-1)?.untilMs;
    if (endMs === undefined) return this.#nothingRestorable();
    const time = formatTime(timeMs);
    if (timeMs > endMs) {
      const problem = `the archive of table ${table.name} ends at ${formatTime(endMs)}, before ${time}`;
      return waiting(
        "TimeNotArchived",
        `${problem}; wait for the source's archiver, or remove replicaOf.promote.time if the source is lost`,
      );
    }
    if (!covers(windows, timeMs)) {
      const where = timeMs < (windows[0]?.fromMs ?? 0) ? "before the beginning" : "in a gap";
      return waiting(
        "TimeOutsideWindow",
        `${time} is ${where} of the archive of table ${table.name}; set replicaOf.promote.time to a time in ${formatSpans(windows)}`,
      );
    }
    try {
      this.#checked = await placeAtTime(
        this.#log.store,
        { folder, name: table.name, timeMs, start: await this.#findStart(timeMs, call) },
        call,
      );
      return this.#checked;
    } catch (error) {
      if (codeOf(error) !== "ClockWrong") throw error;
      const problem = `a clock at the source was wrong around ${time}, so a promotion to that time could lack earlier writes or have later ones`;
      return waiting(
        "ClockWrong",
        `${problem}; promote to a named backup or without a time, or use 'pika restore --clock'`,
      );
    }
  }

  async findBackup(name: string, call: StoreCall): Promise<MomentPlace | Waiting> {
    const { folder, table } = this.#source;
    const { store } = this.#log;
    const backup = await readNamedBackup(store, namedBackupKey(table.clusterId, name), call);
    if (backup === undefined) {
      const problem = `the archive ${store.label} has no backup ${name} of cluster ${table.clusterId} yet`;
      return waiting(
        "BackupNotFound",
        `${problem}; create it in the source cluster, or correct replicaOf.promote.backup`,
      );
    }
    const saved = backup.tables.find((one) => one.folder === folder);
    if (saved === undefined) {
      const names = backup.tables.map((one) => one.name);
      const others = names.includes(table.name)
        ? "it has another table of that name"
        : `its tables are ${nameSome(names) || "none"}`;
      return waiting(
        "BackupLacksTable",
        `the backup ${name} does not include the table ${table.name} that this standby follows; ${others}. Name another backup in replicaOf.promote.backup`,
      );
    }
    if (saved.ends?.length === table.slots) return placeOf(backup, saved);
    const problem = `the backup ${name} has no log positions, because the source was below feature level 4 (version 0.4.0)`;
    return waiting(
      "BackupWithoutPositions",
      `${problem}; upgrade the source and create another backup, or promote to a time`,
    );
  }

  /**
   * Estimates the time of the newest base copy that was loaded into the standby.
   * The slots store only log positions, not that time.
   */
  async findFillMs(place: MomentPlace, positions: Standing["positions"], call: StoreCall): Promise<number> {
    const { store, folder, cache } = this.#log;
    let header: LogHeader = await cache.header(place.logKey, call);
    for (let limitMs = place.timeMs; ;) {
      const newer = header.slots.filter(({ base }, slot) => base.index > (positions[slot]?.index ?? 0));
      const beforeMs = newer.reduce((least, { base }) => Math.min(least, base.timeMs), limitMs + 1) - 1;
      const earlier = beforeMs < limitMs ? await findLastLog(store, { folder, timeMs: beforeMs }, call) : undefined;
      const found = earlier && (await orDamage(cache.header(earlier.key, call)));
      if (found === undefined || found instanceof OperatingError) {
        return Math.min(limitMs, header.slots.reduce((most, { base }) => Math.max(most, base.timeMs), 0) || limitMs);
      }
      [header, limitMs] = [found, beforeMs];
    }
  }

  async #findStart(timeMs: number, call: StoreCall): Promise<{ readonly key: string; readonly header: LogHeader }> {
    const { store, folder } = this.#log;
    const start = await findCoveringLog(store, { folder, timeMs }, call);
    if (start === undefined)
      throw brokenMoment(timeMs, `the log object of that time in ${folder} is missing or damaged`);
    return start;
  }

  #nothingRestorable(): Waiting {
    const problem = `the archive ${this.#log.store.label} has no restorable moment of table ${this.#source.table.name}`;
    return waiting(
      "NothingRestorable",
      `${problem}; wait for its first base copy, and check the source's archiver if that does not finish`,
    );
  }
}
