/**
 * Deletes a named backup's request at the manager. This precedes the deletion from the archive, so that no archiver stores the
 * backup again.
 */

import { delay } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { BACKUP_REPORT_INTERVAL_MS, type DeleteBackupReply } from "../../../node/meta/api/backup-api.ts";
import type { StepDeps } from "../steps/at-epoch.ts";

export interface BackupRequests {
  deleteBackup(name: string): Promise<DeleteBackupReply>;
}

/**
 * Waits until the archiver has seen that a request is deleted. It finds out at its next report, and may be storing the backup
 * until then.
 */
export function outwaitArchiver({ clock, signal }: StepDeps): Promise<void> {
  return delay(clock, 3 * BACKUP_REPORT_INTERVAL_MS, signal);
}

/** @throws OperatingError `NameInUse` for a held backup, `NotSupported`, or why no manager answers. */
export async function withdrawBackup(
  manager: BackupRequests,
  name: string,
  deps: StepDeps,
): Promise<{ readonly clusterId: string; readonly wasRequested: boolean }> {
  const { clusterId, backup } = await manager.deleteBackup(name).catch((error: unknown) => {
    if (codeOf(error) !== "MethodNotAllowed") throw error;
    throw new OperatingError("NotSupported", "deleting a backup needs managers of version 0.4.0: upgrade the cluster");
  });
  if (backup?.state === "pending") await outwaitArchiver(deps);
  return { clusterId, wasRequested: backup !== undefined };
}
