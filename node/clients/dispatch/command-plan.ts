/** A command's definition together with its counters for INFO commandstats. A node has one plan per command name. */

import { rowOfKind } from "../../calls/command-counts.ts";
import { type Command, mayServeBlocked } from "../../commands/table/command.ts";
import { LatencyHistogram } from "../admin/latency-histogram.ts";
import type { Session } from "../commands/session.ts";

export class CommandPlan {
  readonly command: Command<Session>;
  readonly latency = new LatencyHistogram();
  /** The row of `CommandCounts` for this command's kind: read, write or other. */
  readonly countsRow: number;
  /** Whether the command can wake a blocked client, as LPUSH wakes a BLPOP. */
  readonly mayServeBlocked: boolean;
  callCount = 0;
  totalMs = 0;
  failedCount = 0;
  rejectedCount = 0;

  constructor(command: Command<Session>) {
    this.command = command;
    this.countsRow = rowOfKind(command.scope !== "data" ? "other" : command.isWrite ? "write" : "read");
    this.mayServeBlocked = command.scope === "data" ? mayServeBlocked(command) : command.isExec;
  }

  resetStatistics(): void {
    this.latency.reset();
    this.callCount = 0;
    this.totalMs = 0;
    this.failedCount = 0;
    this.rejectedCount = 0;
  }
}
