/**
 * Computes the backup status from the desired state and the archivers' reports. Pure.
 * If two archivers write the same archive, each table's status comes from the archiver that is further ahead.
 */

import { pluralize } from "../../../../node/base/text/count-of.ts";
import { formatTime } from "../../../../node/base/text/format-time.ts";
import { listSome } from "../../../../node/base/text/list-some.ts";
import {
  ARCHIVE_DAMAGED,
  ARCHIVE_LOST,
  type BackupProblem,
  type BackupReport,
  type BackupStatus,
  IDLE_SEAL_MS,
  MAX_PROBLEM_LENGTH,
  type RestorableWindow,
  type TableBackup,
} from "../../../../node/meta/api/backup-api.ts";
import type { TableId } from "../../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { MAX_ARCHIVE_LEAD_MS } from "../../../../node/meta/reports/clock-report.ts";
import type { ClusterState, TableRecord } from "../../core/cluster-state.ts";
import { describeArchiveLoss, listLostArchives } from "./archive-record.ts";

/** An archiver counts as silent after this long without a report. The time is long enough for an archiver to restart. */
export const SILENT_MS = 30_000;
/** How long the first archiver may take to start, which can include the pull of an image. */
export const FIRST_REPORT_MS = 5 * 60 * 1000;
/** A table's backup counts as lagging when its newest restorable moment is this old. */
export const BEHIND_MS = IDLE_SEAL_MS + 90_000;
/**
 * When a suspended cluster resumes, its pods start in any order, so the backup is not reported as failing at once.
 * The archiver gets this long to report to the new manager, and then this long again to catch up.
 */
export const RESUME_MS = 120_000;
/** The backup problems that are normal right after a suspended cluster resumes. */
const RESUME_REASONS: ReadonlySet<string> = new Set(["ArchiveBehind", "FallingBehind", "LeaderUnreachable"]);
/** A table counts as archived from its start if it became restorable within this time after it began to accept writes. */
const YOUNG_MS = 10 * 60 * 1000;
const MAX_NOTES = 20;
const MAX_LISTED_NAMES = 5;

export interface BackupView {
  /** The last report of each archiver that runs now. */
  readonly live: readonly BackupReport[];
  /** The last reports of archivers that have stopped. The status shows their restorable windows while a new archiver starts. */
  readonly former: readonly BackupReport[];
  /** The time since the last archiver report or, if there was none, since this manager began to expect reports. */
  readonly silentMs: number;
  /** Whether backup was already enabled when this manager was elected, so that an archiver may already be running. */
  readonly isInherited: boolean;
  readonly isHeldKnown: boolean;
  /** The tables on which the archiver began or resumed reporting less than RESUME_MS ago. Their archives may still be behind. */
  readonly resuming: ReadonlySet<TableId>;
  /** Milliseconds since 1970. */
  readonly nowMs: number;
}

interface Finding extends BackupProblem {
  readonly health: BackupStatus["health"];
}

/** Returns the backup status, or undefined if the cluster's spec does not enable backup. */
export function describeBackup(state: ClusterState, view: BackupView): BackupStatus | undefined {
  if (state.settings.desired?.spec.backup === undefined) return undefined;
  const reports = [...view.live, ...view.former];
  const merged = mergeTables(state, view);
  const catchingUp = merged.filter(
    ({ id, problem }) => view.resuming.has(id) && RESUME_REASONS.has(problem?.reason ?? ""),
  );
  const tables = merged.map((table) => (catchingUp.includes(table) ? { ...table, problem: undefined } : table));
  const findings = [...listFindings(state, tables, view), ...describeCatchingUp(catchingUp)];
  const [worst] = findings;
  const copies = tables.flatMap((table) => table.lastBaseCopyMs ?? []);
  const damageTimes = tables.flatMap((table) => table.damage?.foundMs ?? []);
  // `check` is the result of the last integrity check of the archive.
  // A new archiver omits it until it has loaded the stored result, so fall back to the previous archiver's report.
  const check = reports.find((report) => report.url === reports[0]?.url && report.check)?.check;
  return {
    health: worst?.health ?? "healthy",
    ...(worst && { problem: { reason: worst.reason, message: worst.message.slice(0, MAX_PROBLEM_LENGTH) } }),
    ...(reports[0] && { url: reports[0].url, reportedMs: Math.max(0, Math.round(view.nowMs - view.silentMs)) }),
    ...findCommonWindow(state, tables),
    ...(copies.length > 0 && { lastBaseCopyMs: Math.min(...copies) }),
    ...(check && { check }),
    ...(damageTimes.length > 0 && { lastDamageMs: Math.max(...damageTimes) }),
    archiverCount: view.live.length,
    tables,
    notes: [...findings.map(({ message }) => message), ...listRemarks(state, tables, view)].slice(0, MAX_NOTES),
  };
}

/** The highest feature level that this manager and all these archivers know. */
export function levelOfArchivers(reports: readonly BackupReport[]): number {
  return Math.min(MAX_FEATURE_LEVEL, ...reports.map(({ maxFeatureLevel }) => maxFeatureLevel));
}

/** Returns the gaps between a table's restorable windows, oldest first. The table cannot be restored to a time in a gap. */
export function listLostSpans({ windows }: TableBackup): RestorableWindow[] {
  return windows.slice(1).map((next, i) => ({ fromMs: windows[i]?.untilMs ?? 0, untilMs: next.fromMs }));
}

export function describeLostSpan(table: string, { fromMs, untilMs }: RestorableWindow): string {
  return `table ${table} cannot be restored to a moment between ${formatTime(fromMs)} and ${formatTime(untilMs)}, because the archive lacks that part of its log`;
}

function untilOf(table: TableBackup | undefined): number {
  return table?.windows.at(-1)?.untilMs ?? 0;
}

/** Picks, for each table, the report with the newest window. A tie goes to a report without a problem. */
function pickNewest(reports: readonly BackupReport[]): Map<TableId, TableBackup> {
  const picked = new Map<TableId, TableBackup>();
  for (const table of reports.flatMap((report) => report.tables)) {
    const rival = picked.get(table.id);
    const isTied = untilOf(table) === untilOf(rival);
    if (rival === undefined || (isTied ? rival.problem !== undefined : untilOf(table) > untilOf(rival)))
      picked.set(table.id, table);
  }
  return picked;
}

function mergeTables(state: ClusterState, { live, former, nowMs }: BackupView): TableBackup[] {
  const { url } = live[0] ?? former[0] ?? {};
  const current = pickNewest(live);
  const earlier = pickNewest(former.filter((report) => report.url === url));
  const archived = [...state.tables.values()].map(({ table }) => table).filter((table) => table.isArchived);
  return archived
    .toSorted((a, b) => a.id - b.id)
    .map(({ id, name }) => {
      // A new archiver reports no windows at first, so show those of the previous archiver meanwhile.
      // Do not do so if the new archiver has found the archive damaged, because those windows may no longer be restorable.
      const isKnown = current.get(id)?.windows.length || current.get(id)?.problem?.reason === ARCHIVE_DAMAGED;
      const { windows = [], lastBaseCopyMs } = (isKnown ? current : earlier).get(id) ?? {};
      const damage = current.get(id)?.damage ?? earlier.get(id)?.damage;
      const { copy, problem = findLag(windows, nowMs) } = current.get(id) ?? {};
      const copied = lastBaseCopyMs === undefined ? {} : { lastBaseCopyMs };
      return {
        id,
        name,
        windows,
        ...copied,
        ...(copy && { copy }),
        ...(problem && { problem }),
        ...(damage && { damage }),
      };
    });
}

function findLag(windows: readonly RestorableWindow[], nowMs: number): BackupProblem | undefined {
  const untilMs = windows.at(-1)?.untilMs;
  if (untilMs === undefined) return undefined;
  if (untilMs - nowMs > MAX_ARCHIVE_LEAD_MS) {
    const message =
      "its window ends in the future, so a node's clock is or was ahead, or the manager's is behind; check NTP. A restore to a time may be refused meanwhile, but named backups and the latest moment work";
    return { reason: "ClockWrong", message };
  }
  if (nowMs - untilMs < BEHIND_MS) return undefined;
  const message = `the newest restorable moment is ${formatTime(untilMs)}; check the archiver's log, its CPU, the speed of the store, and the clocks of the nodes and the manager`;
  return { reason: "ArchiveBehind", message };
}

/**
 * Lists the backup's problems, most urgent first.
 * The messages end up in a Kubernetes condition. They must stay the same while their cause lasts, or the condition would be
 * rewritten every second.
 */
function listFindings(state: ClusterState, tables: readonly TableBackup[], view: BackupView): Finding[] {
  const silence = findSilence(view);
  const unknown = findUnknownTables(state);
  const lost = findLostArchives(state);
  if (silence?.health === "failing") return [silence, ...lost, ...unknown];
  if (silence !== undefined) return [...lost, ...unknown, silence];
  const shared = view.live.every((report) => report.problem) ? view.live[0]?.problem : undefined;
  const ofTables = tables.flatMap(({ name, problem }) =>
    problem ? { reason: problem.reason, message: `table ${name}: ${problem.message}` } : [],
  );
  const reported = [...(shared ? [shared] : []), ...ofTables].map((one): Finding => ({ health: "failing", ...one }));
  // A loss can last for days, so it must not hide a fault that stops the archiving. Damage is usually that same loss.
  const isDamage = ({ reason }: Finding) => reason === ARCHIVE_DAMAGED;
  const failures =
    lost.length === 0 ? reported : [...reported.filter((one) => !isDamage(one)), ...lost, ...reported.filter(isDamage)];
  const uncopied = tables.filter(({ windows }) => windows.length === 0).map(({ name }) => name);
  if (uncopied.length === 0) return [...failures, ...unknown];
  const message = `the first base copy of ${listNames(uncopied)} is not complete yet`;
  return [...failures, ...unknown, { health: "starting", reason: "FirstBaseCopy", message }];
}

function findLostArchives(state: ClusterState): Finding[] {
  const lost = listLostArchives(state);
  if (lost.length === 0) return [];
  const message = describeArchiveLoss(lost, listNames(lost.map(({ table }) => table.name)));
  return [{ health: "failing", reason: ARCHIVE_LOST, message }];
}

function describeCatchingUp(tables: readonly TableBackup[]): Finding[] {
  if (tables.length === 0) return [];
  const message = `the archiver is catching up with ${listNames(tables.map(({ name }) => name))} after a pause`;
  return [{ health: "starting", reason: "CatchingUp", message }];
}

function findSilence({ live, former, silentMs, isInherited }: BackupView): Finding | undefined {
  const isHeard = live.length + former.length > 0;
  if (silentMs >= (isHeard ? SILENT_MS : isInherited ? RESUME_MS : FIRST_REPORT_MS)) {
    const message = "no archiver reports to the manager: check that `pika backup run` is running, and read its log";
    return { health: "failing", reason: "ArchiverSilent", message };
  }
  if (isHeard) return undefined;
  return isInherited
    ? {
        health: "unknown",
        reason: "ManagerSettling",
        message: "this manager was just elected, and waits for the archiver's report",
      }
    : { health: "starting", reason: "WaitingForArchiver", message: "the archiver has not reported yet" };
}

function findUnknownTables(state: ClusterState): Finding[] {
  const names = new Set(state.tables.values().map(({ table }) => table.name));
  const unknown = (state.settings.desired?.spec.backup?.tables ?? []).filter((name) => !names.has(name));
  if (unknown.length === 0) return [];
  const message = `spec.backup.tables names ${listNames(unknown)}, which the cluster does not have: correct the list or create the table`;
  return [{ health: "failing", reason: "UnknownTable", message }];
}

function listNames(names: readonly string[]): string {
  return `${pluralize(names.length, "table")} ${listSome(names, { max: MAX_LISTED_NAMES })}`;
}

/** Lists notes for the user that do not affect the backup's health. */
function listRemarks(state: ClusterState, tables: readonly TableBackup[], { live, isHeldKnown }: BackupView): string[] {
  const remarks: string[] = [];
  if (live.length > 1) {
    const urls = [...new Set(live.map(({ url }) => url))].join(" and ");
    remarks.push(`${live.length} archivers are writing to ${urls}; one is enough`);
    const failing = live.flatMap(({ problem }) => problem ?? []);
    if (failing.length < live.length) remarks.push(...failing.map(({ message }) => `one archiver fails: ${message}`));
  }
  const level = levelOfArchivers(live);
  const { featureLevel } = state.settings;
  if (level < featureLevel) remarks.push(`an archiver is too old for feature level ${featureLevel}: upgrade it`);
  else if (level < MAX_FEATURE_LEVEL)
    remarks.push(`an archiver runs an older release: upgrade it, because feature level ${level + 1} needs that`);
  if (!isHeldKnown && live.length > 0)
    remarks.push("retention is paused until the operator has declared the cluster's PikaBackups");
  if (live.some(({ isRetentionLocked }) => isRetentionLocked))
    remarks.push(
      "the bucket's lock outlasts the retention, so old objects stay until it ends; nothing needs to be done",
    );
  for (const table of tables) {
    const span = listLostSpans(table).at(-1);
    if (span !== undefined) remarks.push(describeLostSpan(table.name, span));
  }
  return remarks;
}

/**
 * Returns the time span to which all tables can be restored: the overlap of their newest windows.
 * A table that was created during that span, and archived from its start, does not shorten it. It had no data to restore earlier.
 */
function findCommonWindow(
  state: ClusterState,
  tables: readonly TableBackup[],
): Pick<BackupStatus, "restorableFromMs" | "restorableUntilMs"> {
  const newest = tables
    .flatMap(({ id, windows }) => windows.slice(-1).map((window) => ({ id, isOnly: windows.length === 1, ...window })))
    .toSorted((a, b) => a.fromMs - b.fromMs);
  if (newest[0] === undefined) return {};
  let restorableFromMs = newest[0].fromMs;
  for (const { id, isOnly, fromMs } of newest) {
    const { createdMs, restore, standby } = state.tables.get(id) as TableRecord;
    const openedMs = restore?.finishedMs ?? standby?.promoted?.atMs ?? createdMs;
    if (!isOnly || openedMs <= restorableFromMs || fromMs - openedMs > YOUNG_MS) restorableFromMs = fromMs;
  }
  const restorableUntilMs = Math.min(...newest.map(({ untilMs }) => untilMs));
  return restorableFromMs <= restorableUntilMs ? { restorableFromMs, restorableUntilMs } : { restorableUntilMs };
}
