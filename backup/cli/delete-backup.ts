/** The archive's part of `pika backup delete`: removes a named backup's document. Its other objects are left to the retention. */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { BackupDeletion } from "../../operator/cli/backup/delete-verb.ts";
import { nameSome } from "../archive/catalog.ts";
import { listClusters, SMALL_READS } from "../archive/documents.ts";
import { unknownBackup } from "../archive/moments.ts";
import { namedBackupKey } from "../archive/names.ts";
import { readAhead } from "../archive/read-ahead.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { openStore } from "../store/open-store.ts";
import type { ArchiveVerbDeps } from "./archive-contents.ts";

export async function deleteBackup(deletion: BackupDeletion, deps: ArchiveVerbDeps): Promise<void> {
  const store = await openStore(deletion.location, deps);
  try {
    await deleteFromStore(store, deletion, deps);
  } finally {
    store.close();
  }
}

/**
 * It also deletes a damaged document.
 * @throws OperatingError BackupNotFound, AmbiguousBackup, ObjectLocked, or another error of the store.
 */
export async function deleteFromStore(
  store: ObjectStore,
  { name, clusterId, wasRequested }: Omit<BackupDeletion, "location">,
  { output, signal }: ArchiveVerbDeps,
): Promise<void> {
  const clusterIds = clusterId === undefined ? await listClusters(store, { signal }) : [clusterId];
  const probe = async (id: string) => ((await store.get(namedBackupKey(id, name), { signal })) ? [id] : []);
  const [owner, ...others] = (await Array.fromAsync(readAhead(clusterIds, SMALL_READS, probe))).flat();
  if (owner === undefined) {
    if (!wasRequested) throw await unknownBackup(store, { name, clusterIds }, { signal });
    return output.line(`backup ${name} is deleted; the archive had not stored it`);
  }
  if (others.length > 0) {
    const text = `several clusters have a backup ${name}: ${nameSome([owner, ...others])}; choose one with --cluster-id`;
    throw new OperatingError("AmbiguousBackup", text);
  }
  await store.delete(namedBackupKey(owner, name), { signal }).catch((error: unknown) => {
    if (codeOf(error) !== "ObjectLocked") throw error;
    const text = `backup ${name} stays, and so its name is taken, until the bucket's lock on it ends`;
    throw new OperatingError("ObjectLocked", `${text}: ${messageOf(error)}`, { cause: error });
  });
  output.line(`backup ${name} of cluster ${owner} is deleted`);
}
