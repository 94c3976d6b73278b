/**
 * The node's client statistics: plain counters that hot paths increment, and that INFO and the metrics read.
 * - A command is counted once, on its client's node, when its reply is known. Commands forwarded by peers are not counted.
 *   The sum over all nodes therefore equals what clients sent, even if commands were split.
 * - As in Redis, a command that is refused before it runs counts as a rejected call.
 * - As in Redis, a command queued by MULTI is counted when EXEC runs it.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock } from "../../base/clock.ts";
import { findDurationBucket } from "../../base/durations.ts";
import { CommandCounts } from "../../calls/command-counts.ts";
import { NO_TABLE } from "../../calls/tables.ts";
import type { TableId } from "../../meta/ids.ts";
import { headerNumber, lineEnd, replyEnd } from "../../resp/reply-scan.ts";
import type { Client } from "../client.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";
import type { QueuedCommand } from "../state/exec-reply.ts";
import type { ReplyWatcher } from "../state/reply-queue.ts";
import { ErrorCounts } from "./error-counts.ts";
import { reasonOfError } from "./error-reasons.ts";
import { EventLoopUse } from "./event-loop-use.ts";
import { LatencyEvents } from "./latency-events.ts";
import { MemoryPeak } from "./memory-peak.ts";
import type { SlowCommand, SlowLog } from "./slow-log.ts";

/** The weight of the latest second in the moving averages of commands and bytes per second. */
const RATE_WEIGHT = 0.25;

/** The maximum length of an error's name, which is its first word. All of Redis's error names are shorter. */
const ERROR_NAME_BYTES = 32;

/** Errors which mean that no slot accepted the command. They count as rejected calls, whichever node produced them. */
const REJECTIONS: ReadonlySet<string> = new Set(["CLUSTERDOWN", "NOREPLICAS", "OOM", "TRYAGAIN"]);

const MINUS = 45;
const ARRAY = 42;
const ERROR_BEHIND_LINE = Buffer.from("\r\n-");

/** A command whose reply comes later. */
export interface AwaitedCommand {
  readonly client: Client;
  readonly plan: CommandPlan;
  /** The arguments, which must stay unchanged until the reply arrives. */
  readonly argv: Argv;
  /** When the command started, in monotonic ms. */
  readonly begunMs: number;
  /** For an EXEC: the commands that it runs. */
  readonly queued?: readonly QueuedCommand[];
}

export class Statistics implements ReplyWatcher<AwaitedCommand> {
  readonly memory = new MemoryPeak();
  readonly eventLoop = new EventLoopUse();
  /** The node-wide command counts, including clients that are in no table. The counts per table are in `TableView.counts`. */
  readonly totals = new CommandCounts();
  inputBytes = 0;
  outputBytes = 0;
  /** The numbers of non-empty socket reads and of socket writes. */
  readCount = 0;
  writeCount = 0;
  commandCount = 0;
  errorCount = 0;
  readonly errors = new ErrorCounts();
  connectionCount = 0;
  rejectedConnections = 0;
  protocolErrors = 0;
  /** The number of connections that were closed for exceeding their output buffer limits. */
  outputLimitCloses = 0;
  /** The rates are exponential moving averages, which `tick` updates. */
  commandsPerSecond = 0;
  inputBytesPerSecond = 0;
  outputBytesPerSecond = 0;
  /** The lower of the thresholds of the slow log and the latency monitor. */
  slowMs = 10;
  readonly latencyEvents: LatencyEvents;
  /** Called when an EXEC with queued commands gets its reply. */
  onExec: (exec: AwaitedCommand, hasRun: boolean) => void = () => {};
  /** Called with each error reply, which is valid only during the call. */
  onError: (reply: Buffer, client: Client, plan: CommandPlan | undefined) => void = () => {};
  readonly #clock: Clock;
  readonly #slowLog: SlowLog;
  #batchMs: number | undefined;
  readonly #endBatch = () => {
    this.#batchMs = undefined;
  };
  /** The totals of commands, input bytes and output bytes at the last call of `tick`. */
  #last = { commands: 0, input: 0, output: 0 };

  constructor(clock: Clock, slowLog: SlowLog) {
    this.#clock = clock;
    this.#slowLog = slowLog;
    this.latencyEvents = new LatencyEvents(clock);
  }

  /** Sets the threshold of the slow log or of the latency monitor. Infinity disables it. */
  setThreshold(of: "slowLog" | "latencyEvents", thresholdMs: number): void {
    (of === "slowLog" ? this.#slowLog : this.latencyEvents).thresholdMs = thresholdMs;
    this.slowMs = Math.min(this.#slowLog.thresholdMs, this.latencyEvents.thresholdMs);
  }

  /** Counts a command that has its reply. Returns false if it was rejected. `error` is the first word of an error reply. */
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

  /** Like `countTimed`, but records no latency. For commands that wait on purpose or run inside an EXEC. */
  #countUntimed(client: Client, { countsRow }: CommandPlan): void {
    client.session.access.table.counts.addUntimed(countsRow);
    this.totals.addUntimed(countsRow);
  }

  /** Counts an error reply by its first word, which it returns. */
  countError(reply: Buffer, client: Client, plan: CommandPlan | undefined): string {
    this.onError(reply, client, plan);
    return this.countErrorText(reply.toString("latin1", 1, 1 + ERROR_NAME_BYTES), client);
  }

  /**
   * Like `countError`, but takes the error's text. It is also called when an error replaces a reply because the writes of its
   * turn could not be logged or committed.
   */
  countErrorText(text: string, client: Client): string {
    this.errorCount++;
    const name = /^[A-Z0-9_-]+/i.exec(text)?.[0] ?? "ERR";
    const { table } = client.session.access;
    this.errors.add(table.id, name);
    const reason = reasonOfError(name, text);
    table.counts.addError(reason);
    this.totals.addError(reason);
    return name;
  }

  /**
   * Counts the commands that an EXEC ran. Counts nothing if EXEC replied with an error or nil.
   * The commands run as a unit, so they share the elapsed time equally and get a single slow log entry.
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
    // A command that waits for data or followers counts as 0 ms. The client chose to wait, so the command is not slow.
    const elapsedMs = plan.command.isWaiting ? 0 : this.#replyMs() - begunMs;
    const error = buf[start] === MINUS ? this.countError(buf.subarray(start, end), client, plan) : undefined;
    if (this.count(plan, elapsedMs, error)) {
      if (plan.command.isWaiting) this.#countUntimed(client, plan);
      else this.countTimed(client, plan, elapsedMs);
    }
    if (plan.command.isExec) this.countQueued(command, buf.subarray(start, end), elapsedMs);
    else if (elapsedMs < this.slowMs || !plan.command.isSlowLogged) return;
    // For a blocking command, add the slow log entry after this turn.
    // It must come after the entry of the command that unblocked it, which may finish later in this turn.
    else if (plan.command.isWaiting) setImmediate(() => this.noteSlow(client, { plan, argv }, elapsedMs));
    else this.noteSlow(client, { plan, argv }, elapsedMs);
  }

  /**
   * Returns the monotonic time, cached until the next microtask. Replies from peers arrive in batches, so this reads the clock
   * only once per batch.
   */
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

  /** Drops the slow log entries, latency events and error counts of deleted tables. */
  keepTables(exists: (table: TableId) => boolean): void {
    this.#slowLog.keepTables(exists);
    this.latencyEvents.keepTables(exists);
    this.errors.keepTables(exists);
  }

  /** Samples memory and event-loop use, and updates the per-second rates. Call it once a second. */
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
    this.errors.keepTables(() => false);
    this.connectionCount = 0;
    this.rejectedConnections = 0;
    this.protocolErrors = 0;
    this.outputLimitCloses = 0;
    this.eventLoop.reset();
    this.#last = { commands: 0, input: 0, output: 0 };
  }
}
