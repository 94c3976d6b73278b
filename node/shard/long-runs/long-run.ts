/** The base class of long reads and long writes. It decides when a run is refused, and releases the run's resources when it ends. */

import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { delay } from "../../base/clock.ts";
import type { SlotLog } from "../../binlog/log-index.ts";
import type { Receipt } from "../../binlog/receipts/receipt.ts";
import type { DataCommand, DataContext } from "../../commands/table/command.ts";
import type { Ticket } from "../../meta/ticket.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { CommandRequest, LongRun, SlotExecutor, StepOutcome } from "../executor.ts";
import type { KeyspaceCounts } from "../keyspace-counts.ts";
import type { CallLoads } from "../misses/call-loads.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Miss, SlotData } from "../slot-data.ts";

/** How long a run waits for its leader to serve again before it is refused. */
const MAX_UNSERVED_MS = 2000;
const SERVING_POLL_MS = 2;

/** The last step of a long write, which is one transaction of the slot. */
export interface PreparedWrite {
  readonly command: DataCommand;
  readonly ticket?: Ticket | undefined;
  readonly loads: CallLoads;
  execute(context: Omit<DataContext, "argv">): void;
  /** Appends the log entry. It is called just before the commit, and only if `execute` changed data. */
  append(receipt: Receipt | undefined): void;
}

/** What a run needs of its SlotShard. */
export interface RunHost extends Pick<SlotExecutor, "onTouched" | "isServing" | "leadership"> {
  readonly data: SlotData;
  readonly log: SlotLog;
  readonly keyspace: KeyspaceCounts;
  /** Counts the events, such as a change of role, after which the data may change without a command of this leader. */
  readonly interruptionCount: number;
  readonly isLeading: boolean;
  nowMs(): number;
  /** Records that a command may read the slot in this turn (see `Leaderships.noteUse`). */
  noteUse(): void;
  /** Whether the command may run now. If not, the slot stores the reason in its `refusal`. */
  admits(command: DataCommand): boolean;
  /** Whether a forwarded write with this ticket may still run here. */
  takesTicket(ticket: Ticket): boolean;
  /** Refuses the run temporarily, so that the caller starts the command again. */
  refuseForNow(): "refused";
  refuseFault(thrown: unknown): "refused";
  executePrepared(write: PreparedWrite, reply: ReplyWriter): "done" | "refused" | Miss;
}

export abstract class SlotRun implements LongRun {
  protected readonly host: RunHost;
  protected readonly node: ShardNode;
  protected readonly command: DataCommand;
  protected readonly argv: Argv;
  protected readonly ticket: Ticket | undefined;
  #loading: Promise<void> = Promise.resolve();
  #interruptionCount: number | undefined;
  #unservedSinceMs: number | undefined;
  #isEnded = false;

  constructor(host: RunHost, node: ShardNode, call: CommandRequest) {
    this.host = host;
    this.node = node;
    this.command = call.command;
    this.argv = call.argv;
    this.ticket = call.ticket;
  }

  step(reply: ReplyWriter): StepOutcome {
    assert(!this.#isEnded, "a run that has ended makes no more steps");
    const { node } = this;
    node.activity.enter(this.host.log.table, this.command.activityCode);
    const outcome = this.#attempt(reply);
    node.activity.leave();
    if (outcome === "done") node.executedCount++;
    if (outcome === "done" || outcome === "refused") this.cancel();
    return outcome;
  }

  loaded(): Promise<void> {
    return this.#loading;
  }

  cancel(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.release();
  }

  protected abstract advance(reply: ReplyWriter): StepOutcome;
  protected abstract release(): void;

  /** A subclass may return a promise here, to make the next step wait instead of being refused. */
  protected holdOn(): Promise<void> | undefined {
    return undefined;
  }

  protected waitFor(loading: Promise<void>): "miss" {
    this.#loading = loading;
    return "miss";
  }

  /**
   * Returns a short delay while the leader has paused serving, for up to MAX_UNSERVED_MS. A leader pauses when its lease renewal
   * is late, or when a consistent table has too much uncommitted data. A run that restarted at each pause might never end.
   */
  #awaitServing(): Promise<void> | undefined {
    if (this.host.isServing || !this.host.isLeading) {
      this.#unservedSinceMs = undefined;
      return undefined;
    }
    const { clock } = this.node.deps;
    this.#unservedSinceMs ??= clock.monotonicMs();
    return clock.monotonicMs() - this.#unservedSinceMs < MAX_UNSERVED_MS ? delay(clock, SERVING_POLL_MS) : undefined;
  }

  #attempt(reply: ReplyWriter): StepOutcome {
    const { host } = this;
    const holding = this.holdOn() ?? this.#awaitServing();
    if (holding !== undefined) return this.waitFor(holding);
    if (!host.admits(this.command)) return "refused";
    if (this.ticket !== undefined && !host.takesTicket(this.ticket)) return host.refuseForNow();
    this.#interruptionCount ??= host.interruptionCount;
    if (this.#interruptionCount !== host.interruptionCount) return host.refuseForNow();
    const { leaderships } = this.node;
    leaderships.noteExpiries();
    try {
      const outcome = this.advance(reply);
      // This refuses no write that has taken effect, because its entry is in the turn already.
      leaderships.admitExpiries(host.log.table);
      return outcome;
    } catch (thrown) {
      return host.refuseFault(thrown);
    }
  }
}
