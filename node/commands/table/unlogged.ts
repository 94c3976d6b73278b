/**
 * Lets a write command that changed nothing keep itself out of the log, even when it is part of an EXEC.
 * A command needs this when it skips its write because of a table setting.
 * A replay does not know the settings, so it would make the write that the leader skipped.
 */

import type { DataContext } from "./command.ts";

/**
 * Counts the calls of `leaveUnlogged` on the leader.
 * If the count rises while a command runs, that command is left out of the log entry.
 */
export const unlogged = { count: 0 };

/**
 * Asks to keep the current command out of the log.
 * - On the leader, it returns true. The command must then end without having changed anything.
 * - In a replay, it returns false. The leader did log this command, so it must make its changes.
 */
export function leaveUnlogged({ reply }: Pick<DataContext, "reply">): boolean {
  if (reply.isLimited) unlogged.count++;
  return reply.isLimited;
}
