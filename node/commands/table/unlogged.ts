/**
 * Lets a leader leave a write out of the log, also from an entry that has other commands. A replay knows nothing of the
 * table's settings, so this is the only way in which these may decide whether a write happens.
 */

import type { DataContext } from "./command.ts";

/** Whoever collects the commands of an entry looks at its growth. */
export const unlogged = { count: 0 };

/**
 * For a command that has changed nothing and will change nothing. False in a replay: the leader has logged the command, so
 * it must have its effect.
 */
export function leaveUnlogged({ reply }: Pick<DataContext, "reply">): boolean {
  if (reply.isLimited) unlogged.count++;
  return reply.isLimited;
}
