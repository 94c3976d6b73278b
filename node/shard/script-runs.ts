/**
 * What scripts need of the slots beyond one transaction. A script that takes longer than a turn holds its table: the table's
 * time stands still, and in each turn the script gets a transaction that is taken back at the end of that turn.
 */

import type { Argv } from "../base/argv.ts";
import type { CommandRunner, DataCommand, ScriptHost } from "../commands/command.ts";
import type { TableReach } from "../commands/key-slots.ts";
import type { TableId } from "../meta/ids.ts";
import type { ReplyWriter } from "../resp/reply.ts";

/** The time and the seed of all transactions of one held call. */
export interface PinnedStamp {
  readonly nowMs: number;
  readonly seed: number;
}

/** A transaction that is never committed. Nothing else may run on any slot until it is rolled back. */
export interface TrialRun extends CommandRunner {
  executeAll(
    request: {
      batch: readonly { readonly command: DataCommand; readonly argv: Argv }[];
      reach: TableReach;
      mayBlock: false;
    },
    reply: ReplyWriter,
  ): unknown;
  rollback(): unknown;
}

export interface ScriptRuns {
  /** Stops the time of a table's slots. Whoever holds it keeps calls away. */
  hold(table: TableId): PinnedStamp;
  release(table: TableId): void;
  /** Changes whenever data of the table change here, or a slot of it begins or ends to be served. */
  versionOf(table: TableId): string;
  /** The slot must be served. */
  beginTrial(at: { readonly table: TableId; readonly slot: number }, reach: TableReach, stamp: PinnedStamp): TrialRun;
  /** Transactions over slots that begin within `work` have this stamp, and read the disk at once instead of missing. */
  withStamp<Result>(stamp: PinnedStamp, work: () => Result): Result;
  useHost(host: ScriptHost): void;
}
