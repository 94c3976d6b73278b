/** Deletes a named backup's document, even if it is damaged. Retention later deletes the base copies and log that the backup kept. */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { nameSome } from "./catalog.ts";
import { uploadTimeOf } from "./core/clock-evidence.ts";
import { listClusters, listTableFolders, SMALL_READS } from "./documents.ts";
import { listLogsBackwards } from "./log-reader.ts";
import { unknownBackup } from "./moments.ts";
import { namedBackupKey } from "./names.ts";
import { readAhead } from "./read-ahead.ts";

export interface NamedDeletion {
  readonly name: string;
  /** Defaults to the only cluster that has a backup of this name. */
  readonly clusterId?: string | undefined;
  readonly mayBeMissing: boolean;
  /** Whether the backup's cluster has confirmed that no PikaBackup holds it. If not, that cluster must have stopped archiving. */
  readonly isReleased: boolean;
}

interface DeletionCall extends StoreCall {
  readonly clock: Pick<Clock, "wallMs">;
}

/** A cluster counts as running for this long after its last log object. Even an idle table stores one every 30 s. */
const RUNNING_MS = 300_000;

/**
 * Deletes a named backup, and returns the id of its cluster.
 * Returns undefined if the backup is missing and `mayBeMissing` is set.
 * @throws OperatingError BackupNotFound, AmbiguousBackup, ArchiveInUse, ObjectLocked, or another error of the store.
 */
export async function deleteNamedBackup(
  store: ObjectStore,
  { name, clusterId, mayBeMissing, isReleased }: NamedDeletion,
  { clock, signal }: DeletionCall,
): Promise<string | undefined> {
  const call = { signal };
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
  const ageMs = isReleased ? Number.POSITIVE_INFINITY : await readLogAgeMs(store, owner, { clock, signal });
  if (ageMs < RUNNING_MS) throw archiveInUse(name, owner, ageMs);
  await store.delete(namedBackupKey(owner, name), call).catch((error: unknown) => {
    if (codeOf(error) !== "ObjectLocked") throw error;
    const text = `backup ${name} stays, and so its name is taken, until the bucket's lock on it ends`;
    throw new OperatingError("ObjectLocked", `${text}: ${messageOf(error)}`, { cause: error });
  });
  return owner;
}

/**
 * Returns how long ago the cluster stored its newest log object, or Infinity if it has none.
 * Both times are the store's if it reports them, so a wrong clock on a node or on this machine changes nothing.
 */
async function readLogAgeMs(store: ObjectStore, clusterId: string, { clock, signal }: DeletionCall): Promise<number> {
  const readEndMs = async (folder: string): Promise<number> => {
    for await (const log of listLogsBackwards(store, folder, { nearMs: clock.wallMs(), signal }))
      return uploadTimeOf(log);
    return Number.NEGATIVE_INFINITY;
  };
  const folders = await listTableFolders(store, clusterId, { signal });
  // Read the time first. The search through many tables can be slow, which must not make a log look older.
  const nowMs = store.listedMs ?? clock.wallMs();
  return nowMs - Math.max(...(await Array.fromAsync(readAhead(folders, SMALL_READS, readEndMs))));
}

function archiveInUse(name: string, clusterId: string, ageMs: number): OperatingError {
  const isAhead = ageMs < -RUNNING_MS;
  const when = isAhead ? "at a time in the future" : `${Math.max(0, Math.round(ageMs / 1000))} s ago`;
  const problem = `backup ${name} is not deleted: cluster ${clusterId} wrote to the archive ${when}, so it may be running, and a PikaBackup may hold the backup`;
  const viaCluster = `run \`kubectl pika backup delete ${name}\`, omit --url for a local cluster, or add --manager and --secret-file`;
  const later = isAhead
    ? "check the clocks of this machine and of the store"
    : `try again in ${Math.ceil((RUNNING_MS - ageMs) / 1000)} s`;
  return new OperatingError("ArchiveInUse", `${problem}; ${viaCluster}. If the cluster is gone, ${later}`);
}
