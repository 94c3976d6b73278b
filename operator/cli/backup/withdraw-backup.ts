/**
 * The first step of deleting a named backup: removes it from the manager's list of requested backups.
 * Only then is it deleted from the archive. In the other order, the archiver could store it again.
 */

import { delay } from "../../../node/base/clock.ts";
import { BACKUP_REPORT_INTERVAL_MS, type DeleteBackupReply } from "../../../node/meta/api/backup-api.ts";
import type { StepDeps } from "../steps/at-epoch.ts";

export interface BackupRequests {
  deleteBackup(name: string): Promise<DeleteBackupReply>;
}

/**
 * Waits long enough for the archiver to learn that a backup request was deleted.
 * The archiver learns this when it next reports to the manager. Until then, it may still store the backup.
 */
export function outwaitArchiver({ clock, signal }: StepDeps): Promise<void> {
  return delay(clock, 3 * BACKUP_REPORT_INTERVAL_MS, signal);
}

/**
 * Asks the manager to delete its record of a named backup. Returns the cluster id, and whether the manager had such a record.
 * @throws OperatingError `NameInUse` for a held backup. Connection errors are passed on.
 */
export async function withdrawBackup(
  manager: BackupRequests,
  name: string,
  deps: StepDeps,
): Promise<{ readonly clusterId: string; readonly wasRequested: boolean }> {
  const { clusterId, backup } = await manager.deleteBackup(name);
  if (backup?.state === "pending") await outwaitArchiver(deps);
  return { clusterId, wasRequested: backup !== undefined };
}
