/**
 * What a script or an EXEC needs of the slots when it takes longer than one event-loop iteration. It holds its table, whose time
 * stands still, and runs in lasting transactions that nobody else sees until they are committed.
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

/** One hold of a table. Whoever has it keeps other calls away. */
export interface HeldTable {
  readonly run: LastingRun;
  /**
   * False once the table's data have changed here, or one of its slots has begun or ceased to be led. The run must not go on
   * then. An expired lease does not matter here: only the commit needs the lease.
   */
  readonly isIntact: boolean;
  /** The first transaction over slots that begins within `work` commits the run in place of its commands, and answers `replies`. */
  commitIn<Result>(replies: Buffer, work: () => Result): Result;
  /** Rolls the run back unless it is committed, and lets the table's time go on. */
  release(): void;
}

export interface ScriptRuns {
  /** The slot must be served. */
  hold(at: { readonly table: TableId; readonly slot: number }, reach: TableReach): HeldTable;
  useHost(host: ScriptHost): void;
  /** Scripts and transactions share the cursors of the node's clients. */
  useCursors(cursors: ScanCursors): void;
}
