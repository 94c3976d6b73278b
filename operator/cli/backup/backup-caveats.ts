/** Lists warnings about a named backup: that it captures a later moment than was requested, or that it omits tables. */

import type { NamedBackup } from "../../../node/meta/api/backup-api.ts";

/** The user gets a warning if the point in time that a backup captures is more than this long after the backup was requested. */
const PROMPT_MS = 3000;

export function listCaveats({ state, requestedMs, recordedMs, timeMs, omittedTables }: NamedBackup): string[] {
  const caveats: string[] = [];
  const lateMs = (recordedMs ?? timeMs ?? requestedMs) - requestedMs;
  if (recordedMs === undefined ? state === "ready" && lateMs > 0 : state !== "failed" && lateMs > PROMPT_MS) {
    const why = recordedMs === undefined ? ", because an earlier release recorded it only as a time" : "";
    caveats.push(`its moment is ${(lateMs / 1000).toFixed(1)} s after its request${why}`);
  }
  if (omittedTables !== undefined)
    caveats.push(`it lacks the tables that were being restored: ${omittedTables.join(", ")}`);
  return caveats;
}
