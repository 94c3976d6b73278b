/**
 * Reads the archived tables once in each period (`verifyPeriodHours`), and reports suspected damage to each table's TableGuard.
 * The reads are spread over half of the period. The progress is saved, so a new archiver resumes where the last one stopped.
 */

import { delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { BackupCheck, BackupProblem } from "../../../node/meta/api/backup-api.ts";
import { scanObjects } from "../../archive/checks/object-scan.ts";
import type { Suspicion } from "../../archive/checks/spot-check.ts";
import { type Spans, unite } from "../../archive/core/spans.ts";
import { orDamage, readTable } from "../../archive/documents.ts";
import { Retrier } from "../retrier.ts";
import type { ArchiverContext } from "../table-context.ts";
import type { CheckPass, CheckRecord } from "./check-record.ts";
import { readBackupsOf, type TableGuard } from "./table-guard.ts";
import { MAX_BYTES_PER_SECOND, REQUEST_BYTES, ThrottledStore } from "./throttled-store.ts";

/** The lowest read rate, so that a small archive is checked in seconds instead of days. */
const MIN_BYTES_PER_SECOND = 2 * 1024 * 1024;
/**
 * The check saves its progress at intervals of this fraction of the process's uptime.
 * A young process thus saves often, so an archiver that keeps restarting repeats little work.
 */
const SAVE_SHARE = 0.25;
const MIN_SAVE_MS = 1000;
const MAX_SAVE_MS = 300_000;
const MAX_PENDING_SUSPICIONS = 100;
const POLL_MS = 5000;

export interface PeriodicCheckDeps {
  readonly record: CheckRecord;
  readonly guards: () => readonly TableGuard[];
}

export class PeriodicCheck {
  readonly #periodMs: number;
  readonly #context: ArchiverContext;
  readonly #deps: PeriodicCheckDeps;
  readonly #store: ThrottledStore;
  readonly #retrier: Retrier;
  /** `#createdMs` and `#savedMs` are monotonic times. */
  readonly #createdMs: number;
  #savedMs = 0;

  /** @param periodMs 0 disables the periodic check. */
  constructor(periodMs: number, context: ArchiverContext, deps: PeriodicCheckDeps) {
    this.#periodMs = periodMs;
    this.#context = context;
    this.#deps = deps;
    this.#createdMs = context.clock.monotonicMs();
    this.#store = new ThrottledStore(context);
    this.#retrier = new Retrier(context, { during: "check of the archive" });
  }

  get problem(): BackupProblem | undefined {
    return this.#retrier.problem;
  }

  get report(): BackupCheck | undefined {
    const { check } = this.#deps.record.content;
    // No check runs while no table is archived, so none can be overdue.
    if (check === undefined || this.#periodMs === 0 || this.#deps.guards().length === 0) return undefined;
    const { enabledMs, last, running } = check;
    return {
      deadlineMs: (last?.finishedMs ?? enabledMs) + 2 * this.#periodMs,
      ...(last && { last: { timeMs: last.finishedMs, result: last.isIntact ? "Passed" : "Failed" } }),
      ...(running && { runningSinceMs: running.startedMs }),
    };
  }

  /** Runs the periodic check. The check record must be loaded first. Rejects only with the signal's reason. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    const { record } = this.#deps;
    if (this.#periodMs > 0 !== (record.content.check !== undefined)) {
      record.content.check = this.#periodMs > 0 ? { enabledMs: Math.round(clock.wallMs()) } : undefined;
      await this.#retrier.run(signal, () => this.#save(signal));
    }
    while (this.#periodMs > 0) {
      await this.#retrier.run(signal, () => this.#checkIfDue(signal));
      await delay(clock, POLL_MS, signal);
    }
  }

  async #checkIfDue(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#context;
    const { record, guards } = this.#deps;
    const { check } = record.content;
    const nowMs = Math.round(clock.wallMs());
    // Use the absolute difference, because a wrong clock may have put the last start in the future.
    const isDue = Math.abs(nowMs - (check?.last?.startedMs ?? 0)) >= this.#periodMs;
    const isReady = guards().every(({ isStarted }) => isStarted) && guards().some(({ windows }) => windows.length > 0);
    if (check === undefined || !isReady || !(isDue || check.running)) return;
    check.running ??= { startedMs: nowMs, tables: {} };
    const pass = check.running;
    this.#savedMs = clock.monotonicMs();
    for (const guard of guards()) await this.#measure(pass, guard, signal);
    const costBytes = Object.values(pass.tables).reduce((sum, table) => sum + table.costBytes, 0);
    const evenRate = costBytes / (this.#periodMs / 2 / 1000);
    this.#store.bytesPerSecond = Math.min(MAX_BYTES_PER_SECOND, Math.max(MIN_BYTES_PER_SECOND, evenRate));
    for (const guard of guards()) await this.#scan(pass, guard, signal);
    const { startedMs } = pass;
    const finishedMs = Math.round(clock.wallMs());
    const damage = Object.values(record.content.damage);
    const isIntact = !damage.some(({ foundMs }) => startedMs <= foundMs && foundMs <= finishedMs);
    check.last = { startedMs, finishedMs, isIntact };
    check.running = undefined;
    logger.info({ isIntact }, "checked the archive");
    await this.#retrier.run(signal, () => this.#save(signal));
  }

  async #measure(pass: CheckPass, { folder, newestKey }: TableGuard, signal: AbortSignal): Promise<void> {
    if (folder in pass.tables || newestKey === undefined) return;
    let costBytes = 0;
    for await (const { sizeBytes } of this.#store.list(folder, { signal })) costBytes += REQUEST_BYTES + sizeBytes;
    pass.tables[folder] = { costBytes, lastKey: newestKey, after: "", isDone: false };
    if (this.#isSaveDue) await this.#save(signal);
  }

  async #scan(pass: CheckPass, guard: TableGuard, signal: AbortSignal): Promise<void> {
    const { folder } = guard;
    const progress = pass.tables[folder];
    if (progress === undefined || progress.isDone) return;
    const pending: Suspicion[] = [];
    // Advance the scan position only after the guard has examined all suspicions up to that position.
    const advance = async (after: string): Promise<void> => {
      if (pending.length > 0) await guard.examine(pending.splice(0));
      signal.throwIfAborted();
      progress.after = after;
    };
    await guard.checkSpots(signal);
    const table = await orDamage(readTable(this.#store, folder, { signal }));
    if (table === undefined || table instanceof OperatingError) {
      throw new OperatingError("ArchiveDamaged", `the check waits for table.json of ${folder} to be stored again`);
    }
    const backups = await readBackupsOf(this.#store, table.clusterId, { signal });
    const named: Spans = backups
      .filter(
        ({ id, tables }) => tables.some((one) => one.folder === folder) && !guard.damage?.lostBackups.includes(id),
      )
      .map(({ timeMs }) => ({ fromMs: timeMs, untilMs: timeMs }));
    const promised = () => unite(guard.windows, named);
    for await (const { key, suspicion } of scanObjects(this.#store, { folder, table, ...progress, promised, signal })) {
      // Stop scanning if the table is no longer archived. Retention will delete its objects.
      if (!guard.isRunning) return;
      if (suspicion !== undefined) pending.push(suspicion);
      if (!this.#isSaveDue && pending.length < MAX_PENDING_SUSPICIONS) continue;
      await advance(key);
      await this.#save(signal);
    }
    await advance(progress.lastKey);
    progress.isDone = true;
  }

  get #isSaveDue(): boolean {
    const waitMs = Math.min(MAX_SAVE_MS, Math.max(MIN_SAVE_MS, SAVE_SHARE * (this.#savedMs - this.#createdMs)));
    return this.#context.clock.monotonicMs() - this.#savedMs >= waitMs;
  }

  async #save(signal: AbortSignal): Promise<void> {
    await this.#deps.record.save(signal);
    this.#savedMs = this.#context.clock.monotonicMs();
  }
}
