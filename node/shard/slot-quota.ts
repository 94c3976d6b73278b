/**
 * A table's quota as its slots see it. node/quota implements it. Only clients' commands consult it, so a replay is never refused.
 * Its methods run in the middle of a command, so they must only record what happened.
 */

import type { Argv } from "../base/argv.ts";
import type { DataCommand } from "../commands/table/command.ts";

export interface SlotQuota {
  /** Returns the error for a command that would grow a full table, and counts the refusal. Returns undefined while there is room. */
  refuseGrowth(): string | undefined;
  /**
   * Some writes are still accepted when a table is over its quota, up to a hard ceiling.
   * Returns the error for such a write if the table is above that ceiling, and otherwise undefined.
   */
  refuseAboveCeiling(): string | undefined;
  /** Records that this node, as the leader of `slot`, has committed a change to it. */
  noteCommit(slot: number): void;
  /** Records that a leader has executed a command, which counts as a use of the command's keys. */
  noteUse(command: DataCommand, argv: Argv): void;
  /** Records that a follower has served a read of the command's keys. */
  noteFollowerUse(slot: number, command: DataCommand, argv: Argv): void;
  /** Records that scripts have called `count` more commands. */
  noteScriptCalls(count: number): void;
}
