/** Replays one command in steps (stepped-command.ts). Nothing else changes the slot meanwhile, so it needs no lock. */

import type { Clock } from "../../base/clock.ts";
import type { Steps } from "../../base/steps.ts";
import type { DataContext } from "../../commands/table/command.ts";
import { MISS } from "../../engine/transaction.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { BatchStep } from "../executor.ts";
import { Prefetcher } from "../long-runs/prefetcher.ts";
import { oneSlot, SteppedCommand, type StepStamp, takeStep } from "../long-runs/stepped-command.ts";
import type { SlotData } from "../slot-data.ts";

/** Replays a long command's log entry in steps. It has the same methods as `DraftedWrite`, so one replay loop drives both. */
export class SteppedReplay {
  /** Resolves when the next step can go on after a miss. */
  loading: Promise<void> = Promise.resolve();
  readonly #prefetcher: Prefetcher;
  readonly #step: BatchStep;
  readonly #clock: Clock;
  readonly #reply: ReplyWriter;
  readonly #steps: Steps;
  #stepped: SteppedCommand | undefined;

  constructor(
    entry: BatchStep & { readonly header: StepStamp },
    data: SlotData,
    { clock, memory }: { readonly clock: Clock; readonly memory: WorkingMemory },
  ) {
    const { nowMs, seed, level } = entry.header;
    this.#step = entry;
    this.#clock = clock;
    this.#prefetcher = new Prefetcher(data, "replay");
    this.#reply = new ReplyWriter(memory, { isLimited: false });
    this.#stepped = new SteppedCommand(oneSlot(data), { nowMs, seed, level }, { loads: this.#prefetcher.loads });
    this.#steps = this.#prepare(this.#stepped);
  }

  /** Runs one step. Returns `ready` when `execute` may be called. */
  step(): "more" | "miss" | "ready" {
    try {
      if (takeStep(this.#steps, { clock: this.#clock, prefetcher: this.#prefetcher })) return "ready";
      const loading = this.#prefetcher.load();
      if (loading === undefined) return "more";
      this.loading = loading;
      return "miss";
    } catch (thrown) {
      if (thrown !== MISS) throw thrown;
      // The database is closed. Fall back to running the command in one go, because that path can wait for the database.
      this.close();
      return "ready";
    }
  }

  /** Applies the prepared writes in the slot's transaction. If the preparation was abandoned, it executes the whole command. */
  execute(context: DataContext): void {
    if (this.#stepped === undefined) this.#step.command.execute(context);
    else this.#stepped.apply(context.tx);
  }

  beforeCommit(): void {
    this.#stepped?.beforeCommit();
  }

  close(): void {
    this.#prefetcher.close();
    this.#stepped?.close();
    this.#stepped = undefined;
  }

  *#prepare(stepped: SteppedCommand): Steps {
    // Discard the reply at each step. Nobody reads it, and it may be as large as the value.
    for (const _ of stepped.execute(this.#step, this.#reply)) yield this.#reply.rewind(0);
    yield* stepped.prepareCommit();
  }
}
