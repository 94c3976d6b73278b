/**
 * Checks a few objects at both ends of a table's restorable windows.
 * This takes two LIST and about six GET requests, whatever the table's size.
 * It detects losses from a lifecycle rule, a replaced volume or a deleted folder.
 * Finding a single missing object takes object-scan.ts.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type { ObjectStore, StoreCall } from "../../store/object-store.ts";
import { unpackDocument } from "../container.ts";
import { startsOf } from "../core/continuity.ts";
import { latestBaseMs, type MomentPlace } from "../core/named-place.ts";
import { type ListedBase, listBasesOfSlot, missingObject, orDamage, readBase, readObject } from "../documents.ts";
import { listLogs, readLogHeader } from "../log-reader.ts";
import { baseDoneKey, basePartKey, basesFolder, logFolder, tableKey } from "../names.ts";
import { archivedTableSchema, type LogHeader } from "../objects.ts";
import { type ArchiveProblem, problemOf } from "../verify-table.ts";

export interface Suspicion extends ArchiveProblem {
  /**
   * Whether this is certainly damage. If false, retention may have deleted the object,
   * and only a check of the whole log can tell.
   */
  readonly isCertain: boolean;
}

export async function hasObject(store: ObjectStore, key: string, call: StoreCall): Promise<boolean> {
  return (await store.get(key, { ...call, maxBytes: 1 })) !== undefined;
}

export class SpotCheck {
  readonly suspicions: Suspicion[] = [];
  /** The keys of the objects that were found to exist. Checking later that they still exist is cheaper than a new spot check. */
  readonly seenKeys = new Set<string>();
  readonly #store: ObjectStore;
  readonly #folder: string;
  /** Selects the slot and the part to check. Callers increment it for each check. */
  readonly #round: number;
  readonly #call: StoreCall;

  constructor(store: ObjectStore, options: StoreCall & { readonly folder: string; readonly round: number }) {
    this.#store = store;
    this.#folder = options.folder;
    this.#round = options.round;
    this.#call = { signal: options.signal };
  }

  async checkDescription(): Promise<void> {
    const key = tableKey(this.#folder);
    const reading = readObject(this.#store, key, this.#call);
    const table = await orDamage(reading.then((object) => unpackDocument(archivedTableSchema, object)));
    if (table instanceof OperatingError) this.suspicions.push({ ...problemOf(table), isCertain: true });
    else this.seenKeys.add(key);
  }

  /**
   * Checks that the objects at both ends of the table's windows exist: one slot's oldest needed and newest base copies, and the
   * start of the log.
   * @param isReplacing whether a slot's newest copy is being replaced. Such a copy may be missing, and is not checked.
   */
  async checkWindows(newest: LogHeader, isReplacing: (slot: number) => boolean): Promise<void> {
    const slot = this.#round % newest.slots.length;
    const baseMs = newest.slots[slot]?.base.timeMs ?? 0;
    const listed = await listBasesOfSlot(this.#store, { table: this.#folder, slot }, this.#call);
    if (baseMs > 0 && !isReplacing(slot)) {
      const candidates = listed.filter(({ timeMs }) => timeMs === baseMs);
      await this.#checkCopy(candidates, { slot, timeMs: baseMs, isCertain: true });
    }
    const fromMs = newest.windows[0]?.fromMs;
    if (fromMs === undefined) return;
    const candidates = listed.filter(({ timeMs }) => timeMs <= fromMs);
    const copyMs = await this.#checkCopy(candidates, { slot, timeMs: fromMs, isCertain: false });
    if (copyMs !== undefined) await this.#checkOldestLog({ fromMs, copyMs });
  }

  /** Checks that a named backup's log object and one slot's base copy still exist. Adds any problem to `suspicions`. */
  async checkMoment(place: MomentPlace): Promise<void> {
    const { timeMs, logKey, ends } = place;
    const header = (await orDamage(readLogHeader(this.#store, logKey, this.#call))) ?? missingObject(logKey);
    if (header instanceof OperatingError) return void this.suspicions.push({ ...problemOf(header), isCertain: false });
    const slot = this.#round % header.slots.length;
    const baseMs = ends?.[slot]?.baseMs ?? header.slots[slot]?.base.timeMs ?? 0;
    const latestMs = latestBaseMs(place, slot);
    const listed = await listBasesOfSlot(this.#store, { table: this.#folder, slot }, this.#call);
    const candidates = listed.filter((one) => one.timeMs <= latestMs && (baseMs > latestMs || one.timeMs >= baseMs));
    await this.#checkCopy(candidates, { slot, timeMs, isCertain: false });
  }

  /**
   * Finds the newest complete base copy among `candidates`, and checks that one of its parts exists.
   * Returns the copy's time, or undefined if no copy is complete.
   */
  async #checkCopy(
    candidates: readonly ListedBase[],
    { slot, timeMs, isCertain }: { readonly slot: number; readonly timeMs: number; readonly isCertain: boolean },
  ): Promise<number | undefined> {
    for (const listed of candidates.toReversed()) {
      if (this.seenKeys.has(baseDoneKey(listed.folder))) return listed.timeMs;
      const base = await orDamage(readBase(this.#store, listed, this.#call));
      if (base === undefined || base instanceof OperatingError) continue;
      this.seenKeys.add(baseDoneKey(listed.folder));
      if (base.copy.partCount === 0) return listed.timeMs;
      const key = basePartKey(listed.folder, this.#round % base.copy.partCount);
      if (await hasObject(this.#store, key, this.#call)) this.seenKeys.add(key);
      else this.suspicions.push({ key, problem: "it is missing", isCertain });
      return listed.timeMs;
    }
    const key = `${basesFolder(this.#folder)} (slot ${slot}, ${formatTime(timeMs)})`;
    this.suspicions.push({ key, problem: "the base copy is missing", isCertain });
    return undefined;
  }

  /**
   * Checks that the oldest needed log objects have not been deleted.
   * The log is complete if it begins before `copyMs`, the time of the base copy from which the oldest window starts.
   * A log that begins later is also complete if it continues directly from every slot's base copy.
   */
  async #checkOldestLog({ fromMs, copyMs }: { readonly fromMs: number; readonly copyMs: number }): Promise<void> {
    for await (const { key, timeMs } of listLogs(this.#store, this.#folder, { ...this.#call, pageSize: 2 })) {
      this.seenKeys.add(key);
      const header = timeMs <= copyMs ? undefined : await orDamage(readLogHeader(this.#store, key, this.#call));
      if (header === undefined || header instanceof OperatingError) return;
      const starts = startsOf(header);
      const isCut = header.slots.some(
        ({ base }, slot) => base.timeMs > fromMs || (base.timeMs > 0 && (starts[slot] ?? 0) > base.index),
      );
      if (isCut) this.suspicions.push({ key, problem: "the log objects before it are missing", isCertain: false });
      return;
    }
    const key = `${logFolder(this.#folder)} (${formatTime(fromMs)})`;
    this.suspicions.push({ key, problem: "all log objects are missing", isCertain: true });
  }
}
