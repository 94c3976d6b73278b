/**
 * A table's quota as its slots see it. node/quota implements it. Only clients' commands consult it, so a replay is never refused.
 * Its methods run in the middle of a command, so they must only record what happened.
 */

import type { Argv } from "../base/argv.ts";
import type { DataCommand } from "../commands/table/command.ts";

export interface SlotQuota {
  /** Returns the error for a command that would grow a full table, and counts the refusal. Returns undefined while there is room. */
  refuseGrowth(): string | undefined;
  /** Like `refuseGrowth`, for the writes that a full table still accepts. It refuses them only above the hard ceiling. */
  refuseAboveCeiling(): string | undefined;
  /** A leader has changed its slot. */
  noteCommit(slot: number): void;
  /** A leader has run a command on its keys. */
  noteUse(command: DataCommand, argv: Argv): void;
  /** A follower has answered a read. */
  noteFollowerUse(slot: number, command: DataCommand, argv: Argv): void;
  /** Scripts have called so many commands. */
  noteScriptCalls(count: number): void;
}
