/** The metrics of backup and restore. They have no labels. All are 0 without a backup, and on a manager that does not lead. */

import type { Metrics } from "../../../node/base/metrics.ts";
import type { BackupStatus } from "../../../node/meta/api/backup-api.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { LeaderSession } from "../leader-session.ts";
import { listLostSpans } from "./core/backup-status.ts";

export function observeBackup(metrics: Metrics, current: () => LeaderSession | undefined): void {
  const observe = (name: string, help: string, read: (session: LeaderSession, state: ClusterState) => number): void =>
    metrics.observe({ name: `pika_manager_${name}`, help: `${help}, while leading.` }, () => {
      const session = current();
      return session?.state === undefined ? 0 : read(session, session.state);
    });
  const ofStatus = (name: string, help: string, read: (status: BackupStatus) => number | boolean): void =>
    observe(`backup_${name}`, help, ({ backups }, state) => {
      const status = backups.status(state);
      return status === undefined ? 0 : Number(read(status));
    });
  const ofTime = (name: string, help: string, readMs: (status: BackupStatus) => number | undefined): void =>
    ofStatus(`${name}_timestamp_seconds`, `${help}, or 0 if there is none`, (status) => (readMs(status) ?? 0) / 1000);
  ofStatus("is_enabled", "1 if the cluster has a backup", () => true);
  ofStatus(
    "is_healthy",
    "1 if every archived table can be restored to a recent moment",
    ({ health }) => health === "healthy",
  );
  ofStatus("is_failing", "1 if the backup has a problem other than its start", ({ health }) => health === "failing");
  ofTime(
    "restorable_from",
    "Start of the span to which all archived tables can be restored",
    (one) => one.restorableFromMs,
  );
  ofTime(
    "restorable_until",
    "Newest moment to which all archived tables can be restored",
    (one) => one.restorableUntilMs,
  );
  ofTime("last_base_copy", "Time from which all archived slots have a base copy", (one) => one.lastBaseCopyMs);
  ofTime("last_gap", "End of the newest span that cannot be restored", ({ tables }) =>
    tables.flatMap(listLostSpans).reduce((newest, { untilMs }) => Math.max(newest, untilMs), 0),
  );
  ofTime("last_damage", "When objects of the archive were last found missing or damaged", (one) => one.lastDamageMs);
  ofTime("last_check", "End of the last periodic check of the archive", ({ check }) => check?.last?.timeMs);
  ofTime("check_deadline", "Time after which the periodic check is overdue", ({ check }) => check?.deadlineMs);
  ofStatus(
    "is_check_failed",
    "1 if the last periodic check of the archive found damage",
    ({ check }) => check?.last?.result === "Failed",
  );
  ofStatus("archivers_count", "Archivers that report", ({ archiverCount }) => archiverCount);
  observe("backup_uploaded_bytes_total", "Bytes that archivers have stored", ({ backups }) => backups.uploadedBytes);
  observe(
    "backup_named_pending_count",
    "Named backups that are not ready yet",
    (_session, { backups }) => [...(backups?.values() ?? [])].filter(({ state }) => state === "pending").length,
  );
  const listRestores = ({ backups }: LeaderSession, { tables }: ClusterState) =>
    [...tables.values()]
      .flatMap((record) => backups.restoreOf(record) ?? [])
      .filter((one) => one.state === "restoring");
  observe(
    "restores_open_count",
    "Tables that are closed for a restore",
    (session, state) => listRestores(session, state).length,
  );
  observe(
    "restores_failed_count",
    "Tables whose restore has stopped with a problem",
    (session, state) => listRestores(session, state).filter(({ progress }) => progress?.problem).length,
  );
}
