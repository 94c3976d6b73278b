/** Finds out why a restore's objects are missing: either retention has deleted them, or the archive is damaged. */

import { OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { readNewestLog } from "../archive/catalog.ts";
import type { FixedMoment } from "../archive/moments.ts";
import { namedBackupKey, parseStamp } from "../archive/names.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";

const START_OVER = "start over with a later moment (docs/operations/restore-problems.md#start-over)";

/** Returns a MomentExpired error if retention no longer keeps the moment, so that its objects may be gone. */
export async function findExpiry(
  store: ObjectStore,
  { folder, timeMs, logKey, isCheckpoint, backup }: FixedMoment,
  call: StoreCall,
): Promise<OperatingError | undefined> {
  const { log } = await readNewestLog(store, folder, call);
  const tableMs = isCheckpoint ? (parseStamp(logKey)?.timeMs ?? timeMs) : timeMs;
  if (log === undefined || log.header.windows.some(({ fromMs }) => fromMs <= tableMs)) return undefined;
  if (backup === undefined) {
    const problem = `${formatTime(timeMs)} has left the retention since this restore began, and its objects were deleted`;
    const remedy = `${START_OVER}. Raise retentionDays first if a restore takes more than a day`;
    return new OperatingError("MomentExpired", `${problem}; ${remedy}`);
  }
  const key = namedBackupKey(folder.slice(0, folder.indexOf("/")), backup);
  if ((await store.get(key, { ...call, maxBytes: 1 })) !== undefined) return undefined;
  const problem = `the backup ${backup} has expired or was deleted since this restore began, and so were its objects`;
  return new OperatingError("MomentExpired", `${problem}; ${START_OVER}`);
}
