/**
 * Converts `spec.restore` to a `RestoreSource`, the managers' record of which archive, table and point in time a table is
 * restored from. Pure.
 */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import type { RestoreSource } from "../../../../node/meta/tables/restore-source.ts";
import { flagsOfRestore, type RestoreSpec, timeMsOfRestore } from "../backup.ts";

/**
 * Builds the `RestoreSource`, which identifies the data that a restore reads.
 * If the spec omits `url`, the default (the cluster's own archive) is deliberately not filled in.
 * Otherwise, moving that archive would look like a change of the table's restore source.
 */
export function sourceOfRestore(restore: RestoreSpec, tableName: string): RestoreSource {
  const { url, table = tableName, backup, clusterID } = restore;
  const timeMs = timeMsOfRestore(restore);
  const time = timeMs === undefined ? undefined : new Date(timeMs).toISOString();
  return dropAbsent({ url, table, ...flagsOfRestore(restore), time, backup, clusterID }) as RestoreSource;
}
