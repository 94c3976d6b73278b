/** Reports the commands of one script run to tracking and MONITOR, on the node that runs the script. */

import type { Argv } from "../../base/argv.ts";
import type { CallOrigin } from "../../calls/call-origin.ts";
import type { TableView } from "../../calls/tables.ts";
import type { Command } from "../../commands/table/command.ts";
import { findKeys } from "../../commands/table/key-slots.ts";
import type { PreparedScript } from "../../scripts/attendance.ts";
import type { ScriptWatch } from "../../scripts/script-context.ts";
import type { Monitors } from "../admin/monitors.ts";
import type { Tracking } from "../tracking/tracking.ts";

/**
 * The limit on a script's commands that are buffered for MONITOR until the script ends.
 * Further commands are only counted as missed.
 */
const MAX_KEPT_BYTES = 4 * 1024 * 1024;
/** The overhead counted for each buffered command, in addition to its arguments. */
const COMMAND_BYTES = 256;
/** The index of the first key in `EVAL script numkeys key …`. */
const FIRST_KEY = 3;

export interface WatchedScript {
  readonly table: TableView;
  readonly script: PreparedScript;
  /** Identifies the calling client if it has CLIENT TRACKING on. */
  readonly origin: CallOrigin | undefined;
}

export function watchScript(
  { table, script, origin }: WatchedScript,
  { tracking, monitors }: { readonly tracking: Tracking; readonly monitors: Monitors },
): ScriptWatch | undefined {
  const isMonitored = monitors.isWatched(table);
  if (origin === undefined && !isMonitored) return undefined;
  const kept: Argv[] = [];
  let keptBytes = 0;
  let missedCount = 0;
  // Once a script reads anything, Redis 7.0 tracks all the keys in its KEYS argument.
  // Redis 7.4 tracks only the keys that the script actually reads.
  const declaredCount = origin === undefined || table.isRedis74 ? 0 : script.keyCount;
  let declared = Array.from({ length: declaredCount }, (_, i) => script.argv.view(FIRST_KEY + i));
  // Track a key as soon as the script reads it, not at commit. A later write in the same transaction must already invalidate it.
  const noteRead = (command: Command<never>, argv: Argv, by: CallOrigin) => {
    for (const key of [...declared, ...findKeys(command.keys, argv)]) {
      tracking.noteScriptRead(table.id, key.toString("latin1"), by);
    }
    declared = [];
  };
  return {
    onCommand: (command, argv) => {
      if (origin !== undefined && command.flags.includes("readonly")) noteRead(command, argv, origin);
      if (!isMonitored) return;
      keptBytes += argv.sizeBytes() + COMMAND_BYTES;
      if (keptBytes <= MAX_KEPT_BYTES) kept.push(argv.own());
      else missedCount++;
    },
    // A script may be restarted several times. MONITOR shows only the run that commits.
    onCommit: () => {
      for (const argv of kept) monitors.add({ table, name: "lua" }, argv);
      if (missedCount > 0) monitors.noteMissed(table, missedCount);
    },
  };
}
