/** The step of `pika backup delete` that removes the backup's document from the archive. */

import type { BackupDeletion } from "../../operator/cli/backup/delete-verb.ts";
import { deleteNamedBackup } from "../archive/delete-named-backup.ts";
import { openStore } from "../store/open-store.ts";
import type { ArchiveVerbDeps } from "./archive-contents.ts";

export async function deleteBackup(deletion: BackupDeletion, deps: ArchiveVerbDeps): Promise<void> {
  const { location, name, clusterId, wasRequested, isReleased } = deletion;
  const store = await openStore(location, deps);
  try {
    const owner = await deleteNamedBackup(store, { name, clusterId, mayBeMissing: wasRequested, isReleased }, deps);
    deps.output.line(
      owner
        ? `backup ${name} of cluster ${owner} is deleted`
        : `backup ${name} is deleted; the archive had not stored it`,
    );
  } finally {
    store.close();
  }
}
