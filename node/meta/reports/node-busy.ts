/** What blocks a node's main thread, as the node's liveness probe and the managers report it. */

import { z } from "zod";
import { countSchema, tableNameSchema } from "../schemas.ts";

/** Command names are validated strictly, because they come from an unauthenticated probe and are shown to users. */
const commandNameSchema = z.string().regex(/^[A-Z0-9_. -]{1,64}$/);

const commandShape = {
  /** The running command. Absent while the thread is committing a log entry. */
  command: commandNameSchema.optional(),
  /** The outer command, if `command` runs inside a transaction or a script. For example, EXEC or EVAL. */
  within: commandNameSchema.optional(),
  /** Whether the command is being replayed from the log, by a follower or by a replica that is about to lead. */
  isReplay: z.boolean().optional(),
};

/** The command that a node's blocked thread is executing. `table` is the table's id. */
export const runningCommandSchema = z.object({ table: countSchema, ...commandShape });
export type RunningCommand = z.infer<typeof runningCommandSchema>;

/**
 * Describes a blocked node. Only `durationMs` is set if the cause is not a command (a garbage collection, for example).
 */
export const nodeBusySchema = z.object({
  durationMs: countSchema,
  table: tableNameSchema.optional(),
  ...commandShape,
  /** The thread waits for a write or a sync of the binlog. */
  isWritingLog: z.boolean().optional(),
  /** The thread has waited for one call to the disk during most of `durationMs`. */
  isWaitingForDisk: z.boolean().optional(),
});
export type NodeBusy = z.infer<typeof nodeBusySchema>;

/** Describes a blocked node, for example as `blocked for 4 s by LTRIM (in EXEC) on table orders`. */
export function describeBusy(busy: NodeBusy): string {
  return `blocked for ${Math.max(1, Math.round(busy.durationMs / 1000))} s${describeBusyCause(busy)}`;
}

/**
 * Returns what blocks the node, as a suffix with a leading space, such as ` by LTRIM on table orders`.
 * Returns "" if the cause is unknown.
 */
export function describeBusyCause({
  table,
  command,
  within,
  isReplay,
  isWritingLog,
  isWaitingForDisk,
}: NodeBusy): string {
  if (isWritingLog) return " by a write to the binlog";
  if (isWaitingForDisk) return " by its disk";
  const named = within === undefined ? command : `${command} (in ${within})`;
  const what = isReplay ? `the replay of ${named ?? "a write"}` : named;
  return `${what === undefined ? "" : ` by ${what}`}${table === undefined ? "" : ` on table ${table}`}`;
}
