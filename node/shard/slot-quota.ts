/**
 * A table's quota as its slots see it. node/quota implements it. Only commands of clients ask it, so a replay is never refused.
 * It is called in the middle of a command, so it only takes note.
 */

import type { Argv } from "../base/argv.ts";
import type { DataCommand } from "../commands/table/command.ts";

export interface SlotQuota {
  /** The error for a command that grows the table, which counts as refused. Undefined while there is room. */
  refuseGrowth(): string | undefined;
  /** As `refuseGrowth`, for the writes that a full table still takes. Undefined up to the hard ceiling. */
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
