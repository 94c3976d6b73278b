/**
 * Keeps in the metadata one moment that each table's archive is known to have, and records the loss of that moment. Pure.
 * An empty store looks like a new one. Only the metadata can tell the archiver that the store once had the table's history.
 *
 * Invariants
 * 1. A loss stays until an archiver finds the moment again, a person accepts the loss, or the table is no longer archived there.
 * 2. The moment does not advance during a loss, so that the old archive can still end it.
 */

import { formatTime } from "../../../../node/base/text/format-time.ts";
import type { ArchiveRecord, BackupReport, TableBackup } from "../../../../node/meta/api/backup-api.ts";
import type { TableId } from "../../../../node/meta/ids.ts";
import type { ClusterState, TableRecord } from "../../core/cluster-state.ts";

/** How far a table's window grows before its end is stored again. Each time costs one write of the table's record. */
export const RECORD_STEP_MS = 3_600_000;

/** Updates the tables' `archive` from the report of a running archiver, if there is one. */
export function recordArchives(state: ClusterState, report: BackupReport | undefined): ClusterState {
  const reported = new Map(report?.tables.map((table) => [table.id, table]));
  return mapArchives(state, ({ table, archive }) => {
    if (!table.isArchived) return undefined;
    const ofTable = reported.get(table.id);
    if (report === undefined || ofTable === undefined) return archive;
    return followReport(archive?.url === report.url ? archive : undefined, report.url, ofTable);
  });
}

function followReport(before: ArchiveRecord | undefined, url: string, table: TableBackup): ArchiveRecord | undefined {
  const { windows, earlier } = table;
  const { untilMs = 0, isLost, acceptedMs } = before ?? {};
  if (isLost) return earlier?.untilMs === untilMs && earlier.isFound ? { url, untilMs } : before;
  // An archiver repeats its finding for as long as it runs, also after a person has accepted the loss.
  if (earlier && !earlier.isFound && earlier.untilMs !== acceptedMs)
    return { url, untilMs: earlier.untilMs, isLost: true };
  const endMs = windows.at(-1)?.untilMs ?? 0;
  const isCovered = windows.some((window) => window.fromMs <= untilMs && untilMs <= window.untilMs);
  return endMs > untilMs + (isCovered ? RECORD_STEP_MS : 0) ? { ...before, url, untilMs: endMs } : before;
}

/** Accepts the loss of every table's history. The windows that the archiver has begun since then are recorded next. */
export function acceptArchiveLoss(state: ClusterState): ClusterState {
  return mapArchives(state, ({ archive }) =>
    archive?.isLost ? { url: archive.url, untilMs: 0, acceptedMs: archive.untilMs } : archive,
  );
}

export function listLostArchives(state: ClusterState): TableRecord[] {
  return [...state.tables.values()].filter(({ archive }) => archive?.isLost);
}

/** Says what the archive lacks, and how to end the loss. `names` is the phrase for the tables in `lost`. */
export function describeArchiveLoss(lost: readonly TableRecord[], names: string): string {
  const untilMs = Math.max(...lost.map(({ archive }) => archive?.untilMs ?? 0));
  return (
    `the archive lacks the earlier history of ${names}, which it had up to ${formatTime(untilMs)} or later. ` +
    "Give the archiver its old volume or objects back, and restart it. If they are gone for good, run `pika accept-loss --archive`"
  );
}

function mapArchives(state: ClusterState, map: (record: TableRecord) => ArchiveRecord | undefined): ClusterState {
  let tables: Map<TableId, TableRecord> | undefined;
  for (const [id, record] of state.tables) {
    const archive = map(record);
    if (archive === record.archive) continue;
    const { archive: _archive, ...rest } = record;
    tables ??= new Map(state.tables);
    tables.set(id, archive ? { ...rest, archive } : rest);
  }
  return tables === undefined ? state : { ...state, tables };
}
