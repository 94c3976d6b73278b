/**
 * Writes a replicator's cuts, one at a time.
 * It tracks the progress of copying slots, which can span several cuts. It also rate-limits the cuts that only advance the time.
 */

import { assert } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { StandbyReport, StandbySpec } from "../../../node/meta/api/standby-api.ts";
import { findPromotionLimitMs } from "../core/promotion.ts";
import type { TableView } from "../core/survey.ts";
import type { CutPlan, SourceCopies } from "../ports.ts";
import { CutWriter } from "./cut-writer.ts";
import type { GuardedArchive } from "./guarded-archive.ts";
import type { StandbyTable } from "./standby-table.ts";

/** The minimum pause before an idle cut, which has no entries and only advances the time. */
const IDLE_CUT_MS = 1000;

/** The inputs of one round of the replicator. `spec` is replaced only when it changes, so it can be compared by identity. */
export interface Round {
  readonly table: StandbyTable;
  readonly spec: StandbySpec;
  readonly signal: AbortSignal;
}

export interface CutSeriesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly archive: GuardedArchive;
  readonly copies: SourceCopies;
}

export class CutSeries {
  readonly #deps: CutSeriesDeps;
  /** The time of the cut that is being written. */
  #writingTimeMs: number | undefined;
  #lastCutMs = Number.NEGATIVE_INFINITY;
  #copy: StandbyReport["copy"];

  constructor(deps: CutSeriesDeps) {
    this.#deps = deps;
  }

  get copy(): StandbyReport["copy"] {
    return this.#copy && { ...this.#copy };
  }

  forgetCopy(): void {
    this.#copy = undefined;
  }

  /**
   * Whether the cut being written may continue after a change of the spec.
   * It may if the new delay or promotion allows the cut's time.
   * Aborting the cut on every change could waste hours of copying.
   */
  canKeepWriting(spec: StandbySpec): boolean {
    if (this.#writingTimeMs === undefined) return false;
    if (spec.promote !== undefined) return this.#writingTimeMs <= findPromotionLimitMs(spec);
    return this.#writingTimeMs <= this.#deps.clock.wallMs() - spec.delaySeconds * 1000;
  }

  /**
   * Writes the cut to the standby, closes the plan, and returns the table's new state.
   * A cut that only advances the time is skipped if the previous cut was less than IDLE_CUT_MS ago. The result is then undefined.
   */
  async write({ table, spec, signal }: Round, view: TableView, plan: CutPlan): Promise<TableView | undefined> {
    const { clock, logger, archive } = this.#deps;
    assert(this.#writingTimeMs === undefined, "one cut is written at a time");
    let after: TableView;
    try {
      const isIdle = plan.steps.length === 0 && view.reached !== undefined && spec.promote === undefined;
      if (isIdle && clock.monotonicMs() - this.#lastCutMs < IDLE_CUT_MS) return undefined;
      const writer = new CutWriter({ plan, view, signal }, { ...this.#deps, table });
      const { progress } = writer;
      if (progress !== undefined && this.#copy === undefined) logger.info({ ...progress }, "copying slots");
      // Keep the byte count of the previous plan, because the initial fill of a standby can take several plans.
      if (progress?.cause === "Fill") progress.copiedBytes = this.#copy?.copiedBytes ?? 0;
      this.#copy = progress;
      this.#writingTimeMs = plan.timeMs;
      after = await writer.write();
    } finally {
      this.#writingTimeMs = undefined;
      await archive.close(plan, signal);
    }
    if (this.#copy !== undefined && after.reached !== undefined) {
      logger.info({ cause: this.#copy.cause }, "all copied slots have reached a cut");
      this.#copy = undefined;
    }
    this.#lastCutMs = clock.monotonicMs();
    return after;
  }
}
