/** What long reads and long writes share: when they are refused, and that they let go of all they hold when they end. */

import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { delay } from "../../base/clock.ts";
import type { SlotLog } from "../../binlog/log-index.ts";
import type { DataCommand, DataContext } from "../../commands/table/command.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { LongRun, SlotExecutor, StepOutcome } from "../executor.ts";
import type { KeyspaceCounts } from "../keyspace-counts.ts";
import type { ShardNode } from "../shard-node.ts";
import type { SlotData } from "../slot-data.ts";

/** How long a run keeps its work while its leader does not serve. */
const MAX_UNSERVED_MS = 2000;
const SERVING_POLL_MS = 2;

/** The last step of a long write, which is one transaction of the slot. */
export interface PreparedWrite {
  readonly command: DataCommand;
  execute(context: Omit<DataContext, "argv">): void;
  /** Called where `execute` changed something: makes the log entry, and the commit follows. */
  append(): void;
}

/** What a run needs of its SlotShard. */
export interface RunHost extends Pick<SlotExecutor, "onTouched" | "isServing"> {
  readonly data: SlotData;
  readonly log: SlotLog;
  readonly keyspace: KeyspaceCounts;
  /** Grows whenever the data may change other than by a command of this leader. */
  readonly interruptionCount: number;
  readonly isConsistent: boolean;
  readonly isLeading: boolean;
  nowMs(): number;
  /** See `Leaderships.noteUse`. */
  noteUse(): void;
  /** Whether the command may run now. If not, the refusal is set. */
  admits(command: DataCommand): boolean;
  /** Refuses a run that must begin again. */
  refuseForNow(): "refused";
  refuseFault(thrown: unknown): "refused";
  executePrepared(write: PreparedWrite, reply: ReplyWriter): Exclude<StepOutcome, "more">;
}

export abstract class SlotRun implements LongRun {
  protected readonly host: RunHost;
  protected readonly node: ShardNode;
  protected readonly command: DataCommand;
  protected readonly argv: Argv;
  #loading: Promise<void> = Promise.resolve();
  #interruptionCount: number | undefined;
  #unservedSinceMs: number | undefined;
  #isEnded = false;

  constructor(host: RunHost, node: ShardNode, call: { readonly command: DataCommand; readonly argv: Argv }) {
    this.host = host;
    this.node = node;
    this.command = call.command;
    this.argv = call.argv;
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

  /** What it waits for before a step, in place of being refused. */
  protected holdOn(): Promise<void> | undefined {
    return undefined;
  }

  protected waitFor(loading: Promise<void>): "miss" {
    this.#loading = loading;
    return "miss";
  }

  /**
   * A leader pauses when a renewal of its lease is late, or while much of a consistent table is uncommitted.
   * A run that began again at each such pause might never end.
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
    this.#interruptionCount ??= host.interruptionCount;
    if (this.#interruptionCount !== host.interruptionCount) return host.refuseForNow();
    try {
      return this.advance(reply);
    } catch (thrown) {
      return host.refuseFault(thrown);
    }
  }
}
