/**
 * The interface to the slots for a script or EXEC that takes longer than one event-loop iteration. Such a run holds its table,
 * and the table's time stands still. It uses lasting transactions, which are invisible to others until they are committed.
 */

import type { Argv } from "../../base/argv.ts";
import type { ScanCursors } from "../../commands/keys/scan-cursors.ts";
import type { CommandRunner, DataCommand, ScriptHost } from "../../commands/table/command.ts";
import type { TableReach } from "../../commands/table/key-slots.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

/**
 * Commands that run as one, with other work between any two of them. `call` and `executeStep` may throw UNFINISHED; the caller
 * then waits for `loaded` and repeats the call. After any other throw from a data command, the run can only be released.
 */
export interface LastingRun extends CommandRunner {
  /** Runs one of the commands of an EXEC, or a script by itself. A command that would block replies as at a timeout. */
  executeStep(
    batch: readonly { readonly command: DataCommand; readonly argv: Argv }[],
    index: number,
    reply: ReplyWriter,
  ): void;
  /** Resolves when all that has been missed is read. */
  loaded(): Promise<void>;
}

/** A table that a long script or EXEC holds. The holder must keep other calls away from the table. */
export interface HeldTable {
  readonly run: LastingRun;
  /**
   * False once the table's data has changed here, or this node has gained or lost the leadership of one of its slots.
   * The run must then stop. An expired lease does not count, because only the commit needs the lease.
   */
  readonly isIntact: boolean;
  /**
   * Commits the run from within `work`. The first multi-slot transaction that `work` begins does not execute its commands.
   * It commits this run instead, and replies with `replies`.
   */
  commitIn<Result>(replies: Buffer, work: () => Result): Result;
  /** Rolls the run back unless it is committed, and lets the table's time go on. */
  release(): void;
}

export interface ScriptRuns {
  /** Holds the table, and begins a lasting run. This node must serve the slot `at`. */
  hold(at: { readonly table: TableId; readonly slot: number }, reach: TableReach): HeldTable;
  useHost(host: ScriptHost): void;
  /** Scripts and transactions share the cursors of the node's clients. */
  useCursors(cursors: ScanCursors): void;
}
