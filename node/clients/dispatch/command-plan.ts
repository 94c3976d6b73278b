/**
 * What the dispatcher needs to know of a command, worked out once, and the command's counters (INFO commandstats).
 * There is one plan for each command and node.
 */

import { CommandShape } from "../../calls/command-shape.ts";
import type { Command, CommandFlag } from "../../commands/table/command.ts";
import { LatencyHistogram } from "../admin/latency-histogram.ts";
import { categoriesOf } from "../commands/acl-categories.ts";
import type { Session } from "../commands/session.ts";

export class CommandPlan {
  readonly command: Command<Session>;
  /** Undefined for a command of the connection. */
  readonly shape: CommandShape | undefined;
  readonly isWrite: boolean;
  /** Reads or writes the table's keys or functions, so it is refused during a restore. */
  readonly usesData: boolean;
  /** Held by CLIENT PAUSE WRITE. */
  readonly isPausedAsWrite: boolean;
  /** Allowed while a connection of RESP2 has subscriptions. */
  readonly isForSubscribers: boolean;
  readonly isNoAuth: boolean;
  readonly isNoMulti: boolean;
  readonly isAdmin: boolean;
  readonly isExec: boolean;
  /** Waits for others as long as its client wants: that time is no work. */
  readonly isWaiting: boolean;
  /** Not what has passwords in it; and an EXEC is noted by who knows what it ran. */
  readonly isSlowLogged: boolean;
  /** As in Redis, MONITOR leaves out what is administrative. */
  readonly isMonitored: boolean;
  /** Runs even in an open transaction instead of being queued. */
  readonly isTransactionControl: boolean;
  readonly latency = new LatencyHistogram();
  callCount = 0;
  totalMs = 0;
  failedCount = 0;
  rejectedCount = 0;

  constructor(command: Command<Session>) {
    const has = (flag: CommandFlag) => command.flags.includes(flag);
    this.command = command;
    this.shape = command.scope === "data" ? new CommandShape(command) : undefined;
    this.isWrite = has("write");
    this.usesData = command.scope === "data" || SESSION_READERS.has(command.name);
    this.isPausedAsWrite = this.isWrite || PAUSED_AS_WRITES.has(command.name);
    this.isForSubscribers = FOR_SUBSCRIBERS.test(command.name);
    this.isNoAuth = has("noauth");
    this.isNoMulti = has("nomulti");
    this.isAdmin = has("admin");
    this.isExec = command.name === "exec";
    this.isSlowLogged = !this.isNoAuth && !this.isExec;
    this.isMonitored = !categoriesOf(command).includes("admin") || ["lastsave", "role"].includes(command.name);
    this.isWaiting = has("blocking") || WAITING.has(command.name) || command.name.endsWith("subscribe");
    this.isTransactionControl = TRANSACTION_CONTROL.has(command.name);
  }

  resetStatistics(): void {
    this.latency.reset();
    this.callCount = 0;
    this.totalMs = 0;
    this.failedCount = 0;
    this.rejectedCount = 0;
  }
}

/** Redis holds these too, because it may pass them on to replicas. */
const PAUSED_AS_WRITES = new Set(["publish", "spublish", "pfcount"]);
const SESSION_READERS = new Set(["watch", "cluster|countkeysinslot", "cluster|getkeysinslot", "function|stats"]);
const FOR_SUBSCRIBERS = /^([ps]?(un)?subscribe|ping|quit|reset)$/;
const WAITING = new Set(["wait", "debug|sleep"]);
const TRANSACTION_CONTROL = new Set(["exec", "discard", "multi", "watch", "quit", "reset"]);
