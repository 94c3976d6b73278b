/** The part of `pika status` about backups and restores. */

import { countOf } from "../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type {
  BackupCheck,
  BackupStatus,
  NamedBackup,
  RestoreStatus,
  TableBackup,
} from "../../../node/meta/api/backup-api.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { formatSeconds } from "../../diagnosis/wording.ts";
import type { Output } from "../output.ts";
import { listCaveats } from "./backup-caveats.ts";

/** Only this many of the newest backups are listed, and the rest are counted. `pika backup list` shows all. */
const MAX_SHOWN_BACKUPS = 20;

/** The archive's health and restorable window, as one line for the status header. */
export function summarizeBackup({ health, url, restorableFromMs, restorableUntilMs }: BackupStatus): string {
  const window =
    restorableUntilMs === undefined
      ? []
      : [`restorable from ${formatTime(restorableFromMs)} until ${formatTime(restorableUntilMs)}`];
  return [health === "unknown" ? "not known yet" : health, ...(url ? [url] : []), ...window].join("   ");
}

/** The result of the last archive verification, as one line for the status header. */
export function summarizeCheck({ last, runningSinceMs }: BackupCheck): string {
  const result = last ? `${last.result.toLowerCase()} at ${formatTime(last.timeMs)}` : "none has finished yet";
  return runningSinceMs === undefined ? result : `${result}   running since ${formatTime(runningSinceMs)}`;
}

export function printArchive(status: BackupStatus, named: readonly NamedBackup[], output: Output): void {
  if (status.tables.length > 0) {
    output.line();
    output.table(
      ["ARCHIVED", "RESTORABLE FROM", "UNTIL", "LAST BASE COPY", "COPYING"],
      status.tables.flatMap(windowRows),
    );
  }
  if (named.length === 0) return;
  output.line();
  output.table(["BACKUP", "STATE", "TIME", "SIZE", "HELD", "TABLES"], named.slice(-MAX_SHOWN_BACKUPS).map(namedRow));
  const hiddenCount = named.length - MAX_SHOWN_BACKUPS;
  if (hiddenCount > 0) output.line(`and ${countOf(hiddenCount, "older backup")}: \`pika backup list\` shows all`);
}

/**
 * Returns one output row for each span of time to which the table can be restored.
 * It cannot be restored to a time between two spans.
 */
function windowRows({ name, windows, lastBaseCopyMs, copy }: TableBackup): string[][] {
  const copying = copy ? `${copy.doneSlots}/${copy.totalSlots} slots, ${formatBytes(copy.copiedBytes)}` : "-";
  const spanOf = (window: TableBackup["windows"][number] | undefined) => [
    name,
    formatTime(window?.fromMs),
    formatTime(window?.untilMs),
  ];
  return [...windows.slice(0, -1).map(spanOf), [...spanOf(windows.at(-1)), formatTime(lastBaseCopyMs), copying]];
}

function namedRow({ name, state, timeMs, sizeBytes, isHeld, tables }: NamedBackup): string[] {
  const size = sizeBytes === undefined ? "-" : formatBytes(sizeBytes);
  return [name, state, formatTime(timeMs), size, isHeld ? "yes" : "no", tables?.join(",") ?? "all"];
}

/** Lists the problems and caveats of named backups, and the progress of restores. */
export function listProgress(
  named: readonly NamedBackup[],
  tables: readonly Pick<TableReply, "name" | "restore">[],
): string[] {
  return [
    ...named.flatMap(({ name, state, problem }) =>
      problem && state !== "failed" ? [`backup: ${name}: ${problem.message}`] : [],
    ),
    ...named.flatMap((one) => listCaveats(one).map((caveat) => `backup: ${one.name}: ${caveat}`)),
    ...tables.flatMap(({ name, restore }) => (restore ? [`restore: ${name}: ${describeRestore(restore)}`] : [])),
  ];
}

export function describeRestore({ state, progress }: RestoreStatus): string {
  const moment = progress?.timeMs === undefined ? "" : ` to ${formatTime(progress.timeMs)}`;
  const keys = progress ? `, ${countOf(progress.keyCount, "key")}` : "";
  if (state === "restored") return `restored${moment}${keys}; users made by ACL SETUSER are not restored`;
  if (progress === undefined) return "closed to clients, no progress reported yet";
  const { doneSlots, totalSlots, doneBytes, totalBytes, keyCount, bytesPerSecond, secondsLeft, problem } = progress;
  const percent = totalBytes === 0 ? 0 : Math.min(99, Math.floor((100 * doneBytes) / totalBytes));
  if (problem) return `stopped at ${percent}%: ${problem.message}`;
  const left = secondsLeft === undefined ? "" : `, ${formatSeconds(secondsLeft)} left`;
  return `${percent}%${moment}, ${doneSlots}/${totalSlots} slots, ${countOf(keyCount, "key")}, ${formatBytes(bytesPerSecond)}/s${left}`;
}
