/**
 * Finds the log object from which a table's restore starts, given a time, a backup's name or "latest".
 * Several archived tables may share a name: they are from different clusters, or the table was deleted and recreated. The table
 * that has the requested moment is chosen. If several clusters have that moment, the request is refused as ambiguous.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { backupNameSchema } from "../../node/meta/api/backup-api.ts";
import { judgePlan } from "../../node/meta/safety/step-plan.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { type CatalogTable, type NewestLog, nameSome, readCatalog, readNewestLog, unknownTable } from "./catalog.ts";
import { brokenMoment, type MomentPlace } from "./chains.ts";
import { momentsOf } from "./core/chain.ts";
import { placeOf } from "./core/named-place.ts";
import { covers, formatSpans, type Spans } from "./core/spans.ts";
import { listNamedBackupKeys, missingObject, orDamage, readNamedBackup, readTable, SMALL_READS } from "./documents.ts";
import { listLogs, readLogHeader } from "./log-reader.ts";
import { LogTimes } from "./log-times.ts";
import { logKeyBefore, namedBackupKey, tableKey } from "./names.ts";
import type { LogHeader } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";
import {
  endsOfCheckpoint,
  type MomentClock,
  placeAtLatest,
  placeAtTime,
  placeByStore,
  type StorePlace,
  type TimePlace,
} from "./time-places.ts";

/** How many log headers `findCoveringLog` reads at once. The number is low because one of the first few usually matches. */
const COVERING_READS = 4;

export interface MomentQuery {
  readonly table: string;
  readonly clusterId?: string | undefined;
  /**
   * The id of the cluster that runs the restore. Set only if the user gave no `clusterId`.
   * If that cluster has archived a table of the requested name, a table of that name from another cluster is refused.
   */
  readonly ownClusterId?: string | undefined;
  /** At most one of `timeMs` and `backup` is set. Without either, the latest moment is restored. */
  readonly timeMs?: number | undefined;
  readonly backup?: string | undefined;
  /** The clock that `timeMs` refers to. */
  readonly clock?: MomentClock | undefined;
}

/**
 * The moment to restore, in the form that the restore's journal stores.
 * A named backup's log positions are too large for the journal. Only its name is stored, in `backup`, and the positions are read
 * from the archive again.
 */
export interface FixedMoment extends MomentPlace {
  /** Set if the restore ends at the log positions in the header of the log object `logKey`, instead of at `timeMs`. */
  readonly isCheckpoint?: true | undefined;
  readonly backup?: string | undefined;
}

export interface Moment extends FixedMoment, CatalogTable {
  /** Messages for the user about how the moment was chosen. */
  readonly notes: readonly string[];
}

interface Candidate extends CatalogTable, NewestLog {
  readonly windows: Spans;
}

function describe({ table, windows }: Candidate): string {
  const spans = windows.length === 0 ? "nothing yet" : formatSpans(windows);
  return `${spans} (cluster ${table.clusterId}, table id ${table.id})`;
}

function endOf({ windows }: Candidate): number {
  return windows.at(-1)?.untilMs ?? 0;
}

function ambiguous(name: string, choices: readonly string[]): OperatingError {
  const remedy = "choose one with --cluster-id (on Kubernetes, spec.restore.clusterID)";
  return new OperatingError(
    "AmbiguousTable",
    `several clusters have a table ${name}: ${nameSome(choices, "; ")}; ${remedy}`,
  );
}

/**
 * Returns the oldest log object from which `timeMs` can be restored, or undefined.
 * Damaged objects are skipped, because later objects cover that time too.
 */
export async function findCoveringLog(
  store: ObjectStore,
  { folder, timeMs }: { readonly folder: string; readonly timeMs: number },
  call?: StoreCall,
): Promise<{ readonly key: string; readonly header: LogHeader } | undefined> {
  const logs = listLogs(store, folder, { ...call, after: logKeyBefore(folder, timeMs) });
  const read = async ({ key }: { key: string }) => ({ key, header: await orDamage(readLogHeader(store, key, call)) });
  for await (const { key, header } of readAhead(logs, COVERING_READS, read)) {
    if (header instanceof OperatingError || header === undefined) continue;
    if (covers(momentsOf(header), timeMs)) return { key, header };
  }
  return undefined;
}

export async function unknownBackup(
  store: ObjectStore,
  { name, clusterIds }: { readonly name: string; readonly clusterIds: readonly string[] },
  call: StoreCall | undefined,
): Promise<OperatingError> {
  const keys = await Array.fromAsync(readAhead(clusterIds, SMALL_READS, (id) => listNamedBackupKeys(store, id, call)));
  const names = keys.flat().map((key) => key.slice(key.lastIndexOf("/") + 1, -".json".length));
  const others = names.length === 0 ? "it has no named backups, so restore to a time" : `it has ${nameSome(names)}`;
  return new OperatingError(
    "BackupNotFound",
    `the archive ${store.label} has no backup ${JSON.stringify(name)}; ${others}`,
  );
}

async function findNamed(
  store: ObjectStore,
  { name, tables }: { readonly name: string; readonly tables: readonly CatalogTable[] },
  call: StoreCall | undefined,
): Promise<Moment> {
  const clusterIds = [...new Set(tables.map(({ table }) => table.clusterId))];
  const read = (id: string) => readNamedBackup(store, namedBackupKey(id, name), call);
  const found = backupNameSchema.safeParse(name).success
    ? await Array.fromAsync(readAhead(clusterIds, SMALL_READS, read))
    : [];
  const backups = found.filter((backup) => backup !== undefined);
  if (backups.length === 0) throw await unknownBackup(store, { name, clusterIds }, call);
  const moments = backups.flatMap((backup) =>
    backup.tables.flatMap((saved) =>
      tables
        .filter((one) => one.folder === saved.folder)
        .map((one) => ({ ...one, ...placeOf(backup, saved), ...(saved.ends && { backup: name }), notes: [] })),
    ),
  );
  const [moment] = moments;
  if (moment === undefined) {
    const others = nameSome(backups.flatMap((backup) => backup.tables.map((table) => table.name)));
    const text = `the backup ${name} does not include the table ${tables[0]?.table.name}; its tables are ${others || "none"}`;
    throw new OperatingError("BackupNotFound", text);
  }
  if (moments.length === 1) return moment;
  const choices = moments.map(({ table, timeMs }) => `${name} of ${formatTime(timeMs)} (cluster ${table.clusterId})`);
  throw ambiguous(moment.table.name, choices);
}

function choose(candidates: readonly Candidate[], { table: name, timeMs }: MomentQuery): Candidate {
  const fitting = candidates.filter(({ windows }) =>
    timeMs === undefined ? windows.length > 0 : covers(windows, timeMs),
  );
  if (new Set(fitting.map(({ table }) => table.clusterId)).size > 1) throw ambiguous(name, fitting.map(describe));
  // Prefer the most recently created table. Compare ids first, because they ascend even if a clock was wrong.
  const [chosen] = fitting.toSorted((a, b) => b.table.id - a.table.id || endOf(b) - endOf(a));
  // Damage to the newest log objects hides where the archive really ends.
  // Report it if the user asked for the latest moment, or for a time outside the readable windows.
  const [damage] = candidates.flatMap((candidate) => candidate.damage);
  if (chosen !== undefined && (timeMs !== undefined || damage === undefined)) return chosen;
  const spans = nameSome(candidates.map(describe), "; ");
  if (damage !== undefined) {
    const text = `${damage.message}; without that object, table ${name} can be restored to a time in ${spans}`;
    throw new OperatingError(damage.code, text, { data: damage.data });
  }
  if (timeMs === undefined || candidates.every(({ windows }) => windows.length === 0)) {
    const remedy = "wait for its first base copy, and see 'pika status' if that does not finish";
    throw new OperatingError("NothingRestorable", `the archive has no restorable moment of table ${name}; ${remedy}`);
  }
  const text = `table ${name} cannot be restored to ${formatTime(timeMs)}; choose a time in ${spans}`;
  throw new OperatingError("TimeOutsideWindow", text, {
    data: { timeMs, latestMs: Math.max(...candidates.map(endOf)) },
  });
}

interface Search {
  readonly candidates: readonly Candidate[];
  readonly query: MomentQuery;
}

interface Found {
  readonly chosen: Candidate;
  readonly place: TimePlace;
}

async function findByStore(
  store: ObjectStore,
  { candidates, query: { table: name, timeMs = 0 } }: Search,
  call: StoreCall | undefined,
): Promise<Found> {
  const found: (Found & StorePlace)[] = [];
  for (const chosen of candidates.toSorted((a, b) => b.table.id - a.table.id)) {
    const [window] = chosen.windows;
    const stored =
      window && (await placeByStore(store, { folder: chosen.folder, name, timeMs, fromMs: window.fromMs }, call));
    if (stored !== undefined) found.push({ chosen, ...stored });
  }
  const tables = found.map(({ chosen }) => chosen);
  if (new Set(tables.map(({ table }) => table.clusterId)).size > 1) throw ambiguous(name, tables.map(describe));
  if (found[0]?.refusal !== undefined) throw found[0].refusal;
  if (found[0] !== undefined) return found[0];
  const problem = `by the store's clock, ${formatTime(timeMs)} is not between two log objects that restore table ${name}`;
  const remedy =
    "choose another time, or omit --time for the latest moment. Copied objects below feature level 8 have the times of their copying";
  throw new OperatingError("TimeOutsideWindow", `${problem}; ${remedy}`, { data: { timeMs, latestMs: 0 } });
}

async function findPlace(store: ObjectStore, search: Search, call: StoreCall | undefined): Promise<Found> {
  const { candidates, query } = search;
  const { table: name, timeMs: askedMs, clock } = query;
  if (askedMs !== undefined && clock === "store") return findByStore(store, search, call);
  if (askedMs !== undefined && clock === undefined) {
    // If the time is outside a table's windows, check whether a wrong clock is the cause, and report that instead.
    for (const { folder, windows } of candidates.toSorted((a, b) => b.table.id - a.table.id)) {
      if (covers(windows, askedMs)) break;
      const doubt = (await LogTimes.read(store, { folder, timeMs: askedMs }, call))?.findDoubt(name);
      if (doubt !== undefined) throw doubt;
    }
  }
  const chosen = choose(candidates, query);
  const { folder, log: newest } = chosen;
  const timeMs = askedMs ?? endOf(chosen);
  const start = await findCoveringLog(store, { folder, timeMs }, call);
  if (start === undefined || newest === undefined) {
    throw brokenMoment(timeMs, `the log object of that time in ${folder} is missing or damaged`);
  }
  const wanted = { folder, name, timeMs, start, newest, clock };
  return { chosen, place: await (askedMs === undefined ? placeAtLatest : placeAtTime)(store, wanted, call) };
}

/**
 * Guards against restoring another cluster's table by mistake.
 * Throws if the restoring cluster has its own archived table of that name.
 * A new cluster has archived nothing yet, so it may restore any cluster's table.
 */
function refuseForeign(
  moment: Moment,
  { tables, query }: { readonly tables: readonly CatalogTable[]; readonly query: MomentQuery },
): Moment {
  const { name, clusterId } = moment.table;
  const own = tables.find(({ table }) => table.clusterId === query.ownClusterId)?.table;
  const mistake = judgePlan({
    step: "recreate",
    effect: `fill table ${name} from the archive`,
    victim: { name, clusterId: own?.clusterId },
    source: { name: `table ${name} at that moment`, clusterId },
  });
  if (mistake === undefined) return moment;
  throw new OperatingError("AmbiguousTable", `${mistake.evidence}. ${mistake.remedy}`);
}

/**
 * Finds the archived table and the moment that the query selects.
 * @throws OperatingError TableNotInArchive, BackupNotFound, AmbiguousTable, TimeOutsideWindow, NothingRestorable, ClockWrong,
 * ArchiveDamaged, ArchiveTooNew, or an error of the store.
 */
export async function findMoment(store: ObjectStore, query: MomentQuery, call?: StoreCall): Promise<Moment> {
  const catalog = await readCatalog(store, { ...call, clusterId: query.clusterId });
  const tables = catalog.tables.filter(({ table }) => table.name === query.table);
  if (tables.length === 0) throw unknownTable(store, catalog, query.table);
  const check = (moment: Moment): Moment => refuseForeign(moment, { tables, query });
  if (query.backup !== undefined) return check(await findNamed(store, { name: query.backup, tables }, call));
  const candidates = await Array.fromAsync(
    readAhead(tables, SMALL_READS, async (one): Promise<Candidate> => {
      const newest = await readNewestLog(store, one.folder, call);
      return { ...one, ...newest, windows: newest.log?.header.windows ?? [] };
    }),
  );
  const { chosen, place } = await findPlace(store, { candidates, query }, call);
  const { table } = chosen;
  const others = query.timeMs === undefined ? candidates.filter((one) => one !== chosen) : [];
  const notes = [
    ...place.notes,
    ...others.map((one) =>
      endOf(one) > 0
        ? `an earlier table ${table.name} can be restored by its time: ${describe(one)}`
        : `warning: another table ${table.name} has no restorable moment, and may be newer: ${describe(one)}`,
    ),
    ...catalog.damage.map(({ message }) => message),
  ];
  return check({ ...place, table, notes });
}

/** Loads a moment that `findMoment` returned earlier. */
export async function momentAt(store: ObjectStore, place: FixedMoment, call?: StoreCall): Promise<Moment> {
  const table = await readTable(store, place.folder, call);
  if (table === undefined) throw missingObject(tableKey(place.folder));
  const { folder, timeMs, logKey, backup: name } = place;
  if (place.isCheckpoint) {
    const header = await readLogHeader(store, logKey, call);
    if (header === undefined) throw missingObject(logKey);
    return { ...place, ends: endsOfCheckpoint(header), table, notes: [] };
  }
  if (name === undefined) return { folder, timeMs, logKey, table, notes: [] };
  const backup = await readNamedBackup(store, namedBackupKey(table.clusterId, name), call);
  const saved = backup?.tables.find((one) => one.folder === folder && one.log === logKey);
  if (saved && backup?.timeMs === timeMs) return { ...placeOf(backup, saved), backup: name, table, notes: [] };
  const problem = `the backup ${name} of ${formatTime(timeMs)}, which the unfinished restore began with, was deleted`;
  throw new OperatingError("BackupNotFound", `${problem}; start over (docs/operations/restore-problems.md#start-over)`);
}
