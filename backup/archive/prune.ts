/**
 * Retention: deletes from one cluster's folder what no window and no named backup needs (docs/formats/archive.md).
 * It may be interrupted after any delete, and two archivers may run it at once. It leaves files that are not ours.
 *
 * A checkpoint names a base copy that its chain reaches, so a few headers tell what is needed. That matters because the
 * newest copy before a moment may have been voided by a failover.
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { ListedObject, ObjectStore, StoreCall } from "../store/object-store.ts";
import { readNewestLog } from "./catalog.ts";
import { LOG_MARGIN_MS, type MomentPlace, walkChains } from "./chains.ts";
import {
  type ListedBase,
  listBases,
  listNamedBackupKeys,
  listTableFolders,
  orDamage,
  readBase,
  readNamedBackup,
  SMALL_READS,
} from "./documents.ts";
import { type ListedLog, listLogs, listLogsBackwards, newestLogKeys, readLogHeader } from "./log-reader.ts";
import { findCoveringLog } from "./moments.ts";
import { baseDoneKey, namedBackupKey, parseStamp, tableKey } from "./names.ts";
import type { LogHeader } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";

/** A younger base copy without done.json may be one that a second archiver is writing. */
export const ABANDONED_AFTER_MS = 86_400_000;
const PARALLEL_DELETES = 8;
/** At least so many headers are read at each end of the windows, to see those of a second archiver. */
const SAMPLED_HEADERS = 16;

export interface PruneOptions extends StoreCall {
  readonly clusterId: string;
  /** Earlier moments need not stay restorable, once the newest log object no longer names them. */
  readonly horizonMs: number;
  readonly nowMs: number;
  /** The named backups that are kept at any age. */
  readonly heldNames: ReadonlySet<string>;
  /** The folders of the tables that are being archived. */
  readonly archivedFolders: ReadonlySet<string>;
}

export interface Pruned {
  deletedObjects: number;
  deletedBytes: number;
}

interface Base extends ListedBase {
  /** Undefined without a done.json. A damaged one may still be repaired, so it counts as complete. */
  readonly logAfterMs: number | undefined;
}

interface Table {
  readonly folder: string;
  /** The complete copies by slot, oldest first. */
  readonly bases: ReadonlyMap<number, readonly Base[]>;
}

/** The oldest log object that is kept for these copies has this time. */
function logStartOf(bases: readonly Base[]): number {
  return bases.reduce((least, base) => Math.min(least, base.logAfterMs ?? 0), Number.POSITIVE_INFINITY) - LOG_MARGIN_MS;
}

class Pruner {
  readonly pruned: Pruned = { deletedObjects: 0, deletedBytes: 0 };
  readonly #store: ObjectStore;
  readonly #options: PruneOptions;
  readonly #call: StoreCall;

  constructor(store: ObjectStore, options: PruneOptions) {
    this.#store = store;
    this.#options = options;
    this.#call = { signal: options.signal };
  }

  /** Deletes the named backups that have expired, and returns the moments of the others. */
  async pruneNamedBackups(): Promise<MomentPlace[]> {
    const { clusterId, heldNames, horizonMs } = this.#options;
    const heldKeys = new Set([...heldNames].map((name) => namedBackupKey(clusterId, name)));
    const keys = await listNamedBackupKeys(this.#store, clusterId, this.#call);
    const read = async (key: string) => ({
      key,
      backup: await orDamage(readNamedBackup(this.#store, key, this.#call)),
    });
    const kept: MomentPlace[] = [];
    for await (const { key, backup } of readAhead(keys, SMALL_READS, read)) {
      // Nothing tells what a damaged held backup needs, so nothing more may be deleted.
      if (backup instanceof OperatingError && heldKeys.has(key)) throw backup;
      if (backup instanceof OperatingError || backup === undefined) continue;
      if (backup.timeMs < horizonMs && !heldKeys.has(key)) await this.#deleteDocument(key);
      else kept.push(...backup.tables.map(({ folder, log }) => ({ folder, timeMs: backup.timeMs, logKey: log })));
    }
    return kept;
  }

  async pruneArchivedTable(folder: string, named: readonly MomentPlace[]): Promise<void> {
    // The header comes first: a base copy that is finished meanwhile is then in the listing, or after the horizon.
    const { log: newest } = await readNewestLog(this.#store, folder, this.#call);
    const listed = [...(await listBases(this.#store, folder, this.#call)).values()].flat();
    const all = await Array.fromAsync(readAhead(listed, SMALL_READS, (base) => this.#readBase(base)));
    for (const base of all) {
      if (base.logAfterMs === undefined && base.timeMs < this.#options.nowMs - ABANDONED_AFTER_MS)
        await this.#deleteBase(base);
    }
    if (newest === undefined) return;
    const complete = all.filter(({ logAfterMs }) => logAfterMs !== undefined);
    const table = { folder, bases: Map.groupBy(complete, ({ slot }) => slot) };
    const horizonMs = Math.min(this.#options.horizonMs, newest.header.windows[0]?.fromMs ?? Number.POSITIVE_INFINITY);
    const forWindows = await this.#basesOfWindows(table, { horizonMs, newest: newest.header });
    const kept = new Set(forWindows);
    const keptLogs: { readonly fromMs: number; readonly lastKey: string }[] = [];
    for (const moment of named) {
      const bases = await this.#basesOfMoment(table, moment);
      for (const base of bases) kept.add(base);
      keptLogs.push({ fromMs: Math.min(logStartOf(bases), moment.timeMs), lastKey: moment.logKey });
    }
    for (const base of complete) if (!kept.has(base)) await this.#deleteBase(base);
    const beforeMs = Math.min(logStartOf(forWindows), horizonMs, parseStamp(newest.key)?.timeMs ?? 0);
    const isKept = ({ key, timeMs }: ListedLog) =>
      keptLogs.some(({ fromMs, lastKey }) => fromMs <= timeMs && key <= lastKey);
    await this.#deleteAll(this.#logsBefore(folder, beforeMs, isKept));
  }

  /** Deletes a table that is no longer archived, once all of it is before the horizon. */
  async pruneRetiredTable(folder: string): Promise<void> {
    const { horizonMs, nowMs } = this.#options;
    const [newest] = await newestLogKeys(this.#store, folder, { ...this.#call, count: 1 });
    if ((parseStamp(newest ?? "")?.timeMs ?? 0) >= horizonMs) return;
    const bases = [...(await listBases(this.#store, folder, this.#call)).values()].flat();
    // With table.json alone, a second archiver may just have begun.
    if (newest === undefined && bases.length === 0) return;
    if (bases.some(({ timeMs }) => timeMs >= Math.min(horizonMs, nowMs - ABANDONED_AFTER_MS))) return;
    // One at a time and newest first, so that an archiver that takes the table up again continues an unbroken chain.
    for await (const log of listLogsBackwards(this.#store, folder, this.#call)) await this.#delete(log);
    await this.#deleteDocument(tableKey(folder));
    for (const base of bases) await this.#deleteBase(base);
  }

  async #readBase(listed: ListedBase): Promise<Base> {
    const base = await orDamage(readBase(this.#store, listed, this.#call));
    return { ...listed, logAfterMs: base instanceof OperatingError ? listed.timeMs : base?.copy.logAfterMs };
  }

  async #readHeader(key: string): Promise<LogHeader | undefined> {
    const header = await orDamage(readLogHeader(this.#store, key, this.#call));
    return header instanceof OperatingError ? undefined : header;
  }

  /** One copy for each slot. If a chain is broken, all copies up to the moment, since the archive may be repaired. */
  async #basesOfMoment({ bases }: Table, moment: MomentPlace): Promise<Base[]> {
    const earlier = [...bases.values()].flat().filter(({ timeMs }) => timeMs <= moment.timeMs);
    const header = await this.#readHeader(moment.logKey);
    const named = header?.slots.map(({ base }, slot) =>
      (bases.get(slot) ?? []).filter(({ timeMs }) => timeMs === base.timeMs && timeMs <= moment.timeMs),
    );
    if (named?.every((copies) => copies.length > 0)) return named.flat();
    const chains = await orDamage(walkChains(this.#store, moment, this.#call));
    if (chains instanceof OperatingError) return earlier;
    const folders = new Set(chains.bases.map(({ folder }) => folder));
    return earlier.filter(({ folder }) => folders.has(folder));
  }

  /** For each slot, the oldest copy that the horizon or a checkpoint after it needs, and all later ones. */
  async #basesOfWindows(
    table: Table,
    { horizonMs, newest }: { readonly horizonMs: number; readonly newest: LogHeader },
  ): Promise<Base[]> {
    const { folder, bases } = table;
    const oldest = new Map<number, number>();
    const need = (slot: number, timeMs: number) => oldest.set(slot, Math.min(timeMs, oldest.get(slot) ?? timeMs));
    for (const [slot, copies] of bases) need(slot, copies.findLast(({ timeMs }) => timeMs <= horizonMs)?.timeMs ?? 0);
    const keys = await newestLogKeys(this.#store, folder, { ...this.#call, count: SAMPLED_HEADERS });
    const sampled = keys.filter((key) => (parseStamp(key)?.timeMs ?? 0) >= horizonMs);
    const timeMs = newest.windows[0]?.fromMs;
    const first = timeMs === undefined ? undefined : await findCoveringLog(this.#store, { folder, timeMs }, this.#call);
    if (timeMs !== undefined && first !== undefined) {
      for (const base of await this.#basesOfMoment(table, { folder, timeMs, logKey: first.key }))
        need(base.slot, base.timeMs);
      sampled.push(...(await this.#keysAfter(folder, first.key)));
    }
    const needAll = (header: LogHeader | undefined) => {
      for (const [slot, { base }] of header?.slots.entries() ?? []) if (base.timeMs > 0) need(slot, base.timeMs);
    };
    needAll(newest);
    for await (const header of readAhead(sampled, SMALL_READS, (key) => this.#readHeader(key))) needAll(header);
    return [...bases.values()].flat().filter((base) => base.timeMs >= (oldest.get(base.slot) ?? 0));
  }

  /** A failover soon after the horizon may void the copy that serves the horizon, and fall back on an older one. */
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

  async #deleteBase({ folder }: ListedBase): Promise<void> {
    const objects = await Array.fromAsync(this.#store.list(folder, this.#call));
    const done = objects.find(({ key }) => key === baseDoneKey(folder));
    if (done !== undefined) await this.#delete(done);
    await this.#deleteAll(objects.filter(({ key }) => /^\d+$/.test(key.slice(folder.length))));
  }

  async #deleteDocument(key: string): Promise<void> {
    const bytes = await this.#store.get(key, this.#call);
    if (bytes !== undefined) await this.#delete({ key, sizeBytes: bytes.length });
  }

  async #deleteAll(objects: Iterable<ListedObject> | AsyncIterable<ListedObject>): Promise<void> {
    for await (const _ of readAhead(objects, PARALLEL_DELETES, (object) => this.#delete(object)));
  }

  async #delete({ key, sizeBytes }: ListedObject): Promise<void> {
    await this.#store.delete(key, this.#call);
    this.pruned.deletedObjects++;
    this.pruned.deletedBytes += sizeBytes;
  }
}

/** @throws OperatingError ArchiveDamaged if a held backup's document is damaged, ArchiveTooNew, or an error of the store. */
export async function prune(store: ObjectStore, options: PruneOptions): Promise<Pruned> {
  const pruner = new Pruner(store, options);
  const named = await pruner.pruneNamedBackups();
  for (const folder of await listTableFolders(store, options.clusterId, { signal: options.signal })) {
    const moments = named.filter((moment) => moment.folder === folder);
    if (options.archivedFolders.has(folder)) await pruner.pruneArchivedTable(folder, moments);
    else if (moments.length === 0) await pruner.pruneRetiredTable(folder);
  }
  return pruner.pruned;
}
