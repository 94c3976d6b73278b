/**
 * What a node counts of its clients: plain numbers that hot paths add to; INFO and the metrics read them.
 * A command counts once, at the node that the client asked, when its reply is known, whoever executed it and in however
 * many parts: so the sums over all nodes are what clients sent. What peers ask for is not counted here. As in Redis,
 * what was refused before it ran is a rejected call, and a command that MULTI queued counts when EXEC runs it.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock } from "../../base/clock.ts";
import { findDurationBucket } from "../../base/durations.ts";
import { SharedLimit } from "../../base/shared-limit.ts";
import { CommandCounts } from "../../calls/command-counts.ts";
import { NO_TABLE } from "../../calls/tables.ts";
import type { TableId } from "../../meta/ids.ts";
import { headerNumber, lineEnd, replyEnd } from "../../resp/reply-scan.ts";
import type { Client } from "../client.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";
import type { QueuedCommand } from "../state/exec-reply.ts";
import type { ReplyWatcher } from "../state/reply-queue.ts";
import { reasonOfError } from "./error-reasons.ts";
import { EventLoopUse } from "./event-loop-use.ts";
import { LatencyEvents } from "./latency-events.ts";
import { MemoryPeak } from "./memory-peak.ts";
import type { SlowCommand, SlowLog } from "./slow-log.ts";

/** Weight of the newest second in the shown rates. */
const RATE_WEIGHT = 0.25;

/** The limit for an error's first word. Redis's are shorter. */
const ERROR_NAME_BYTES = 32;
/** The node's errors have some twenty names, but scripts can invent more. A name counts for the table that got it first. */
const MAX_ERROR_NAMES = 128;

/** Errors of commands that no slot has taken, wherever that was found out. */
const REJECTIONS: ReadonlySet<string> = new Set(["CLUSTERDOWN", "NOREPLICAS", "OOM", "TRYAGAIN"]);

const MINUS = 45;
const ARRAY = 42;
const ERROR_BEHIND_LINE = Buffer.from("\r\n-");

/** A command whose reply comes later. */
export interface AwaitedCommand {
  readonly client: Client;
  readonly plan: CommandPlan;
  /** Stays as it is until the reply is there. */
  readonly argv: Argv;
  /** When it began, monotonic ms. */
  readonly begunMs: number;
  /** For an EXEC: the commands that it runs. */
  readonly queued?: readonly QueuedCommand[];
}

export class Statistics implements ReplyWatcher<AwaitedCommand> {
  readonly memory = new MemoryPeak();
  readonly eventLoop = new EventLoopUse();
  /** The counts of all tables, and of clients that have none. Each table has its own in its view. */
  readonly totals = new CommandCounts();
  inputBytes = 0;
  outputBytes = 0;
  /** Reads from sockets that brought something, and writes to them. */
  readCount = 0;
  writeCount = 0;
  commandCount = 0;
  errorCount = 0;
  /** Error replies by their first word. */
  readonly errors = new Map<string, number>();
  connectionCount = 0;
  rejectedConnections = 0;
  protocolErrors = 0;
  /** Connections that were closed for their output limits. */
  outputLimitCloses = 0;
  /** Smoothed, a second. */
  commandsPerSecond = 0;
  inputBytesPerSecond = 0;
  outputBytesPerSecond = 0;
  /** Commands that take at least so long are noted, in the slow log or as events of latency. */
  slowMs = 10;
  readonly latencyEvents: LatencyEvents;
  /** Is notified of each EXEC with queued commands when it has its reply. */
  onExec: (exec: AwaitedCommand, hasRun: boolean) => void = () => {};
  /** Called with each error reply, which is valid only during the call. */
  onError: (reply: Buffer, client: Client, plan: CommandPlan | undefined) => void = () => {};
  readonly #clock: Clock;
  readonly #slowLog: SlowLog;
  readonly #errorNames = new SharedLimit(MAX_ERROR_NAMES);
  #batchMs: number | undefined;
  readonly #endBatch = () => {
    this.#batchMs = undefined;
  };
  /** At the last tick: commands, bytes in and out. */
  #last = { commands: 0, input: 0, output: 0 };

  constructor(clock: Clock, slowLog: SlowLog) {
    this.#clock = clock;
    this.#slowLog = slowLog;
    this.latencyEvents = new LatencyEvents(clock);
  }

  /** Infinity turns either off. */
  setThreshold(of: "slowLog" | "latencyEvents", thresholdMs: number): void {
    (of === "slowLog" ? this.#slowLog : this.latencyEvents).thresholdMs = thresholdMs;
    this.slowMs = Math.min(this.#slowLog.thresholdMs, this.latencyEvents.thresholdMs);
  }

  /** Counts a command that has its reply, and returns false if it was rejected. @param error the reply's first word, if it is one. */
  count(plan: CommandPlan, elapsedMs: number, error: string | undefined): boolean {
    if (error !== undefined && REJECTIONS.has(error)) {
      plan.rejectedCount++;
      return false;
    }
    this.commandCount++;
    plan.callCount++;
    plan.totalMs += elapsedMs;
    plan.latency.add(elapsedMs);
    if (error !== undefined) plan.failedCount++;
    return true;
  }

  /** Adds a command that `count` has accepted to the metrics of its table and of the node. */
  countTimed(client: Client, { countsRow }: CommandPlan, elapsedMs: number): void {
    const bucket = findDurationBucket(elapsedMs);
    client.session.access.table.counts.add(countsRow, bucket, elapsedMs);
    this.totals.add(countsRow, bucket, elapsedMs);
  }

  /** As `countTimed`, for a command whose duration is no latency: it has waited on purpose, or has run inside an EXEC. */
  #countUntimed(client: Client, { countsRow }: CommandPlan): void {
    client.session.access.table.counts.addUntimed(countsRow);
    this.totals.addUntimed(countsRow);
  }

  /** Counts an error reply by its first word, which it returns. */
  countError(reply: Buffer, client: Client, plan: CommandPlan | undefined): string {
    this.onError(reply, client, plan);
    return this.countErrorText(reply.toString("latin1", 1, 1 + ERROR_NAME_BYTES), client);
  }

  /** As `countError`. Also for an error that replaces a reply, because the command's turn was not logged or not committed. */
  countErrorText(text: string, client: Client): string {
    this.errorCount++;
    const name = /^[A-Z0-9_-]+/i.exec(text)?.[0] ?? "ERR";
    const count = this.errors.get(name);
    const { table } = client.session.access;
    if (count !== undefined || this.#errorNames.take(table.id)) this.errors.set(name, (count ?? 0) + 1);
    const reason = reasonOfError(name, text);
    table.counts.addError(reason);
    this.totals.addError(reason);
    return name;
  }

  /**
   * Counts the commands that an EXEC ran, by its reply: nothing where that is an error or nil. Each gets its
   * share of the time, as they run as one; they are in the slow log as one, too.
   */
  countQueued(exec: AwaitedCommand, reply: Buffer, elapsedMs: number): void {
    const { client, argv, queued = [] } = exec;
    if (queued.length === 0) return;
    const hasRun = reply[0] === ARRAY && headerNumber(reply, 0) === queued.length;
    this.onExec(exec, hasRun);
    if (!hasRun) return;
    if (elapsedMs >= this.slowMs) {
      this.noteSlow(client, { plan: exec.plan, argv, queued: queued.map((command) => command.argv) }, elapsedMs);
    }
    const mayHaveErrors = reply.includes(ERROR_BEHIND_LINE);
    let at = mayHaveErrors ? lineEnd(reply, 0) : 0;
    for (const { plan } of queued) {
      const start = at;
      if (mayHaveErrors) at = replyEnd(reply, start);
      const error = reply[start] === MINUS ? this.countError(reply.subarray(start, at), client, plan) : undefined;
      if (this.count(plan, elapsedMs / queued.length, error)) this.#countUntimed(client, plan);
    }
  }

  /** Counts a command whose reply comes later. */
  onReply(command: AwaitedCommand, buf: Buffer, start: number, end: number): void {
    const { client, plan, argv, begunMs } = command;
    // What waits for data or followers takes as long as its client wants: that is no work, and not slow.
    const elapsedMs = plan.command.isWaiting ? 0 : this.#replyMs() - begunMs;
    const error = buf[start] === MINUS ? this.countError(buf.subarray(start, end), client, plan) : undefined;
    if (this.count(plan, elapsedMs, error)) {
      if (plan.command.isWaiting) this.#countUntimed(client, plan);
      else this.countTimed(client, plan, elapsedMs);
    }
    if (plan.command.isExec) this.countQueued(command, buf.subarray(start, end), elapsedMs);
    else if (elapsedMs < this.slowMs || !plan.command.isSlowLogged) return;
    // A blocked command has run behind the one that served it, whose reply may be known only later in this turn.
    else if (plan.command.isWaiting) setImmediate(() => this.noteSlow(client, { plan, argv }, elapsedMs));
    else this.noteSlow(client, { plan, argv }, elapsedMs);
  }

  /** Replies of peers come many at once: the clock is read once for them. */
  #replyMs(): number {
    if (this.#batchMs === undefined) {
      this.#batchMs = this.#clock.monotonicMs();
      queueMicrotask(this.#endBatch);
    }
    return this.#batchMs;
  }

  noteSlow(client: Client, command: SlowCommand & { readonly plan: CommandPlan }, elapsedMs: number): void {
    const event = command.plan.command.flags.includes("fast") ? "fast-command" : "command";
    this.latencyEvents.add(client.session.access.table.id, event, elapsedMs);
    if (elapsedMs < this.#slowLog.thresholdMs) return;
    const table = client.session.access.audienceOf(command.plan)?.id ?? NO_TABLE;
    this.#slowLog.add(client, { ...command, table }, elapsedMs);
  }

  /** Forgets what was slow in deleted tables. */
  keepTables(exists: (table: TableId) => boolean): void {
    this.#slowLog.keepTables(exists);
    this.latencyEvents.keepTables(exists);
  }

  /** To be called once a second. */
  tick(): void {
    this.memory.measure();
    this.eventLoop.tick();
    const now = { commands: this.commandCount, input: this.inputBytes, output: this.outputBytes };
    const last = this.#last;
    this.#last = now;
    this.commandsPerSecond += RATE_WEIGHT * (now.commands - last.commands - this.commandsPerSecond);
    this.inputBytesPerSecond += RATE_WEIGHT * (now.input - last.input - this.inputBytesPerSecond);
    this.outputBytesPerSecond += RATE_WEIGHT * (now.output - last.output - this.outputBytesPerSecond);
  }

  reset(): void {
    this.inputBytes = 0;
    this.outputBytes = 0;
    this.readCount = 0;
    this.writeCount = 0;
    this.commandCount = 0;
    this.errorCount = 0;
    this.errors.clear();
    this.#errorNames.clear();
    this.connectionCount = 0;
    this.rejectedConnections = 0;
    this.protocolErrors = 0;
    this.outputLimitCloses = 0;
    this.eventLoop.reset();
    this.#last = { commands: 0, input: 0, output: 0 };
  }
}
