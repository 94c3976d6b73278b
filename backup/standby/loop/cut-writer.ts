/**
 * Writes one planned cut to the standby, in two phases.
 * First every slot stores (stages) its part, and only then do the slots apply them.
 * The base copies that fill an empty slot are the exception, and are applied at once.
 * That is safe because the table serves no reads until it is filled.
 */

import { assert, present } from "../../../node/base/assert.ts";
import { backoffMs } from "../../../node/base/backoff.ts";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import { runLimited } from "../../../node/base/run-limited.ts";
import type { StandbyReport } from "../../../node/meta/api/standby-api.ts";
import type { CutMark, SourcePosition } from "../../../node/meta/tables/standby.ts";
import type { StagedPiece } from "../../../node/shard/standby/standby-slot.ts";
import { PieceCutter } from "../core/pieces.ts";
import { NO_DIGEST } from "../core/promotion.ts";
import { isFilled, type Part, type TableView } from "../core/survey.ts";
import type { CutPlan, SlotCopy, SlotStep, SourceCopies } from "../ports.ts";
import { digestOf } from "./cut-digest.ts";
import type { GuardedArchive } from "./guarded-archive.ts";
import { Setback } from "./setback.ts";
import { lostPart, type StandbyTable } from "./standby-table.ts";

/** How many slots are sent their log entries at once. Each needs a buffer of up to MAX_PIECE_BYTES. */
const CONCURRENT_STAGES = 16;
const CONCURRENT_BASES = 4;
/** How many whole slots a cut copies at once. The number is low because a copy may need a replay in a scratch database. */
const CONCURRENT_REPLAYS = 2;
/**
 * How often a cut that copies whole slots is retried without progress, which takes about half a minute.
 * After that, the cut is abandoned, together with the copies already sent.
 */
const MAX_REPAIR_RETRIES = 8;
const REPAIR_BACKOFF = { initialMs: 500, maxMs: 5000 };

export interface CutWriterDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly table: StandbyTable;
  readonly archive: GuardedArchive;
  readonly copies: SourceCopies;
}

interface PlannedPart extends Part {
  /** The slot's new data. Undefined if there is none, and the slot only records that it has reached the cut. */
  readonly step: SlotStep | undefined;
}

export class CutWriter {
  /** The progress of copying whole slots, for the report. Undefined if the standby is already filled and this plan copies no slot. */
  readonly progress: StandbyReport["copy"];
  readonly #plan: CutPlan;
  readonly #view: TableView;
  readonly #signal: AbortSignal;
  readonly #deps: CutWriterDeps;
  /** Each slot's current position in the source's log. The cut's entries follow this position. */
  readonly #positions: (SourcePosition | undefined)[];
  readonly #fills: ReadonlySet<SlotStep>;

  constructor(
    { plan, view, signal }: { readonly plan: CutPlan; readonly view: TableView; readonly signal: AbortSignal },
    deps: CutWriterDeps,
  ) {
    this.#plan = plan;
    this.#view = view;
    this.#signal = signal;
    this.#deps = deps;
    this.#positions = [...view.positions];
    const copied = plan.steps.filter(({ copy }) => copy !== undefined);
    this.#fills = new Set(isFilled(view) ? [] : copied.filter(({ slot }) => view.unfilledSlots.has(slot)));
    const cause = isFilled(view) ? copied[0]?.copy?.cause : "Fill";
    const totalSlots = cause === "Fill" ? view.positions.length : copied.length;
    this.progress = cause && { cause, doneSlots: totalSlots - copied.length, totalSlots, copiedBytes: 0 };
  }

  /**
   * Writes the plan to the slots, and returns the table's new state.
   * If this fails, the caller must run `StandbyTable.survey` before the next change.
   */
  async write(): Promise<TableView> {
    const { table } = this.#deps;
    table.beginChange();
    await this.#fill();
    const view = this.#plan.timeMs === 0 ? this.#viewAfterFill() : await this.#writeCut();
    table.advance(view);
    return view;
  }

  /**
   * Returns the table's state after a plan that only loaded base copies.
   * The slots then have data, but are not at a common cut yet.
   */
  #viewAfterFill(): TableView {
    assert(this.#fills.size === this.#plan.steps.length && !this.#plan.isFinal, "a plan without a time only fills");
    return { ...this.#view, positions: this.#positions };
  }

  async #writeCut(): Promise<TableView> {
    const { table } = this.#deps;
    const positions = [...this.#positions];
    for (const { slot, last } of this.#plan.steps) positions[slot] = last;
    assert(!positions.includes(undefined), "a cut has a position for every slot");
    const cut = { number: table.drawNumber(), timeMs: this.#plan.timeMs, digest: digestOf(positions) };
    const steps = new Map(this.#plan.steps.map((step) => [step.slot, step]));
    // Include the slots that have only a base copy so far, even if the cut has no entries for them.
    // After a restart, the replicator counts a slot as filled only if the slot has applied a cut.
    const slots = new Set([...steps.keys(), ...this.#view.unfilledSlots]);
    if (slots.size === 0) slots.add(0);
    const parts = [...slots].map((slot) => ({
      slot,
      cut,
      last: present(positions[slot], "a slot's position"),
      step: steps.get(slot),
    }));

    await this.#stageAll(parts);
    this.#signal.throwIfAborted();
    // Apply the whole-slot copies before the other slots' log entries.
    // Copies are more likely to fail, because a change of leader loses them.
    // If one fails before anything else is applied, all slots are still at the previous cut.
    await table.apply(parts.filter((part) => this.#isReplayed(part)));
    await table.apply(parts.filter((part) => !this.#isReplayed(part)));
    return { positions, reached: cut, timeMs: cut.timeMs, unfilledSlots: new Set(), seal: undefined };
  }

  async #fill(): Promise<void> {
    if (this.#fills.size === 0) return;
    const { table, copies } = this.#deps;
    const cut = { number: table.drawNumber(), timeMs: 0, digest: NO_DIGEST };
    await runLimited([...this.#fills], CONCURRENT_BASES, async ({ slot, copy }) => {
      const { base } = present(copy, "a base copy");
      const last = await this.#stageCopy(slot, cut, () => copies.openBase(base, this.#signal));
      await table.apply([{ slot, cut, last }]);
      this.#positions[slot] = last;
    });
  }

  #isReplayed({ step }: PlannedPart): boolean {
    return step?.copy !== undefined && !this.#fills.has(step);
  }

  async #stageAll(parts: readonly PlannedPart[]): Promise<void> {
    const { clock, logger, table } = this.#deps;
    const copyCount = parts.filter((part) => this.#isReplayed(part)).length;
    let fewestUnstaged = parts.length;
    for (let retryCount = 0, isFirst = true; ; retryCount++, isFirst = false) {
      try {
        const unstaged = copyCount > 0 ? await this.#resumeRepair(parts) : parts;
        if (!isFirst && unstaged.length < fewestUnstaged) retryCount = 0;
        fewestUnstaged = Math.min(fewestUnstaged, unstaged.length);
        await this.#stage(unstaged);
        if ((await table.confirmParts(parts)).length > 0) throw lostPart({ isTransient: true });
        return;
      } catch (error) {
        const isWorthKeeping = copyCount > 0 && (this.progress?.copiedBytes ?? 0) > 0;
        const canRetry = error instanceof Setback && error.isTransient && retryCount < MAX_REPAIR_RETRIES;
        if (!isWorthKeeping || !canRetry) throw error;
        logger.warn({ reason: error.problem.reason }, `the repair is tried again: ${error.message}`);
        await delay(clock, backoffMs(REPAIR_BACKOFF, retryCount, 1), this.#signal);
      }
    }
  }

  /** Prepares an attempt at a cut that copies whole slots. Returns the parts that the slots have not staged yet. */
  async #resumeRepair(parts: readonly PlannedPart[]): Promise<readonly PlannedPart[]> {
    const { table } = this.#deps;
    // Call `confirmParts` before sending any copy, for two reasons:
    // - It checks the slots' positions, which a node does not do when it receives a copy.
    // - It waits for the followers to apply the previous cut, whose staged entries the copy erases.
    const unstaged = await table.confirmParts(parts);
    if (table.hasLostTrack) throw lostPart();
    const progress = present(this.progress, "a repair's progress");
    progress.doneSlots = progress.totalSlots - unstaged.filter((part) => this.#isReplayed(part)).length;
    return unstaged;
  }

  async #stage(parts: readonly PlannedPart[]): Promise<void> {
    const replayed = parts.filter((part) => this.#isReplayed(part));
    await runLimited(replayed, CONCURRENT_REPLAYS, async ({ slot, cut, step }) => {
      await this.#stageCopy(slot, cut, () => this.#deps.copies.openReplayed(present(step, "a step"), this.#signal));
    });
    const logged = parts.filter((part) => !this.#isReplayed(part));
    await runLimited(logged, CONCURRENT_STAGES, (part) => this.#stageEntries(part));
  }

  async #stageEntries({ slot, cut, last, step }: PlannedPart): Promise<void> {
    const { table, archive } = this.#deps;
    const after = present(this.#positions[slot], "the position of a slot that takes entries");
    let number = 0;
    const send = (bytes: Buffer, end: StagedPiece["end"]): Promise<void> => {
      this.#signal.throwIfAborted();
      return table.call(slot, (leader) => leader.stage({ claim: table.claim, after, number: number++, bytes, end }));
    };
    const cutter = new PieceCutter();
    if (step !== undefined)
      for await (const body of archive.read(step.entries(this.#signal), this.#signal))
        for (const piece of cutter.add(body)) await send(piece, undefined);
    await send(cutter.take(), { cut, last });
  }

  /**
   * Streams a copy of the slot to its leader, which stores it without applying it yet.
   * Returns the copy's position in the source's log.
   */
  async #stageCopy(slot: number, cut: CutMark, open: () => Promise<SlotCopy>): Promise<SourcePosition> {
    const { table, archive } = this.#deps;
    const progress = present(this.progress, "a copy's progress");
    const copy = await archive.openCopy(open, this.#signal);
    try {
      const stager = await table.call(slot, (leader) => leader.stageCopy(table.claim, copy.state));
      try {
        for await (const batch of archive.read(copy.entries, this.#signal)) {
          const sizeBytes = batch.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
          await table.call(slot, () => stager.write(batch));
          progress.copiedBytes += sizeBytes;
        }
        await table.call(slot, () => stager.finish(cut));
      } catch (error) {
        // Ignore a failure of the abort. The leader drops the unfinished copy anyway when it receives the slot's next part.
        await stager.abort().catch(() => {});
        // `OutOfStep` means that the slot's leadership has changed, which discards an unfinished copy.
        // Report it as transient, so that the retry keeps the copies already sent to the other slots.
        const isForgotten = error instanceof Setback && codeOf(error.cause) === "OutOfStep";
        throw isForgotten ? lostPart({ isTransient: true }) : error;
      }
    } finally {
      await archive.close(copy, this.#signal);
    }
    archive.noteProgress();
    progress.doneSlots++;
    return copy.state.position;
  }
}
