/**
 * Runs a large write in steps, which build the new value in a draft and encode the log entry.
 * The write is invisible until the last step commits it. Long writes to the same collection run one at a time.
 * If another command changes the collection meanwhile, the draft is discarded, and the last step executes the whole command.
 */

import type { Argv } from "../../base/argv.ts";
import { LARGE_ENTRY_BYTES } from "../../binlog/entry.ts";
import { appendGroup } from "../../binlog/group-writer.ts";
import { sliceWrite } from "../../commands/steps/write-slices.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { StepOutcome } from "../executor.ts";
import type { CallLoads } from "../misses/call-loads.ts";
import { DraftedWrite } from "./drafted-write.ts";
import { type PreparedWrite, SlotRun } from "./long-run.ts";

/** Whether a write should run in steps, because its value or its log entry is large. */
export function isLongWrite(command: DataCommand, argv: Argv): boolean {
  if (command.flags.includes("blocking") || command.flags.includes("random")) return false;
  return argv.sizeBytes() >= LARGE_ENTRY_BYTES || sliceWrite(command, argv) !== undefined;
}

export class LongWrite extends SlotRun {
  readonly #slices = sliceWrite(this.command, this.argv);
  readonly #payload =
    this.argv.sizeBytes() >= LARGE_ENTRY_BYTES ? this.node.log.writer.prepare([this.argv]) : undefined;
  #drafted: DraftedWrite | undefined;
  /** Pins the data of the last step, which may execute the whole command. */
  #loads: CallLoads | undefined;
  #hasWaited = false;
  #leaveQueue: (() => void) | undefined;
  #announce: (() => void) | undefined;
  #forgetKey: (() => void) | undefined;

  protected advance(reply: ReplyWriter): StepOutcome {
    const { host } = this;
    const waiting = this.#hasWaited ? undefined : this.#queueUp();
    if (waiting !== undefined) return this.waitFor(waiting);
    if (this.#payload?.step() === false) return "more";
    this.#drafted ??= this.#beginDraft();
    if (this.#drafted !== undefined) {
      const outcome = this.#drafted.step(host.nowMs());
      if (outcome !== "ready") return outcome === "miss" ? this.waitFor(this.#drafted.loading) : outcome;
    }
    const steps = [{ command: this.command, argv: this.argv }];
    this.#loads ??= this.node.loads.open({
      table: host.log.table,
      kind: "command",
      steps,
      dataOf: () => (host.isServing ? host.data : undefined),
    });
    const write = this.#prepared(this.#loads);
    const outcome = this.#loads.attempt(() => host.executePrepared(write, reply));
    if (outcome === "done") this.#announce?.();
    if (typeof outcome === "string") return outcome;
    return this.waitFor(Promise.all([outcome.loaded, this.#loads.noteMiss()]).then(() => undefined));
  }

  protected release(): void {
    this.#payload?.discard();
    this.#loads?.close();
    this.#forgetKey?.();
    this.#drafted?.close();
    this.#leaveQueue?.();
  }

  /**
   * Returns a promise that the run must await before it allocates memory, or undefined if it can start at once.
   * The promise resolves when earlier long writes to the same collection have ended, and flushes have caught up.
   */
  #queueUp(): Promise<void> | undefined {
    const { data, log } = this.host;
    this.#hasWaited = true;
    if (!this.#slices?.needsOldValue) return data.relief();
    const { before, leave } = this.node.draftQueues.enter(
      `${log.table}/${log.slot}/${this.argv.database}/${this.argv.text(1)}`,
    );
    this.#leaveQueue = leave;
    return before?.then(() => data.relief()) ?? data.relief();
  }

  #beginDraft(): DraftedWrite | undefined {
    const { command, argv, host } = this;
    const slices = this.#slices;
    if (slices === undefined) return undefined;
    const { deps } = this.node;
    const drafted = new DraftedWrite({ command, argv, slices, level: deps.level(), kind: "command" }, host.data, deps);
    const key = { database: argv.database, key: argv.view(1) };
    if (slices.needsOldValue) this.#forgetKey = host.onTouched(key, () => drafted.close());
    return drafted;
  }

  #prepared(loads: CallLoads): PreparedWrite {
    const { command, argv, ticket, node, host } = this;
    return {
      command,
      ticket,
      loads,
      execute: (context) => {
        context.tx.database = argv.database;
        const execute: DataCommand["execute"] = (whole) => (this.#drafted ?? command).execute(whole);
        node.events.run(host.log.table, { ...command, execute }, { argv, ...context });
        this.#announce = node.events.announceLast;
      },
      append: (receipt) => {
        const [{ writer }, prepared] = [node.log, this.#payload];
        if (receipt !== undefined) prepared?.addReceipt(receipt);
        if (prepared === undefined) appendGroup(writer, node.stamp, [{ log: host.log, commands: [{ argv }], receipt }]);
        else writer.appendPrepared(host.log, node.stamp, prepared);
        this.#drafted?.beforeCommit();
      },
    };
  }
}
