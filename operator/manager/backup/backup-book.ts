/**
 * Keeps the latest reports of archivers and restores in memory. A newly elected manager has none, and gets them within seconds.
 * It also tracks whether the operator has sent this manager the list of held backups.
 * Until then the stored list is not trusted, because it is outdated if the metadata was restored.
 */

import type { Clock } from "../../../node/base/clock.ts";
import {
  ARCHIVE_DAMAGED,
  type BackupProblem,
  type BackupReport,
  type BackupReportReply,
  type BackupStatus,
  type NamedBackup,
  type NamedBackupState,
  type RestoreProgress,
  type RestoreStatus,
  type WantedBackup,
} from "../../../node/meta/api/backup-api.ts";
import type { ReplicaId, TableId } from "../../../node/meta/ids.ts";
import type { ClusterState, TableRecord } from "../core/cluster-state.ts";
import { recordArchives } from "./core/archive-record.ts";
import { describeBackup, levelOfArchivers, RESUME_MS, SILENT_MS } from "./core/backup-status.ts";
import { isDesiredCurrent, markTables, restoreStateOf } from "./core/marks.ts";
import { findBlocker, listBackups, settleBackups } from "./core/named-backups.ts";

/** An archiver counts as stopped once its last report is this much older than the latest report of another archiver. */
const LIVE_MS = 5000;
const MAX_ARCHIVERS = 8;

interface Archiver {
  readonly report: BackupReport;
  readonly backups: ReadonlyMap<string, NamedBackupState>;
  readonly released: ReadonlySet<ReplicaId>;
  /** When the archiver's first report arrived, on the monotonic clock. */
  readonly firstMs: number;
  readonly lastMs: number;
}

export class BackupBook {
  /** The bytes that all archivers have uploaded since this manager was elected. */
  uploadedBytes = 0;
  /** For each named backup whose log positions have not been recorded yet, the reason for the delay. Keyed by backup id. */
  readonly momentWaits = new Map<string, BackupProblem>();
  readonly #clock: Clock;
  /** The known archivers, ordered by their last report, newest first. */
  #archivers: Archiver[] = [];
  /**
   * `sinceMs` is when this manager began to expect archiver reports.
   * `isInherited` is true if backup was already enabled before this manager was elected.
   */
  #expected: { readonly sinceMs: number; readonly isInherited: boolean } | undefined;
  /**
   * For each table, the latest restorable time that an archiver has reported.
   * A newly started archiver checks the archive against these times.
   */
  #reported = { url: "", untilMs: new Map<TableId, number>() };
  /** For each table, the monotonic time at which the current unbroken series of archiver reports began. */
  readonly #reportedSinceMs = new Map<TableId, number>();
  /** For each table, the monotonic time at which a report last extended its restorable window. */
  readonly #grownMs = new Map<TableId, number>();
  #hasState = false;
  #isHeldDeclared = false;
  readonly #restores = new Map<TableId, { readonly progress: RestoreProgress; readonly reportedMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Called with each committed state. Notes whether an archiver is expected, and drops the reports that no longer apply. */
  follow(state: ClusterState): void {
    if (state.settings.desired?.spec.backup === undefined) {
      this.#expected = undefined;
      this.#archivers = [];
      this.#reported.untilMs.clear();
    } else this.#expected ??= { sinceMs: this.#clock.monotonicMs(), isInherited: !this.#hasState };
    this.#hasState = true;
    for (const id of this.#reportedSinceMs.keys())
      if (!state.tables.get(id)?.table.isArchived) this.#reportedSinceMs.delete(id);
    for (const id of this.#grownMs.keys()) if (!state.tables.get(id)?.table.isArchived) this.#grownMs.delete(id);
    const { untilMs } = this.#reported;
    for (const id of untilMs.keys()) if (!state.tables.get(id)?.table.isArchived) untilMs.delete(id);
    for (const id of this.#restores.keys()) if (!state.tables.get(id)?.table.isRestoring) this.#restores.delete(id);
  }

  /** Updates the tables' marks and what is known of their archives, and records the named backups that have finished. */
  plan(state: ClusterState): ClusterState {
    const running = this.#running;
    // Follow only one archiver. Two with different URLs would otherwise rewrite the records at each pass.
    const recorded = recordArchives(markTables(state), running.toSorted(byStart)[0]?.report);
    return settleBackups(recorded, (id) => findReported(running, id), Math.round(this.#clock.wallMs()));
  }

  noteReport(report: BackupReport, state: ClusterState): BackupReportReply {
    const nowMs = this.#clock.monotonicMs();
    if (this.#running.length === 0) this.#reportedSinceMs.clear();
    for (const { id } of report.tables)
      if (state.tables.get(id)?.table.isArchived) this.#reportedSinceMs.getOrInsert(id, nowMs);
    const before = this.#archivers.find((one) => one.report.run === report.run);
    if (before) this.uploadedBytes += Math.max(0, report.uploadedBytes - before.report.uploadedBytes);
    const backups = new Map(report.backups.map((backup) => [backup.id, backup]));
    const others = this.#archivers.filter((one) => one !== before && nowMs - one.lastMs < SILENT_MS);
    const released = new Set(report.releasedReplicas);
    const archiver = { report, backups, released, firstMs: before?.firstMs ?? nowMs, lastMs: nowMs };
    if (this.#expected !== undefined) this.#archivers = [archiver, ...others].slice(0, MAX_ARCHIVERS);
    const wanted = listBackups(state)
      .filter((one) => one.isHeld || one.state !== "failed")
      .map(
        ({ id, name, tables, isHeld, timeMs, moment }): WantedBackup => ({ id, name, tables, isHeld, timeMs, moment }),
      );
    // The archiver deletes old data only if the reply has `wanted`, the complete list of backups to keep.
    // Send that only while backup is enabled and the held backups are known. An archiver that still runs after `spec.backup` was
    // removed would otherwise delete the backups that were held until then.
    const mayPrune = this.#expected !== undefined && this.isHeldKnown(state);
    this.#noteWindows(report);
    const reported = report.tables.length === 0 ? this.#listReported(report.url, state) : [];
    return {
      epoch: state.epoch,
      ...(mayPrune ? { wanted } : { wantedSoFar: wanted }),
      ...(reported.length > 0 && { reported }),
    };
  }

  #noteWindows({ url, tables }: BackupReport): void {
    if (url !== this.#reported.url) this.#reported = { url, untilMs: new Map() };
    const known = this.#reported.untilMs;
    for (const { id, windows, problem } of tables) {
      const last = windows.at(-1);
      if (last !== undefined && last.untilMs > (known.get(id) ?? 0)) this.#grownMs.set(id, this.#clock.monotonicMs());
      if (last !== undefined) known.set(id, last.untilMs);
      else if (problem?.reason === ARCHIVE_DAMAGED) known.delete(id);
    }
  }

  /** Lists the moment that a new archiver must find for each table. The stored one is older, but outlasts this manager. */
  #listReported(url: string, { tables }: ClusterState): NonNullable<BackupReportReply["reported"]> {
    return [...tables].flatMap(([id, { archive }]) => {
      const stored = archive?.url === url ? archive : undefined;
      const untilMs = stored?.isLost ? stored.untilMs : (this.#reported.untilMs.get(id) ?? stored?.untilMs);
      return untilMs ? { id, untilMs } : [];
    });
  }

  /** The highest feature level that all running archivers support. If none is running, the last one that reported decides. */
  get archiverLevel(): number {
    return levelOfArchivers([...this.#running, ...this.#archivers.slice(0, 1)].map(({ report }) => report));
  }

  /**
   * Returns undefined if the archive does not need the log of this replica, which a move is about to remove.
   * Otherwise returns how long the table's archive has not grown, so that the caller can give up on a broken archiver.
   */
  findStallMs(table: TableId, replica: ReplicaId): number | undefined {
    // A table that never had a window has nothing to lose. A newly elected manager cannot know that, and counts from its election.
    const grownMs = this.#grownMs.get(table) ?? (this.#expected?.isInherited ? this.#expected.sinceMs : undefined);
    if (grownMs === undefined || this.#running.some(({ released }) => released.has(replica))) return undefined;
    return this.#clock.monotonicMs() - grownMs;
  }

  noteHeldDeclared(): void {
    this.#isHeldDeclared = true;
  }

  isHeldKnown(state: ClusterState): boolean {
    return isDesiredCurrent(state) && (this.#isHeldDeclared || !state.settings.desired?.spec.backup?.expectsHeld);
  }

  status(state: ClusterState): BackupStatus | undefined {
    const nowMs = this.#clock.monotonicMs();
    const running = this.#running;
    return describeBackup(state, {
      // Sort the archivers by start time. In the order of their last reports, the status would flip between two of them.
      live: running.toSorted((a, b) => b.firstMs - a.firstMs).map(({ report }) => report),
      former: this.#archivers.filter((one) => !running.includes(one)).map(({ report }) => report),
      silentMs: nowMs - (this.#archivers[0]?.lastMs ?? this.#expected?.sinceMs ?? nowMs),
      isInherited: this.#expected?.isInherited ?? false,
      isHeldKnown: this.isHeldKnown(state),
      resuming: new Set(
        running.length === 0
          ? []
          : [...this.#reportedSinceMs].flatMap(([id, sinceMs]) => (nowMs - sinceMs < RESUME_MS ? id : [])),
      ),
      nowMs: this.#clock.wallMs(),
    });
  }

  /**
   * Lists the named backups, with the blocker of each pending backup.
   * A ready backup that the archive has lost is shown as failed.
   */
  listBackups(state: ClusterState): NamedBackup[] {
    const running = this.#running;
    const status = this.status(state);
    const general = status?.health === "unknown" ? undefined : status?.problem;
    return listBackups(state).map(({ moment, ...backup }) => {
      const reported = findReported(running, backup.id);
      if (backup.state === "ready" && reported?.state === "failed")
        return { ...backup, state: "failed", problem: reported.problem };
      if (backup.state !== "pending") return backup;
      const blocker = moment ? undefined : (findBlocker(state, backup) ?? this.momentWaits.get(backup.id));
      const problem = blocker ?? reported?.problem ?? general;
      return problem === undefined ? backup : { ...backup, problem };
    });
  }

  noteRestore({ table }: TableRecord, progress: RestoreProgress): void {
    if (table.isRestoring) this.#restores.set(table.id, { progress, reportedMs: Math.round(this.#clock.wallMs()) });
  }

  restoreOf(record: TableRecord): RestoreStatus | undefined {
    const state = restoreStateOf(record);
    if (state === "none") return undefined;
    const { progress, reportedMs } = this.#restores.get(record.table.id) ?? record.restore ?? {};
    const finishedMs = state === "restored" ? record.restore?.finishedMs : undefined;
    return { state, ...(progress && { progress, reportedMs }), ...(finishedMs !== undefined && { finishedMs }) };
  }

  /**
   * The archivers that are running now: the one that reported last, and any others that report alongside it.
   * An archiver that has been silent since that one's first report is taken to have been replaced.
   */
  get #running(): Archiver[] {
    const [latest] = this.#archivers;
    if (latest === undefined || this.#clock.monotonicMs() - latest.lastMs >= SILENT_MS) return [];
    return this.#archivers.filter(
      (one) => one === latest || (one.lastMs > latest.firstMs && latest.lastMs - one.lastMs < LIVE_MS),
    );
  }
}

function byStart(a: Archiver, b: Archiver): number {
  return a.firstMs - b.firstMs;
}

/**
 * Merges the archivers' reports on a named backup. The backup is ready if any archiver reports it as ready.
 * It counts as failed only if no archiver is still working on it.
 */
function findReported(archivers: readonly Archiver[], id: string): NamedBackupState | undefined {
  const states = archivers.flatMap(({ backups }) => backups.get(id) ?? []);
  return states.find(({ state }) => state === "ready") ?? states.find(({ state }) => state === "pending") ?? states[0];
}
