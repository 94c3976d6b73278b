/** The fields of `spec.restore` that say what is restored, in the form that the managers keep. Pure. */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import type { RestoreSource } from "../../../../node/meta/tables/restore-source.ts";
import { flagsOfRestore, type RestoreSpec, timeMsOfRestore } from "../backup.ts";

/** An unset `url` stays unset, so that the same manifest has the same source after its cluster's archive has moved. */
export function sourceOfRestore(restore: RestoreSpec, tableName: string): RestoreSource {
  const { url, table = tableName, backup, clusterID } = restore;
  const timeMs = timeMsOfRestore(restore);
  const time = timeMs === undefined ? undefined : new Date(timeMs).toISOString();
  return dropAbsent({ url, table, ...flagsOfRestore(restore), time, backup, clusterID }) as RestoreSource;
}
