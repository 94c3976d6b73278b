/**
 * The interfaces for running a script or EXEC that takes longer than one turn. While it runs, it "holds" its table: other calls
 * wait, and the table's time is frozen. Its writes are invisible to others until it commits.
 */

import type { Argv } from "../../base/argv.ts";
import type { ScanCursors } from "../../commands/keys/scan-cursors.ts";
import type { CommandRunner, DataCommand, ScriptHost } from "../../commands/table/command.ts";
import type { TableReach } from "../../commands/table/key-slots.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

/**
 * The transaction of a long script or EXEC. It is atomic, but the node may do other work between its commands.
 * If `call` or `executeStep` throws UNFINISHED, wait for `loaded` and repeat the call.
 * If a data command throws anything else, the run cannot continue and must be released.
 */
export interface LastingRun extends CommandRunner {
  /** Runs one of the commands of an EXEC, or a script by itself. A command that would block replies as at a timeout. */
  executeStep(
    batch: readonly { readonly command: DataCommand; readonly argv: Argv }[],
    index: number,
    reply: ReplyWriter,
  ): void;
  /** Whether `loaded` has anything to wait for. */
  readonly isLoading: boolean;
  /** Resolves when the data for all of the run's cache misses is loaded. */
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
   * Commits the finished run through the normal path of a call. `work` must submit the script or EXEC again.
   * The slot then does not execute it a second time, but commits this run and replies with `replies`.
   */
  commitIn<Result>(replies: Buffer, work: () => Result): Result;
  /** Releases the table, and unfreezes its time. If the run was not committed, it is rolled back. */
  release(): void;
}

export interface ScriptRuns {
  /** The slot to which the script or EXEC was routed whose `afterCommit` callbacks are running. Valid only in such a callback. */
  readonly committingSlot: number;
  /** Reserves the table for a long script or EXEC, and begins its transaction. This node must serve the slot `at`. */
  hold(at: { readonly table: TableId; readonly slot: number }, reach: TableReach): HeldTable;
  useHost(host: ScriptHost): void;
  /** Sets the node's SCAN cursors, so that a SCAN in a script or EXEC uses the same cursors as one outside. */
  useCursors(cursors: ScanCursors): void;
}
