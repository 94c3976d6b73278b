/**
 * Retention: deletes the objects in one cluster's folder that no window and no named backup needs (docs/formats/archive.md).
 * It may be interrupted after any delete, and two archivers may run it at once.
 * Files that do not belong to the archive are left alone.
 *
 * Keeping the newest base copy before a moment is not enough, because a failover may have invalidated that copy.
 * So retention reads a few log headers, which name the copies that the log really continues from.
 *
 * Each kind of object is deleted oldest first. If the bucket's object lock refuses one, the newer ones are skipped, because they
 * are locked too.
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type ScannedBase, scanBases } from "./base-scan.ts";
import { readNewestLog } from "./catalog.ts";
import { type MomentPlace, walkChains } from "./chains.ts";
import { latestBaseMs, placeOf } from "./core/named-place.ts";
import { keepOnly, type PassResult, PruneMemory, TableMemory } from "./core/prune-memory.ts";
import { Deleter, isRefusedByLock, type Pruned } from "./deleter.ts";
import {
  listNamedBackupKeys,
  listSettings,
  listTableFolders,
  orDamage,
  readBase,
  readNamedBackup,
  SMALL_READS,
} from "./documents.ts";
import {
  type ListedLog,
  LOG_MARGIN_MS,
  listLogs,
  listLogsBackwards,
  newestLogKeys,
  readLogHeader,
} from "./log-reader.ts";
import { findCoveringLog } from "./moments.ts";
import { logKey, logKeyBefore, namedBackupKey, parseStamp, type Stamp, tableKey } from "./names.ts";
import { type LogHeader, type NamedBackup, packLog } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";

/** A base copy without done.json counts as abandoned at this age. Until then, a second archiver may still be writing it. */
export const ABANDONED_AFTER_MS = 86_400_000;
/**
 * How many log headers retention reads, at least, at each end of the windows, to learn which base copies are in use.
 * One would not be enough, because a second archiver's headers may name other copies.
 */
const SAMPLED_HEADERS = 16;

export interface PruneOptions extends StoreCall {
  readonly clusterId: string;
  /**
   * Objects that only serve restores to before this time may be deleted.
   * If a table's windows begin earlier, that earlier time applies.
   */
  readonly horizonMs: number;
  /**
   * If set, new restores can no longer choose a moment before `beforeMs`.
   * The objects of those moments stay until `horizonMs` passes them, so that running restores can finish.
   * `level` is the feature level for the final log object, which marks a formerly archived table as no longer restorable.
   */
  readonly withdrawal?: { readonly beforeMs: number; readonly level: number };
  readonly nowMs: number;
  /** The named backups that are kept at any age. */
  readonly heldNames: ReadonlySet<string>;
  /** The folders of the tables that are being archived. */
  readonly archivedFolders: ReadonlySet<string>;
  /**
   * The results of earlier retention runs, used to skip tables that have nothing to delete yet.
   * If absent, every table is examined.
   */
  readonly memory?: PruneMemory;
}

interface Table {
  readonly folder: string;
  readonly memory: TableMemory;
  /**
   * Each slot's complete base copies, oldest first.
   * A copy with a damaged done.json is included, because someone may still repair it.
   */
  readonly bases: ReadonlyMap<number, readonly ScannedBase[]>;
}

/**
 * Returns the earliest time of any slot's second-oldest base copy, or `nowMs` if no slot has two copies.
 * Once that time is older than the retention period, the slot's oldest copy can be deleted.
 */
function nextCopyMs(kept: readonly ScannedBase[], nowMs: number): number {
  const slots = Map.groupBy(kept, ({ slot }) => slot).values();
  return slots.reduce((least, copies) => Math.min(least, copies[1]?.timeMs ?? nowMs), nowMs);
}

class Pruner {
  readonly deleter: Deleter;
  readonly #store: ObjectStore;
  readonly #options: PruneOptions;
  readonly #call: StoreCall;

  constructor(store: ObjectStore, options: PruneOptions) {
    this.#store = store;
    this.#options = options;
    this.#call = { signal: options.signal };
    this.deleter = new Deleter(store, this.#call);
  }

  /** Deletes the named backups that have expired, and returns the moments of those that remain. */
  async pruneNamedBackups(memory: PruneMemory): Promise<MomentPlace[]> {
    const { clusterId, heldNames, horizonMs, withdrawal } = this.#options;
    const heldKeys = new Set([...heldNames].map((name) => namedBackupKey(clusterId, name)));
    const keys = await listNamedBackupKeys(this.#store, clusterId, this.#call);
    const read = async (key: string) => ({
      key,
      backup: await orDamage(readNamedBackup(this.#store, key, this.#call)),
    });
    const backups: { readonly key: string; readonly backup: NamedBackup }[] = [];
    for await (const { key, backup } of readAhead(keys, SMALL_READS, read)) {
      // If a held backup's document is damaged, the objects that it needs are unknown. So stop deleting.
      if (backup instanceof OperatingError && heldKeys.has(key)) throw backup;
      if (!(backup instanceof OperatingError || backup === undefined)) backups.push({ key, backup });
    }
    const kept: MomentPlace[] = [];
    let isLocked = false;
    for (const { key, backup } of backups.sort((a, b) => a.backup.timeMs - b.backup.timeMs)) {
      const isExpired = backup.timeMs < (withdrawal?.beforeMs ?? horizonMs) && !heldKeys.has(key);
      if (isExpired) isLocked ||= await isRefusedByLock(this.deleter.deleteDocument(key));
      // If the bucket's object lock prevents deleting an expired backup, keep its data too.
      // Users can still see and choose that backup.
      if (isExpired && !isLocked) continue;
      kept.push(...backup.tables.map((saved) => placeOf(backup, saved)));
    }
    memory.isBackupLocked = isLocked;
    return kept;
  }

  async pruneArchivedTable(folder: string, named: readonly MomentPlace[], memory: TableMemory): Promise<PassResult> {
    const { nowMs } = this.#options;
    // Read the newest log header before listing the base copies,
    // so that the listing includes every copy that the header refers to.
    // A copy that finishes after the listing is too new to be deleted anyway.
    const { log: newest } = await readNewestLog(this.#store, folder, { ...this.#call, nearMs: nowMs });
    const all = await scanBases(this.#store, folder, this.#call);
    keepOnly(memory.logAfterMs, new Set(all.map((base) => base.folder)));
    // Delete incomplete copies that were abandoned. Do not report it if the bucket's object lock refuses.
    // That is normal here, because these copies may be younger than the retention period.
    const abandoned = all.filter((base) => base.doneBytes === undefined && base.timeMs < nowMs - ABANDONED_AFTER_MS);
    await isRefusedByLock(this.deleter.deleteBases(abandoned));
    if (newest === undefined) return { advanceMs: nowMs - this.#options.horizonMs, isLocked: false };
    const complete = all.filter(({ doneBytes }) => doneBytes !== undefined);
    const table = { folder, memory, bases: Map.groupBy(complete, ({ slot }) => slot) };
    const horizonMs = this.#horizonOf(newest.header);
    const forWindows = await this.#basesOfWindows(table, { horizonMs, newest });
    const inWindows = new Set(forWindows);
    const kept = new Set(forWindows);
    const keptLogs: { readonly fromMs: number; readonly lastKey: string }[] = [];
    for (const moment of named) {
      const own = (await this.#basesOfMoment(table, moment)).filter((base) => !inWindows.has(base));
      for (const base of own) kept.add(base);
      keptLogs.push({ fromMs: Math.min(await this.#logStartOf(table, own), moment.timeMs), lastKey: moment.logKey });
    }
    const newestMs = parseStamp(newest.key)?.timeMs ?? 0;
    const beforeMs = Math.min(await this.#logStartOf(table, forWindows), horizonMs, newestMs);
    const isKept = ({ key, timeMs }: ListedLog) =>
      keptLogs.some(({ fromMs, lastKey }) => fromMs <= timeMs && key <= lastKey);
    const replaced = (await listSettings(this.#store, folder, this.#call)).slice(0, -1);
    await isRefusedByLock(this.deleter.deleteAll(replaced.filter(({ timeMs }) => timeMs < horizonMs)));
    const isBaseLocked = await isRefusedByLock(this.deleter.deleteBases(complete.filter((base) => !kept.has(base))));
    const isLogLocked = await isRefusedByLock(this.deleter.deleteAll(this.#logsBefore(folder, beforeMs, isKept)));
    return { advanceMs: nextCopyMs(forWindows, newestMs) - horizonMs, isLocked: isBaseLocked || isLogLocked };
  }

  /** Deletes the objects of a table that is no longer archived, once all of them are older than the retention period. */
  async pruneRetiredTable(folder: string): Promise<PassResult> {
    const { horizonMs, nowMs, withdrawal } = this.#options;
    const waitUntil = (advanceMs: number): PassResult => ({ advanceMs, isLocked: false });
    const [newest] = await newestLogKeys(this.#store, folder, { ...this.#call, count: 1 });
    const newestMs = parseStamp(newest ?? "")?.timeMs ?? 0;
    if (withdrawal !== undefined && newest !== undefined) {
      const { beforeMs } = withdrawal;
      if (newestMs >= beforeMs) return waitUntil(newestMs - beforeMs);
      if (await this.#endWindows({ folder, newest }, withdrawal)) return waitUntil(beforeMs - horizonMs);
    }
    if (newestMs >= horizonMs) return waitUntil(newestMs - horizonMs);
    const bases = await scanBases(this.#store, folder, this.#call);
    // Keep a folder that has only table.json: a second archiver may just have begun to archive the table.
    if (newest === undefined && bases.length === 0) return waitUntil(Number.POSITIVE_INFINITY);
    const copiedMs = bases.reduce((most, { timeMs }) => Math.max(most, timeMs), Number.NEGATIVE_INFINITY);
    const advanceMs = copiedMs - Math.min(horizonMs, nowMs - ABANDONED_AFTER_MS);
    if (advanceMs >= 0) return waitUntil(advanceMs);
    return { advanceMs: Number.POSITIVE_INFINITY, isLocked: await isRefusedByLock(this.#deleteTable(folder, bases)) };
  }

  /**
   * Marks a formerly archived table as no longer restorable, by storing a last log object that has no windows.
   * That object has the time `beforeMs`, which delays the table's deletion so that running restores can finish.
   * Returns false without writing if the newest object is unreadable or already has no windows.
   */
  async #endWindows(
    { folder, newest }: { readonly folder: string; readonly newest: string },
    { beforeMs, level }: NonNullable<PruneOptions["withdrawal"]>,
  ): Promise<boolean> {
    const header = await this.#readHeader(newest);
    if (header === undefined || header.windows.length === 0) return false;
    const key = logKey(folder, { ...(parseStamp(newest) as Stamp), timeMs: beforeMs });
    // Reset `sinceMs`, so that the table gets new base copies if it is ever archived again.
    // The archiver would otherwise build on the old copies, which may have been deleted by then.
    const slots = header.slots.map((checkpoint) => ({ ...checkpoint, sinceMs: 0 }));
    const bytes = await packLog({ ...header, slots, windows: [], runs: [] }, Buffer.alloc(0), level);
    await this.#store.put(key, bytes, this.#call);
    return true;
  }

  async #deleteTable(folder: string, bases: readonly ScannedBase[]): Promise<void> {
    // Delete the log objects one at a time, newest first.
    // If this is interrupted and the table is archived again, the remaining log has no holes.
    for await (const log of listLogsBackwards(this.#store, folder, this.#call)) await this.deleter.delete(log);
    await this.deleter.deleteAll(await listSettings(this.#store, folder, this.#call));
    await this.deleter.deleteDocument(tableKey(folder));
    await this.deleter.deleteBases(bases);
  }

  /** The earliest moment of a table that must stay restorable. */
  #horizonOf(newest: LogHeader): number {
    return Math.min(this.#options.horizonMs, newest.windows[0]?.fromMs ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Returns the time from which log objects must be kept, so that the log can be replayed on these base copies.
   * To save requests, it reads only the oldest readable copy for each slot and archiver process.
   * Their later copies never need an earlier log.
   */
  async #logStartOf({ memory }: Table, bases: readonly ScannedBase[]): Promise<number> {
    const readFirst = async (copies: readonly ScannedBase[]): Promise<number> => {
      let leastMs = Number.POSITIVE_INFINITY;
      for (const copy of copies) {
        const known = memory.logAfterMs.get(copy.folder);
        if (known !== undefined) return Math.min(leastMs, known);
        const base = await orDamage(readBase(this.#store, copy, this.#call));
        if (base instanceof OperatingError || base === undefined) leastMs = Math.min(leastMs, copy.timeMs);
        else return Math.min(leastMs, memory.logAfterMs.getOrInsert(copy.folder, base.copy.logAfterMs));
      }
      return leastMs;
    };
    const series = Map.groupBy(bases, ({ slot, run }) => `${slot} ${run}`).values();
    const times = await Array.fromAsync(readAhead(series, SMALL_READS, readFirst));
    return times.reduce((least, timeMs) => Math.min(least, timeMs), Number.POSITIVE_INFINITY) - LOG_MARGIN_MS;
  }

  async #readHeader(key: string): Promise<LogHeader | undefined> {
    const header = await orDamage(readLogHeader(this.#store, key, this.#call));
    return header instanceof OperatingError ? undefined : header;
  }

  /**
   * Returns the base copies to keep for restoring the moment, normally one for each slot.
   * If the log to that moment is damaged, returns all copies up to the moment, because someone may still repair the archive.
   */
  async #basesOfMoment({ bases, memory }: Table, moment: MomentPlace): Promise<ScannedBase[]> {
    const earlier = [...bases.values()].flat().filter(({ slot, timeMs }) => timeMs <= latestBaseMs(moment, slot));
    const times =
      moment.ends?.map(({ baseMs = 0 }) => baseMs) ??
      memory.baseTimes.get(moment.logKey) ??
      (await this.#readHeader(moment.logKey))?.slots.map(({ base }) => base.timeMs);
    if (times !== undefined && moment.ends === undefined) memory.baseTimes.set(moment.logKey, times);
    const named = times?.map((baseMs, slot) =>
      (bases.get(slot) ?? []).filter(({ timeMs }) => timeMs === baseMs && timeMs <= latestBaseMs(moment, slot)),
    );
    if (named?.every((copies) => copies.length > 0)) return named.flat();
    const chains = await orDamage(walkChains(this.#store, moment, this.#call));
    if (chains instanceof OperatingError) return earlier;
    const folders = new Set(chains.bases.map(({ folder }) => folder));
    return earlier.filter(({ folder }) => folders.has(folder));
  }

  /**
   * Returns the base copies that must be kept so that every moment from `horizonMs` on stays restorable.
   * For each slot, these are the oldest copy that such a moment needs, and all newer copies.
   */
  async #basesOfWindows(
    table: Table,
    { horizonMs, newest }: { readonly horizonMs: number; readonly newest: { key: string; header: LogHeader } },
  ): Promise<ScannedBase[]> {
    const { folder, bases } = table;
    const oldest = new Map<number, number>();
    const need = (slot: number, timeMs: number) => oldest.set(slot, Math.min(timeMs, oldest.get(slot) ?? timeMs));
    for (const [slot, copies] of bases) need(slot, copies.findLast(({ timeMs }) => timeMs <= horizonMs)?.timeMs ?? 0);
    const nearMs = parseStamp(newest.key)?.timeMs;
    const keys = await newestLogKeys(this.#store, folder, { ...this.#call, nearMs, count: SAMPLED_HEADERS });
    const sampled = keys.filter((key) => (parseStamp(key)?.timeMs ?? 0) >= horizonMs);
    const timeMs = newest.header.windows[0]?.fromMs;
    const first = timeMs === undefined ? undefined : await findCoveringLog(this.#store, { folder, timeMs }, this.#call);
    if (timeMs !== undefined && first !== undefined) {
      for (const base of await this.#basesOfMoment(table, { folder, timeMs, logKey: first.key }))
        need(base.slot, base.timeMs);
      sampled.push(...(await this.#keysAfter(folder, first.key)));
    }
    // Also keep the base copies for `horizonMs`, even if the windows now begin later.
    // A restore that is already running may need them.
    if (horizonMs < (timeMs ?? Number.POSITIVE_INFINITY) && oldest.values().some((oldestMs) => oldestMs > 0)) {
      const after = logKeyBefore(folder, horizonMs);
      for await (const { key } of listLogs(this.#store, folder, { ...this.#call, after, pageSize: 2 })) {
        for (const base of await this.#basesOfMoment(table, { folder, timeMs: horizonMs, logKey: key }))
          need(base.slot, base.timeMs);
        break;
      }
    }
    const needAll = (header: LogHeader | undefined) => {
      for (const [slot, { base }] of header?.slots.entries() ?? []) if (base.timeMs > 0) need(slot, base.timeMs);
    };
    needAll(newest.header);
    for await (const header of readAhead(sampled, SMALL_READS, (key) => this.#readHeader(key))) needAll(header);
    return [...bases.values()].flat().filter((base) => base.timeMs >= (oldest.get(base.slot) ?? 0));
  }

  /**
   * Returns the keys of the log objects that closely follow the key `after`.
   * Retention checks their headers too, because a failover may have invalidated a base copy and made them depend on an older one.
   */
  async #keysAfter(folder: string, after: string): Promise<string[]> {
    const untilMs = (parseStamp(after)?.timeMs ?? 0) + LOG_MARGIN_MS;
    const keys: string[] = [];
    for await (const { key, timeMs } of listLogs(this.#store, folder, { ...this.#call, after })) {
      if (timeMs > untilMs && keys.length >= SAMPLED_HEADERS) break;
      keys.push(key);
    }
    return keys;
  }

  async *#logsBefore(folder: string, beforeMs: number, isKept: (log: ListedLog) => boolean): AsyncGenerator<ListedLog> {
    for await (const log of listLogs(this.#store, folder, this.#call)) {
      if (log.timeMs >= beforeMs) return;
      if (!isKept(log)) yield log;
    }
  }
}

/**
 * Runs retention once. A delete that a bucket's lock refuses is not an error, and is reported in `options.memory`.
 * @throws OperatingError ArchiveDamaged if a held backup's document is damaged, ArchiveTooNew, or an error of the store.
 */
export async function prune(store: ObjectStore, options: PruneOptions): Promise<Pruned> {
  const { clusterId, nowMs, horizonMs, signal, memory = new PruneMemory() } = options;
  const pruner = new Pruner(store, options);
  const named = Map.groupBy(await pruner.pruneNamedBackups(memory), ({ folder }) => folder);
  const all = await listTableFolders(store, clusterId, { signal });
  // Skip a table that is no longer archived if a named backup includes it. All its objects stay until that backup is gone.
  const folders = all.filter((folder) => options.archivedFolders.has(folder) || !named.has(folder));
  keepOnly(memory.tables, new Set(folders));
  for (const folder of folders) {
    const moments = named.get(folder) ?? [];
    const facts = { nowMs, horizonMs, moments, isArchived: options.archivedFolders.has(folder) };
    const table = memory.tables.getOrInsertComputed(folder, () => new TableMemory());
    if (!table.isDue(facts)) continue;
    const pass = facts.isArchived
      ? pruner.pruneArchivedTable(folder, moments, table)
      : pruner.pruneRetiredTable(folder);
    table.notePass(facts, await pass);
  }
  return pruner.deleter.pruned;
}
