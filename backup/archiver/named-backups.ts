/**
 * Makes the named backups that the manager asks for. A named backup copies nothing: it stores a moment that follows every
 * write acknowledged before the request, once all its tables can be restored to that moment.
 */

import { setMaxListeners } from "node:events";
import { codeOf } from "../../node/base/errors.ts";
import type { NamedBackupState, WantedBackup } from "../../node/meta/api/backup-api.ts";
import { packDocument, unpackDocument } from "../archive/container.ts";
import { namedBackupKey } from "../archive/names.ts";
import { type NamedBackup, namedBackupSchema } from "../archive/objects.ts";
import { Retrier } from "./retrier.ts";
import type { TableArchiver } from "./table-archiver.ts";
import { type ArchiverContext, archiveLevel, problem, problemOf } from "./table-context.ts";

type Outcome = Omit<NamedBackupState, "id" | "name">;

interface Job {
  readonly wanted: WantedBackup;
  readonly retrier: Retrier;
  /** What the running attempt works on. It begins again when these change. */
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

  /** Starts what is new in `wanted`, and forgets what is missing from it. */
  apply(wanted: readonly WantedBackup[], archived: readonly TableArchiver[]): void {
    const ids = new Set(wanted.map(({ id }) => id));
    for (const [id, job] of this.#jobs) {
      if (ids.has(id)) continue;
      job.cancel.abort();
      this.#jobs.delete(id);
    }
    for (const one of wanted) {
      const known = this.#jobs.get(one.id);
      if (known?.outcome !== undefined) continue;
      const tables = archived.filter(({ name }) => one.tables?.includes(name) ?? true);
      if (known?.tables.length === tables.length && tables.every((table) => known.tables.includes(table))) continue;
      known?.cancel.abort();
      const retrier = new Retrier(this.#context, { backup: one.name });
      const job: Job = { wanted: one, retrier, tables, cancel: new AbortController() };
      this.#jobs.set(one.id, job);
      const { signal } = job.cancel;
      setMaxListeners(0, signal);
      // It rejects only when it is cancelled.
      retrier.run(signal, () => this.#attempt(job)).catch(() => undefined);
    }
  }

  stop(): void {
    for (const job of this.#jobs.values()) job.cancel.abort();
  }

  async #attempt(job: Job): Promise<void> {
    const { store, topology, logger } = this.#context;
    const { wanted, cancel } = job;
    const key = namedBackupKey(topology().clusterId, wanted.name);
    const found = await this.#find(key, job);
    const lost = problem("BackupMissing", `${store.label} no longer has this backup; delete it, or correct the URL`);
    // One that was ready before stands for its old moment, so it is never taken again.
    job.outcome = found ?? (wanted.timeMs === undefined ? undefined : { state: "failed", problem: lost });
    if (job.outcome !== undefined || findMissing(job) !== undefined) return;
    const backup = await reachMoment(job);
    // A second archiver may have been faster.
    const outcome = await this.#find(key, job);
    if (outcome === undefined)
      await store.put(key, packDocument(backup, archiveLevel(this.#context)), { signal: cancel.signal });
    job.outcome = outcome ?? { state: "ready", timeMs: backup.timeMs, sizeBytes: backup.sizeBytes };
    logger.info({ backup: wanted.name, state: job.outcome.state }, "named backup finished");
  }

  async #find(key: string, { wanted, cancel }: Job): Promise<Outcome | undefined> {
    const bytes = await this.#context.store.get(key, { signal: cancel.signal });
    if (bytes === undefined) return undefined;
    try {
      const { id, timeMs, sizeBytes } = unpackDocument(namedBackupSchema, { key, bytes });
      if (id === wanted.id) return { state: "ready", timeMs, sizeBytes };
      const taken = `the archive already has a backup named ${wanted.name}, of ${new Date(timeMs).toISOString()}`;
      return { state: "failed", problem: problem("NameTaken", `${taken}; choose another name`) };
    } catch (error) {
      if (codeOf(error) === undefined) throw error;
      return { state: "failed", problem: problemOf(error) };
    }
  }
}

async function reachMoment({ wanted, tables, cancel: { signal } }: Job): Promise<NamedBackup> {
  let timeMs = Math.max(...(await Promise.all(tables.map((table) => table.findCurrentMs(signal)))));
  for (;;) {
    const reached = await Promise.all(tables.map(async (table) => ({ table, ...(await table.reach(timeMs, signal)) })));
    const fromMs = Math.max(...reached.map((one) => one.fromMs));
    if (fromMs > timeMs) {
      timeMs = fromMs;
      continue;
    }
    const sizes = reached.flatMap(({ log: { header } }) => [
      header.logBytes,
      ...header.slots.map(({ base }) => base.storedBytes),
    ]);
    return {
      id: wanted.id,
      name: wanted.name,
      timeMs,
      sizeBytes: sizes.reduce((sum, sizeBytes) => sum + sizeBytes, 0),
      tables: reached.map(({ table: { name, folder }, log }) => ({ name, folder, log: log.key })),
    };
  }
}

/** Says which table the backup waits for. */
function findMissing({ wanted, tables }: Job): string | undefined {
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
