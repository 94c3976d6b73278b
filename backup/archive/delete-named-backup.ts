/** Deletes a named backup's document, even if it is damaged. Retention later deletes the base copies and log that the backup kept. */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { nameSome } from "./catalog.ts";
import { listClusters, SMALL_READS } from "./documents.ts";
import { unknownBackup } from "./moments.ts";
import { namedBackupKey } from "./names.ts";
import { readAhead } from "./read-ahead.ts";

export interface NamedDeletion {
  readonly name: string;
  /** Defaults to the only cluster that has a backup of this name. */
  readonly clusterId?: string | undefined;
  readonly mayBeMissing: boolean;
}

/**
 * Deletes a named backup, and returns the id of its cluster.
 * Returns undefined if the backup is missing and `mayBeMissing` is set.
 * @throws OperatingError BackupNotFound, AmbiguousBackup, ObjectLocked, or another error of the store.
 */
export async function deleteNamedBackup(
  store: ObjectStore,
  { name, clusterId, mayBeMissing }: NamedDeletion,
  call?: StoreCall,
): Promise<string | undefined> {
  const clusterIds = clusterId === undefined ? await listClusters(store, call) : [clusterId];
  const probe = async (id: string) => ((await store.get(namedBackupKey(id, name), call)) ? [id] : []);
  const [owner, ...others] = (await Array.fromAsync(readAhead(clusterIds, SMALL_READS, probe))).flat();
  if (owner === undefined) {
    if (mayBeMissing) return undefined;
    throw await unknownBackup(store, { name, clusterIds }, call);
  }
  if (others.length > 0) {
    const text = `several clusters have a backup ${name}: ${nameSome([owner, ...others])}; choose one with --cluster-id`;
    throw new OperatingError("AmbiguousBackup", text);
  }
  await store.delete(namedBackupKey(owner, name), call).catch((error: unknown) => {
    if (codeOf(error) !== "ObjectLocked") throw error;
    const text = `backup ${name} stays, and so its name is taken, until the bucket's lock on it ends`;
    throw new OperatingError("ObjectLocked", `${text}: ${messageOf(error)}`, { cause: error });
  });
  return owner;
}
