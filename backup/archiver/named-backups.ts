/**
 * Makes the named backups that the manager requests. A named backup copies nothing: it is a document that says where a restore
 * ends. The document is stored once all objects that it needs were seen in the store.
 *
 * From feature level 4 on, the manager records the log positions. The backup either ends exactly there or fails.
 * Below level 4, the archiver chooses the earliest possible time that includes every write acknowledged before the request.
 */

import { setMaxListeners } from "node:events";
import { codeOf, messageOf } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import type { BackupProblem, NamedBackupState, WantedBackup } from "../../node/meta/api/backup-api.ts";
import type { BackupMoment } from "../../node/meta/api/backup-moment.ts";
import { packDocument, unpackDocument } from "../archive/container.ts";
import { namedBackupKey, tableFolder } from "../archive/names.ts";
import { type NamedBackup, namedBackupSchema } from "../archive/objects.ts";
import { type SizedTable, saveRecordedTable } from "./recorded-table.ts";
import { Retrier } from "./retrier.ts";
import type { TableArchiver } from "./table-archiver.ts";
import { type ArchiverContext, archiveLevel, problem, problemOf } from "./table-context.ts";

type Outcome = Omit<NamedBackupState, "id" | "name">;

interface Job {
  readonly wanted: WantedBackup;
  readonly retrier: Retrier;
  /** The tables that the running attempt covers. The attempt restarts when they change. */
  readonly tables: readonly TableArchiver[];
  readonly cancel: AbortController;
  /** The backup's time, if the archiver chooses it. Retries after a store failure keep the same time. */
  chosenMs?: Promise<number> | undefined;
  outcome?: Outcome | undefined;
}

export interface RunningTables {
  readonly archived: readonly TableArchiver[];
  /** The tables in `archived`, plus stopping tables that are still storing their last entries. */
  readonly all: readonly TableArchiver[];
}

export class NamedBackups {
  readonly #context: ArchiverContext;
  readonly #jobs = new Map<string, Job>();

  constructor(context: ArchiverContext) {
    this.#context = context;
  }

  get report(): NamedBackupState[] {
    return [...this.#jobs.values()].map((job) => {
      const { id, name } = job.wanted;
      return { id, name, ...(job.outcome ?? { state: "pending", problem: explainWait(job) }) };
    });
  }

  /** Starts a job for each new backup in `wanted`, and cancels the jobs of backups that are no longer wanted. */
  apply(wanted: readonly WantedBackup[], running: RunningTables): void {
    const ids = new Set(wanted.map(({ id }) => id));
    for (const [id, job] of this.#jobs) {
      if (ids.has(id)) continue;
      job.cancel.abort();
      this.#jobs.delete(id);
    }
    for (const one of wanted) {
      const known = this.#jobs.get(one.id);
      if (known?.outcome !== undefined) continue;
      const tables = this.#selectTables(one, running);
      if (known !== undefined && isSameWork(known, one, tables)) continue;
      known?.cancel.abort();
      const retrier = new Retrier(this.#context, { backup: one.name });
      const job: Job = { wanted: one, retrier, tables, cancel: new AbortController() };
      this.#jobs.set(one.id, job);
      const gone = known?.chosenMs && choosesTime(one) && known.tables.find((table) => !tables.includes(table));
      if (gone) {
        const text = `table ${gone.name} was deleted, or removed from spec.backup.tables, before the backup was stored`;
        job.outcome = { state: "failed", problem: problem("MomentLost", `${text}; restore to a time instead`) };
        continue;
      }
      const { signal } = job.cancel;
      setMaxListeners(0, signal);
      // The retrier rejects only when the job is cancelled.
      retrier.run(signal, () => this.#attempt(job)).catch(() => undefined);
    }
  }

  stop(): void {
    for (const job of this.#jobs.values()) job.cancel.abort();
  }

  #selectTables(wanted: WantedBackup, { archived, all }: RunningTables): TableArchiver[] {
    if (choosesTime(wanted)) return archived.filter(({ name }) => wanted.tables?.includes(name) ?? true);
    const folders = new Set(wanted.moment?.tables.map((table) => this.#folderOf(table)));
    return all.filter(({ folder }) => folders.has(folder));
  }

  #folderOf(table: BackupMoment["tables"][number]): string {
    return tableFolder(this.#context.topology().clusterId, table);
  }

  async #attempt(job: Job): Promise<void> {
    const { store, topology, logger } = this.#context;
    const { wanted, cancel } = job;
    const { signal } = cancel;
    const key = namedBackupKey(topology().clusterId, wanted.name);
    // Choose the time before the first call to the store, so that a store outage cannot postpone it.
    if (choosesTime(wanted) && findMissing(job) === undefined) job.chosenMs ??= chooseTime(job);
    job.chosenMs?.catch(() => undefined);
    job.outcome = await this.#find(key, job);
    if (job.outcome !== undefined) return;
    if (wanted.moment === undefined && wanted.timeMs !== undefined) {
      // This backup was completed earlier, but its document is gone.
      // Report a failure, because a new backup would have different data.
      const text = `${store.label} no longer has this backup; delete it, or correct the URL`;
      job.outcome = { state: "failed", problem: problem("BackupMissing", text) };
      return;
    }
    const made = wanted.moment
      ? await this.#reachPositions(job, wanted.moment)
      : job.chosenMs && (await reachTime(job, await job.chosenMs));
    if (made === undefined) return;
    // Look for the document again, because a second archiver may have stored it meanwhile.
    const outcome = (await this.#find(key, job)) ?? ("reason" in made ? { state: "failed", problem: made } : undefined);
    if (outcome === undefined) await store.put(key, packDocument(made, archiveLevel(this.#context)), { signal });
    const { timeMs, sizeBytes } = made as NamedBackup;
    job.outcome = outcome ?? { state: "ready", timeMs, sizeBytes };
    logger.info({ backup: wanted.name, state: job.outcome.state }, "named backup finished");
  }

  async #reachPositions(job: Job, { timeMs, tables }: BackupMoment): Promise<NamedBackup | BackupProblem> {
    const ended = new AbortController();
    const signal = AbortSignal.any([job.cancel.signal, ended.signal]);
    setMaxListeners(0, signal);
    const saving = tables.map((recorded) => {
      const archiver = job.tables.find(({ folder }) => folder === this.#folderOf(recorded));
      return saveRecordedTable(this.#context, { recorded, timeMs, archiver, signal });
    });
    try {
      return describeBackup(job, timeMs, await Promise.all(saving));
    } catch (error) {
      if (codeOf(error) !== "MomentLost") throw error;
      const remedy = "no later moment is taken in its place: create another backup, or restore to a time";
      return problem("MomentLost", `${messageOf(error)}; ${remedy}`);
    } finally {
      ended.abort();
    }
  }

  async #find(key: string, { wanted, cancel }: Job): Promise<Outcome | undefined> {
    const bytes = await this.#context.store.get(key, { signal: cancel.signal });
    if (bytes === undefined) return undefined;
    try {
      const { id, timeMs, sizeBytes } = unpackDocument(namedBackupSchema, { key, bytes });
      if (id === wanted.id) return { state: "ready", timeMs, sizeBytes };
      const taken = `the archive already has a backup named ${wanted.name}, of ${formatTime(timeMs)}`;
      const own = wanted.moment ? `. The requested moment was ${formatTime(wanted.moment.timeMs)}` : "";
      const remedy = `choose another name, or run \`pika backup delete ${wanted.name}\` first`;
      return { state: "failed", problem: problem("NameTaken", `${taken}; ${remedy}${own}`) };
    } catch (error) {
      if (codeOf(error) === undefined) throw error;
      return { state: "failed", problem: problemOf(error) };
    }
  }
}

function choosesTime({ moment, lacksMoment, timeMs }: WantedBackup): boolean {
  return moment === undefined && lacksMoment === undefined && timeMs === undefined;
}

function isSameWork(job: Job, wanted: WantedBackup, tables: readonly TableArchiver[]): boolean {
  if (job.wanted.timeMs !== wanted.timeMs || job.wanted.lacksMoment !== wanted.lacksMoment) return false;
  // Once the backup's time is chosen, a newly created table does not restart the job.
  const isEnough = job.chosenMs !== undefined || job.tables.length === tables.length;
  return isEnough && job.tables.every((table) => tables.includes(table));
}

function describeBackup({ wanted: { id, name } }: Job, timeMs: number, tables: readonly SizedTable[]): NamedBackup {
  const sizeBytes = tables.reduce((sum, table) => sum + table.sizeBytes, 0);
  return { id, name, timeMs, sizeBytes, tables: tables.map(({ saved }) => saved) };
}

async function chooseTime({ tables, cancel }: Job): Promise<number> {
  return Math.max(...(await Promise.all(tables.map((table) => table.findCurrentMs(cancel.signal)))));
}

/**
 * Waits until all tables are archived up to `chosenMs`, and returns the backup's document.
 * If that time lies in a gap or before the first base copy, it moves to the start of the next window.
 */
async function reachTime(job: Job, chosenMs: number): Promise<NamedBackup> {
  const { signal } = job.cancel;
  for (let timeMs = chosenMs; ; ) {
    const reached = await Promise.all(
      job.tables.map(async (table) => ({ table, ...(await table.reach(timeMs, signal)) })),
    );
    const fromMs = Math.max(...reached.map((one) => one.fromMs));
    if (fromMs > timeMs) {
      timeMs = fromMs;
      continue;
    }
    await Promise.all(reached.map(({ table, log }) => table.confirm({ timeMs, logKey: log.key }, signal)));
    const tables = reached.map(({ table: { name, folder }, log: { key, header } }) => ({
      saved: { name, folder, log: key },
      sizeBytes: header.slots.reduce((sum, { base }) => sum + base.storedBytes, header.logBytes),
    }));
    return describeBackup(job, timeMs, tables);
  }
}

/** Returns a message if the backup waits for a table that is not archived. */
function findMissing({ wanted, tables }: Job): string | undefined {
  if (!choosesTime(wanted)) return undefined;
  const name = wanted.tables?.find((one) => !tables.some((table) => table.name === one));
  if (name !== undefined) return `table ${name} is not archived`;
  return tables.length === 0 ? "no table is archived" : undefined;
}

function explainWait(job: Job): NamedBackupState["problem"] {
  const missing = findMissing(job);
  if (job.retrier.problem !== undefined) return job.retrier.problem;
  if (missing !== undefined) return problem("TableNotArchived", `${missing}; check spec.backup.tables`);
  for (const { report } of job.tables) {
    if (report.problem !== undefined)
      return problem(report.problem.reason, `table ${report.name}: ${report.problem.message}`);
    if (report.lastBaseCopyMs === undefined)
      return problem("BaseCopyRunning", `table ${report.name} has no base copy yet`);
  }
  return undefined;
}
