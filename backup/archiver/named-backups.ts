/**
 * Makes the named backups that the manager requests. A named backup copies nothing: it is a document that says where a restore
 * ends. The document is stored once all objects that it needs were seen in the store.
 *
 * The manager records the log positions, and the archiver waits for them. The backup either ends exactly there or fails.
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
  outcome?: Outcome | undefined;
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

  /**
   * Starts a job for each new backup in `wanted`, and cancels the jobs of backups that are no longer wanted.
   * @param running the archived tables, plus stopping tables that are still storing their last entries.
   */
  apply(wanted: readonly WantedBackup[], running: readonly TableArchiver[]): void {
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
      const { signal } = job.cancel;
      setMaxListeners(0, signal);
      // The retrier rejects only when the job is cancelled.
      retrier.run(signal, () => this.#attempt(job)).catch(() => undefined);
    }
  }

  stop(): void {
    for (const job of this.#jobs.values()) job.cancel.abort();
  }

  #selectTables(wanted: WantedBackup, running: readonly TableArchiver[]): TableArchiver[] {
    const folders = new Set(wanted.moment?.tables.map((table) => this.#folderOf(table)));
    return running.filter(({ folder }) => folders.has(folder));
  }

  #folderOf(table: BackupMoment["tables"][number]): string {
    return tableFolder(this.#context.topology().clusterId, table);
  }

  async #attempt(job: Job): Promise<void> {
    const { store, topology, logger } = this.#context;
    const { wanted, cancel } = job;
    const { signal } = cancel;
    const key = namedBackupKey(topology().clusterId, wanted.name);
    job.outcome = await this.#find(key, job);
    if (job.outcome !== undefined) return;
    if (wanted.moment === undefined && wanted.timeMs !== undefined) {
      // This backup was completed earlier, but its document is gone.
      // Report a failure, because a new backup would have different data.
      const text = `${store.label} no longer has this backup; delete it, or correct the URL`;
      job.outcome = { state: "failed", problem: problem("BackupMissing", text) };
      return;
    }
    if (wanted.moment === undefined) return;
    const made = await this.#reachPositions(job, wanted.moment);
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

function isSameWork(job: Job, wanted: WantedBackup, tables: readonly TableArchiver[]): boolean {
  if (job.wanted.timeMs !== wanted.timeMs || (job.wanted.moment === undefined) !== (wanted.moment === undefined))
    return false;
  return job.tables.length === tables.length && job.tables.every((table) => tables.includes(table));
}

function describeBackup({ wanted: { id, name } }: Job, timeMs: number, tables: readonly SizedTable[]): NamedBackup {
  const sizeBytes = tables.reduce((sum, table) => sum + table.sizeBytes, 0);
  return { id, name, timeMs, sizeBytes, tables: tables.map(({ saved }) => saved) };
}

function explainWait(job: Job): NamedBackupState["problem"] {
  if (job.retrier.problem !== undefined) return job.retrier.problem;
  for (const { report } of job.tables) {
    if (report.problem !== undefined)
      return problem(report.problem.reason, `table ${report.name}: ${report.problem.message}`);
    if (report.lastBaseCopyMs === undefined)
      return problem("BaseCopyRunning", `table ${report.name} has no base copy yet`);
  }
  return undefined;
}
