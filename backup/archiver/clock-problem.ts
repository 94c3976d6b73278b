/**
 * Reports a problem if any slot's log has times in the future.
 * The manager cannot detect this itself.
 * It sees only the table's window, which ends at the time of the slot that is furthest behind.
 */

import type { TableBackup } from "../../node/meta/api/backup-api.ts";
import { MAX_ARCHIVE_LEAD_MS } from "../../node/meta/reports/clock-report.ts";
import { parseStamp } from "../archive/names.ts";
import type { TableArchiver } from "./table-archiver.ts";
import { problem } from "./table-context.ts";

const SLOT_AHEAD = problem(
  "ClockWrong",
  "its log has times in the future, so a node's clock is or was ahead, or the archiver's is behind; check NTP. A restore to a time may be refused meanwhile, but named backups and the latest moment work",
);

/**
 * Returns the table's report, and adds a ClockWrong problem if any slot's time is too far ahead of `wallMs`.
 * The latest time of all slots is taken from the key of the newest log object.
 */
export function reportWithClock({ report, stored }: TableArchiver, wallMs: number): TableBackup {
  const leadMs = (parseStamp(stored?.key ?? "")?.timeMs ?? 0) - wallMs;
  return leadMs > MAX_ARCHIVE_LEAD_MS && report.problem === undefined ? { ...report, problem: SLOT_AHEAD } : report;
}
