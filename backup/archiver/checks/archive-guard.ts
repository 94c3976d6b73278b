/**
 * Detects within minutes that objects have disappeared from the archive.
 * To keep the cost constant, it probes only one table and one named backup at a time.
 * Once it finds damage, it checks every table, because most causes, such as a lifecycle rule, affect all of them.
 */

import { delay } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import type { BackupReport, NamedBackupState } from "../../../node/meta/api/backup-api.ts";
import { Gate } from "../../../node/replication/gate.ts";
import { SpotCheck } from "../../archive/checks/spot-check.ts";
import { confirmMoment } from "../../archive/confirm-moment.ts";
import { placeOf } from "../../archive/core/named-place.ts";
import { orDamage, readNamedBackup } from "../../archive/documents.ts";
import { namedBackupKey } from "../../archive/names.ts";
import type { SavedTable } from "../../archive/objects.ts";
import { Retrier } from "../retrier.ts";
import { type ArchiverContext, problem, problemOf } from "../table-context.ts";
import { CheckRecord, type LostBackup } from "./check-record.ts";
import { PeriodicCheck } from "./periodic-check.ts";
import type { GuardContext, TableGuard } from "./table-guard.ts";

/**
 * How often the guard checks that one previously seen object (a "witness") still exists.
 * This costs 21,600 GETs a day, or fewer in a cluster with few tables.
 */
const WITNESS_MS = 4000;
const WITNESS_OF_TABLE_MS = 8000;
/** The interval between spot checks, each of one table and one named backup. That makes 4,320 LISTs and 14,400 GETs a day. */
const SPOT_CHECK_MS = 60_000;
const NEW_LOGS_MS = 30_000;
const POLL_MS = 200;
const PARALLEL_WALKS = 2;

export interface ArchiveGuardOptions {
  readonly retentionMs: number;
  /** How often the whole archive is read and checked. 0 disables the periodic check. */
  readonly verifyPeriodMs: number;
}

export interface ArchiveGuardDeps {
  readonly guards: () => readonly TableGuard[];
  readonly backups: () => readonly NamedBackupState[];
  /** Whether `backups` lists all named backups that the managers know. */
  readonly hasAllBackups: () => boolean;
}

export class ArchiveGuard {
  readonly shared: GuardContext;
  readonly #context: ArchiverContext;
  readonly #deps: ArchiveGuardDeps;
  readonly #periodic: PeriodicCheck;
  readonly #loading: Retrier;
  /**
   * The tables and backup ids that have had their initial check.
   * Both sets are cleared when damage is found, to check everything again.
   */
  #checked = new WeakSet<TableGuard>();
  #checkedBackups = new Set<string>();
  /**
   * The lost named backups that this process has verified, and need not check again.
   * Losses recorded by an earlier process are checked once more, because someone may have restored the objects.
   */
  readonly #confirmedLosses = new WeakSet<LostBackup>();
  #hasUnsavedLosses = false;
  #turn = 0;
  #spotRound = 0;
  #failureReason = "";

  constructor(options: ArchiveGuardOptions, context: ArchiverContext, deps: ArchiveGuardDeps) {
    const record = new CheckRecord(context);
    this.shared = { record, walks: new Gate(PARALLEL_WALKS), reportedMs: new Map(), retentionMs: options.retentionMs };
    this.#context = context;
    this.#deps = deps;
    this.#periodic = new PeriodicCheck(options.verifyPeriodMs, context, { record, guards: deps.guards });
    this.#loading = new Retrier(context, { during: "check of the archive" });
  }

  /** The checks' part of the archiver's report. A finished named backup is reported as failed if it has lost objects since. */
  get report(): Pick<BackupReport, "check" | "backups" | "problem"> {
    const { isLoaded, content } = this.shared.record;
    const lostIds = new Set(Object.values(content.damage).flatMap(({ lostBackups }) => lostBackups));
    const backups = this.#deps.backups().map((backup): NamedBackupState => {
      const { id, name, state } = backup;
      if (state !== "ready") return backup;
      if (!isLoaded) return { id, name, state: "pending" };
      const why = this.#findLoss(id)?.reason ?? (lostIds.has(id) ? "objects that it needs are missing or damaged" : "");
      const text = `${this.#context.store.label} can no longer restore this backup: ${why}; take a new one`;
      return why === "" ? backup : { id, name, state: "failed", problem: problem("BackupMissing", text) };
    });
    return { check: this.#periodic.report, backups, problem: this.#periodic.problem };
  }

  /** Runs the archive checks until the signal aborts. Rejects only with the signal's reason, or because of a bug. */
  async run(signal: AbortSignal): Promise<void> {
    // Wait for the first topology, which provides the cluster id and the tables.
    while (this.#deps.guards().length + this.#deps.backups().length === 0)
      await delay(this.#context.clock, POLL_MS, signal);
    await this.#loading.run(signal, () => this.shared.record.load(signal));
    await Promise.all([
      this.#periodic.run(signal),
      this.#repeat(WITNESS_MS, signal, () => this.#checkNext(signal)),
      this.#repeat(SPOT_CHECK_MS, signal, () => this.#checkNextSpots(signal)),
      this.#repeat(NEW_LOGS_MS, signal, async () => {
        for (const guard of this.#guards) this.#note(await guard.checkNewLogs(signal));
      }),
    ]);
  }

  get #guards(): TableGuard[] {
    return this.#deps.guards().filter(({ isStarted }) => isStarted);
  }

  get #readyBackups(): NamedBackupState[] {
    return this.#deps.backups().filter(({ state }) => state === "ready");
  }

  /** Runs `probe` repeatedly. Store errors are only logged, because the uploads already report a failing store. */
  async #repeat(pauseMs: number, signal: AbortSignal, probe: () => Promise<void>): Promise<void> {
    const { clock, logger } = this.#context;
    for (;;) {
      await delay(clock, pauseMs, signal);
      try {
        await probe();
      } catch (error) {
        signal.throwIfAborted();
        if (codeOf(error) === undefined) throw error;
        const { reason, message } = problemOf(error, "cannot probe the archive: ");
        if (reason !== this.#failureReason) logger.warn({ reason }, message);
        this.#failureReason = reason;
      }
    }
  }

  #note(isInOrder: boolean): void {
    if (isInOrder) return;
    this.#checked = new WeakSet();
    this.#checkedBackups = new Set();
  }

  async #checkNext(signal: AbortSignal): Promise<void> {
    const guards = this.#guards;
    for (const guard of guards) {
      if (this.#checked.has(guard)) continue;
      this.#checked.add(guard);
      await guard.checkSpots(signal);
    }
    const ready = this.#readyBackups;
    const ids = new Set(ready.map(({ id }) => id));
    const checked = this.#checkedBackups.intersection(ids);
    this.#checkedBackups = checked;
    for (const backup of ready) {
      if (checked.has(backup.id)) continue;
      checked.add(backup.id);
      await this.#checkBackup(backup, { round: 0, signal });
    }
    const places = Math.max(guards.length, WITNESS_OF_TABLE_MS / WITNESS_MS);
    const place = this.#turn % places;
    // Vary the kind of object that is probed, from table to table and from round to round.
    const kind = place + Math.floor(this.#turn++ / places);
    this.#note((await guards[place]?.checkWitness(kind, signal)) ?? true);
    await this.#saveLosses(signal);
  }

  async #checkNextSpots(signal: AbortSignal): Promise<void> {
    const round = this.#spotRound++;
    const guards = this.#guards;
    this.#forgetOldDamage();
    this.#note((await guards[round % guards.length]?.checkSpots(signal)) ?? true);
    const ready = this.#readyBackups;
    const backup = ready[round % ready.length];
    if (backup === undefined) return;
    this.#note(await this.#checkBackup(backup, { round: Math.floor(round / ready.length), signal }));
  }

  /** Checks a named backup's document, and one slot of one of its tables. Returns false if the check has found a new loss. */
  async #checkBackup(
    { id, name }: NamedBackupState,
    { round, signal }: { readonly round: number; readonly signal: AbortSignal },
  ): Promise<boolean> {
    const { store, topology } = this.#context;
    const loss = this.#findLoss(id);
    if (loss !== undefined && this.#confirmedLosses.has(loss)) return true;
    const noteLost = async (found: LostBackup): Promise<boolean> => {
      await this.#recordLoss(id, found, signal);
      return loss !== undefined;
    };
    const backup = await orDamage(readNamedBackup(store, namedBackupKey(topology().clusterId, name), { signal }));
    if (backup instanceof OperatingError || backup?.id !== id)
      return noteLost({ ...loss, reason: "its document is missing or damaged" });
    const isWhole = async (table: SavedTable): Promise<boolean> =>
      !((await orDamage(confirmMoment(store, placeOf(backup, table), { signal }))) instanceof OperatingError);
    const lossOf = ({ name, folder }: SavedTable) => ({ reason: `objects of table ${name} are missing`, folder });
    if (loss !== undefined) {
      const hit = backup.tables.find(({ folder }) => folder === loss.folder);
      if (hit !== undefined && !(await isWhole(hit))) return noteLost(lossOf(hit));
      await this.#recordLoss(id, undefined, signal);
    }
    const table = backup.tables[round % backup.tables.length];
    if (table === undefined) return true;
    const check = new SpotCheck(store, {
      folder: table.folder,
      round: Math.floor(round / backup.tables.length),
      signal,
    });
    const guard = this.#guards.find(({ folder }) => folder === table.folder);
    if (guard?.damage?.lostBackups.includes(id)) return true;
    if (guard === undefined) await check.checkDescription();
    await check.checkMoment(placeOf(backup, table));
    if (check.suspicions.length === 0) return true;
    if (guard !== undefined) return guard.suspect(check.suspicions);
    return (await isWhole(table)) || noteLost(lossOf(table));
  }

  #findLoss(id: string): LostBackup | undefined {
    return this.shared.record.content.lostBackups.find((loss) => loss.id === id);
  }

  /**
   * Records that the named backup `id` is lost, and saves the record.
   * @param found the cause of the loss. Pass undefined to clear an earlier loss, if the backup is restorable again.
   */
  async #recordLoss(id: string, found: LostBackup | undefined, signal: AbortSignal): Promise<void> {
    const { content } = this.shared.record;
    const added = found === undefined ? [] : [{ ...found, id }];
    for (const loss of added) this.#confirmedLosses.add(loss);
    content.lostBackups = [...content.lostBackups.filter((loss) => loss.id !== id), ...added];
    this.#hasUnsavedLosses = true;
    await this.#saveLosses(signal);
  }

  /** Saves the list of lost named backups if it has changed. After a failure, the next call tries again. */
  async #saveLosses(signal: AbortSignal): Promise<void> {
    if (!this.#hasUnsavedLosses) return;
    this.#hasUnsavedLosses = false;
    try {
      await this.shared.record.save(signal);
    } catch (error) {
      this.#hasUnsavedLosses = true;
      throw error;
    }
  }

  /** Forgets expired damage and deleted backups. The next save drops them from the store. */
  #forgetOldDamage(): void {
    const { record, retentionMs } = this.shared;
    const horizonMs = this.#context.clock.wallMs() - retentionMs;
    for (const [folder, { foundMs, lostBackups }] of Object.entries(record.content.damage)) {
      if (foundMs < horizonMs && lostBackups.length === 0) delete record.content.damage[folder];
    }
    if (!this.#deps.hasAllBackups()) return;
    const ids = new Set(this.#deps.backups().map(({ id }) => id));
    record.content.lostBackups = record.content.lostBackups.filter(({ id }) => ids.has(id));
  }
}
