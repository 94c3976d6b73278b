/** The checks before a script or function runs. Errors are returned as reply texts. */

import type { Argv } from "../base/argv.ts";
import { readClampedInteger } from "../commands/argument-reader.ts";
import type { CommandRunner } from "../commands/table/command.ts";
import type { ScriptFlag } from "../lua/script-flags.ts";
import { ERRORS } from "../resp/error-texts.ts";
import type { ReplyWriter } from "../resp/reply.ts";

/**
 * Turns `attempt` into a command handler.
 * `attempt` either writes the reply itself, or returns a text that is sent as an error reply.
 */
export function asProgram(attempt: (run: CommandRunner, argv: Argv, reply: ReplyWriter) => string | undefined) {
  return (run: CommandRunner, argv: Argv, reply: ReplyWriter): void => {
    const error = attempt(run, argv, reply);
    if (error !== undefined) reply.error(error);
  };
}

export function readKeyCount(argv: Argv, notNumber: string): number | string {
  const count = readClampedInteger(argv, 2);
  if (count === undefined) return notNumber;
  if (count > argv.count - 3) return ERRORS.numkeysTooMany;
  return count < 0 ? "ERR Number of keys can't be negative" : count;
}

/**
 * Returns whether the script runs read-only, or an error text if it cannot run.
 * @param isAskedReadOnly Whether the command is an `_RO` variant.
 */
export function checkFlags(
  run: CommandRunner,
  flags: readonly ScriptFlag[] | undefined,
  isAskedReadOnly: boolean,
): boolean | string {
  const { reach } = run;
  const refusal = run.beginScript?.(flags && !flags.includes("no-writes") && !isAskedReadOnly ? flags : undefined);
  if (refusal !== undefined) return refusal;
  if (flags === undefined) return isAskedReadOnly;
  const isCluster = reach.slots > 1 && !reach.isTogether;
  if (isCluster && flags.includes("no-cluster")) return "ERR Can not run script on cluster, 'no-cluster' flag is set.";
  if (flags.includes("no-writes")) return true;
  return isAskedReadOnly && "ERR Can not execute a script with write flag using *_ro command.";
}
