/**
 * Lets a leader leave a write out of the log, also from an entry that has other commands. A replay does not know the table's
 * settings. So a command that skips its write because of a setting must stay out of the log.
 */

import type { DataContext } from "./command.ts";

/** Counts the commands that asked not to be logged. The code that builds a log entry omits a command that raised this count. */
export const unlogged = { count: 0 };

/**
 * Leaves the current command out of the log, and returns true. The command must not change anything, before or afterwards.
 * Returns false in a replay: the leader did log the command, so it must take effect.
 */
export function leaveUnlogged({ reply }: Pick<DataContext, "reply">): boolean {
  if (reply.isLimited) unlogged.count++;
  return reply.isLimited;
}
